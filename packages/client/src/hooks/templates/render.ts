import { createHash } from "node:crypto";
import * as path from "node:path";

import { errorMessage, Redactor } from "@steppe/shared";
import { type Node, type Template } from "@steppe/structs";
import { evaluate, PURE_FUNCTIONS, type Template as ParsedTemplate, type TemplateFunction } from "@steppe/template";

import type { Dependency, WatchedQueries } from "../../servers/watched-queries.js";
import type { SecretSource, TemplatePass } from "../../tasks/secret-source.js";
import { EnvQuoting } from "./env-quoting.js";
import type { RecentInstances } from "./recent-instances.js";
import type { TemplateStorage } from "./template-files.js";
import { clusterFunctions, withoutDenied } from "./template-functions.js";
import type { TemplateSettings } from "./template-settings.js";

/** The distinct queries of all templates of a task. Each takes memory, even if it is only polled. */
const TASK_QUERIES_MAX = 20_000;
/** Task events are part of the replicated state, so they name only this many queries. */
const LABELS_MAX = 20;

export interface RenderSources {
  readonly namespace: string;
  readonly nodeName: string;
  readonly node: Node;
  /** The task's environment, without the variables that templates add. */
  readonly env: Readonly<Record<string, string>>;
  /** False if that environment may still lack values. */
  readonly isEnvKnown: boolean;
  /** The job's `QuotesEnvValues`. */
  readonly quotesValues: boolean;
  readonly queries: WatchedQueries;
  readonly secrets: SecretSource | undefined;
  readonly files: Pick<TemplateStorage, "readable">;
  readonly settings: TemplateSettings;
  readonly nowMs: number;
  /** Collects the paths of the data that has to be watched. */
  readonly used: Set<string>;
}

export interface MissingData extends Dependency {
  /** `loading`: the first request is under way. `unknown`: it has failed. `absent`: the data does not exist. */
  readonly state: "loading" | "unknown" | "absent";
  readonly failure: string;
}

export interface Rendering {
  /** Meaningless if data is missing. */
  readonly text: string;
  /** The environment variables that do not get their data whole, in a job without `QuotesEnvValues`. */
  readonly unquoted: readonly string[];
  /** A digest of all that the template has read, apart from the clock and random values. */
  readonly inputs: string;
  readonly missing: readonly MissingData[];
  /** When the credentials expire that those in the text have replaced. */
  readonly expiriesMs: readonly number[];
  readonly readsData: boolean;
  readonly readsEnvironment: boolean;
}

/** Renders a template with the cached data, and collects what is missing, so that template functions never block. */
export function render(
  template: Template,
  parsed: ParsedTemplate,
  sources: RenderSources,
  recent?: RecentInstances,
): Rendering {
  const { namespace, nodeName, node, queries, secrets, files, settings, used } = sources;
  const hash = createHash("sha256").update(template.DestPath);
  const note = <T>(name: unknown, value: T): T => (hash.update(JSON.stringify([name, value])), value);
  const missing: MissingData[] = [];
  const expiriesMs: number[] = [];
  /** What may be secret, besides the data from Vault. */
  const sensitive: unknown[] = [];
  let [readsData, readsEnvironment, isOverLimit] = [false, false, false];
  const pass: TemplatePass = {
    destination: template.DestPath,
    use: (key, value, replacedExpiryMs) => {
      if (replacedExpiryMs !== undefined) expiriesMs.push(replacedExpiryMs);
      readsData = true;
      used.add(key);
      note(key, value);
    },
    lack: (input, failure) => missing.push({ ...input, state: failure ? "unknown" : "loading", failure }),
    read: (input) => {
      isOverLimit = used.size >= TASK_QUERIES_MAX && !used.has(input.path);
      if (isOverLimit)
        throw new Error(`a task can make ${TASK_QUERIES_MAX} queries: read many keys with one ls or tree`);
      const { known, value } = queries.read(input);
      pass.use(input.path, value);
      const { Items, PrivateKeyPEM } = (value ?? {}) as { Items?: unknown; PrivateKeyPEM?: unknown };
      sensitive.push(Items, PrivateKeyPEM);
      if (!known) pass.lack(input, queries.failureOf(input));
      return known ? value : undefined;
    },
    require: (input) => {
      if (queries.read(input).known) missing.push({ ...input, state: "absent", failure: queries.failureOf(input) });
    },
  };
  const env = new Proxy(sources.env, {
    get: (values, name: string) => {
      readsEnvironment = true;
      sensitive.push(values[name]);
      return note(name, values[name]);
    },
  });
  const fileOf = (name: string): string =>
    settings.readsAnyFile && path.isAbsolute(name) ? name : files.readable(name);
  const cluster = clusterFunctions({
    ...pass,
    namespace,
    nodeName,
    node,
    env,
    sockaddr: settings.sockaddr,
    fileOf,
    nowMs: () => sources.nowMs,
  });
  const file = (name: unknown): unknown => note("file", cluster["file"]?.(name));
  // The servers' response stays the same when the last instances expire, but the inputs must change.
  const listings = recent?.beginRendering(cluster, (query) => note("last instances", query));
  const functions = withoutDenied(
    { ...PURE_FUNCTIONS, ...cluster, ...listings, file, ...secrets?.functions(pass) },
    settings.denied,
  );
  let output: Output = { text: "", unquoted: [] };
  try {
    output = outputOf(template, parsed, functions, sources.quotesValues);
  } catch (error) {
    // Missing data may be the cause, for example `index` on a variable that has not been fetched yet.
    if (missing.length === 0 || isOverLimit) throw withoutValues(error, sensitive);
  }
  return { ...output, inputs: hash.digest("base64"), missing, expiriesMs, readsData, readsEnvironment };
}

type Output = Pick<Rendering, "text" | "unquoted">;

function outputOf(
  { Envvars, ErrMissingKey: missingKeyFails }: Template,
  parsed: ParsedTemplate,
  functions: Readonly<Record<string, TemplateFunction>>,
  quotesValues: boolean,
): Output {
  const quoting = Envvars ? new EnvQuoting() : undefined;
  const text = evaluate(parsed, { functions, missingKeyFails, onOutput: quoting?.write.bind(quoting) });
  if (quoting && quotesValues) return { text: quoting.text, unquoted: [] };
  return { text, unquoted: [...(quoting?.names ?? [])].slice(0, LABELS_MAX) };
}

/** A function's error may quote its argument, and it ends up in task events. */
function withoutValues(error: unknown, values: unknown): unknown {
  const redactor = new Redactor();
  redactor.add(values);
  const message = redactor.redact(errorMessage(error));
  return message === errorMessage(error) ? error : new Error(message);
}

/** Lists missing data, grouped by its last error. */
export function describeMissing(missing: readonly Omit<MissingData, "state">[]): string {
  const all = [...new Map(missing.map(({ label, failure }) => [label, failure]))];
  // Errors say what to do, so they must not be cut off.
  if (all.length > LABELS_MAX) all.sort(([, a], [, b]) => Number(a === "") - Number(b === ""));
  const byReason = new Map<string, string[]>();
  for (const [label, failure] of all.slice(0, LABELS_MAX))
    byReason.set(failure, [...(byReason.get(failure) ?? []), label]);
  const groups = [...byReason].map(([reason, labels]) => labels.join(", ") + (reason && ` (${reason})`));
  return groups.join("; ") + (all.length > LABELS_MAX ? `; and ${all.length - LABELS_MAX} more` : "");
}
