import { pause } from "@steppe/shared";
import { parseTemplate } from "@steppe/template";

import { AGENT_NODE } from "../../consul/template-queries.js";
import type { QuerySource } from "../../servers/query-budget.js";
import { WatchedQueries } from "../../servers/watched-queries.js";
import type { Replacement, TaskContext } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { parseVariables } from "./env-file.js";
import { render, type RenderSources } from "./render.js";
import type { TemplateSettings } from "./template-settings.js";

/** Neither a failed query nor a response of Vault is announced, so the templates are rendered again after this time. */
const POLL_MS = 200;

interface PreviewSources extends Pick<PortableContext, "consul" | "clock" | "random" | "logger"> {
  readonly pool: QuerySource;
  readonly settings: TemplateSettings;
}

/**
 * The variables of a replacement's templates, rendered in memory with the running task's permissions.
 * @throws if a template fails, lacks data, or needs the replacement's files or machine
 */
export async function previewVariables(
  { settings, ...node }: PreviewSources,
  running: TaskContext,
  { job, task, node: target, environment, signal }: Replacement,
): Promise<Record<string, string>> {
  const templates = (task.Templates ?? [])
    .filter(({ Envvars }) => Envvars)
    .map((template) => {
      const { EmbeddedTmpl: source, LeftDelim: left, RightDelim: right, DestPath } = template;
      const parsed = parseTemplate(source || lackFile(), { left, right });
      return { template: { ...template, DestPath: environment.interpolate(DestPath) }, parsed };
    });
  const queries = new WatchedQueries({ ...node, token: () => running.credentials.token, onChange: () => undefined });
  const secrets = running.secretSource?.preview?.() ?? running.secretSource;
  const ofMachine = target.ID === running.node.ID ? [] : ["node", "sockaddr"];
  const sources: RenderSources = {
    namespace: job.Namespace,
    nodeName: node.consul ? AGENT_NODE : running.node.Name,
    node: running.node,
    env: { ...environment.interpolationValues, ...secrets?.variables?.() },
    isEnvKnown: true,
    quotesValues: job.QuotesEnvValues === true,
    queries,
    secrets,
    files: { readable: lackFile },
    settings: { ...settings, denied: [...settings.denied, "file", ...ofMachine] },
    nowMs: node.clock.nowMs(),
    used: new Set(),
  };
  try {
    for (; ; await pause(node.clock, POLL_MS, signal)) {
      signal.throwIfAborted();
      const renderings = templates.map(({ template, parsed }) => render(template, parsed, sources));
      const missing = renderings.flatMap((rendering) => rendering.missing);
      if (missing.length === 0)
        return Object.fromEntries(renderings.flatMap(({ text }) => Object.entries(parseVariables(text))));
      if (!missing.some(({ state }) => state === "loading")) throw new Error("a template lacks data");
    }
  } finally {
    queries.stop();
  }
}

function lackFile(): never {
  throw new Error("a template needs a file");
}
