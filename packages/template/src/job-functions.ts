import { errorMessage } from "@steppe/shared";

import { findCalls } from "./calls.js";
import { templateErrors } from "./errors.js";
import { PURE_FUNCTIONS } from "./functions.js";
import { parseTemplate } from "./parser.js";
import { scratchFunctions } from "./scratch.js";

/**
 * The functions that the node agent adds for job templates, which read the task's environment or the cluster. The node
 * agent's tests check that its functions match this list.
 */
export const CLUSTER_FUNCTIONS: readonly string[] = [
  "env",
  "mustEnv",
  "envOrDefault",
  "sprig_env",
  "sprig_expandenv",
  "file",
  "timestamp",
  "sockaddr",
  "nomadVar",
  "nomadVarExists",
  "nomadVarList",
  "nomadVarListSafe",
  "nomadService",
  "nomadServices",
  "key",
  "keyExists",
  "keyOrDefault",
  "ls",
  "safeLs",
  "tree",
  "safeTree",
  "service",
  "services",
  "node",
  "nodes",
  "datacenters",
  ...Object.keys(scratchFunctions()),
  "connect",
  "caRoots",
  "caLeaf",
  "peerings",
  "partitions",
  "exportedServices",
  "secret",
  "secrets",
  "pkiCert",
  "pkiSign",
];

const KNOWN = new Set([...Object.keys(PURE_FUNCTIONS), ...CLUSTER_FUNCTIONS, "and", "or", "executeTemplate"]);

/** Checks a template's syntax, function names and filters without rendering it. @throws `syntax`, `unknownFunction` */
function assertValid(source: string, delimiters: { left: string; right: string }): void {
  const template = parseTemplate(source, delimiters);
  for (const [name, line] of template.functions)
    if (!KNOWN.has(name)) throw templateErrors.unknownFunction({ line, name });
  for (const { line, texts } of findCalls(template, new Set(["nomadService"]))) {
    const filters = texts.at(-1)?.split("|").slice(1) ?? [];
    const isFormat = filters.some((filter) => filter.includes("%"));
    const reason = isFormat ? undefined : serviceFilterProblem(filters);
    if (reason !== undefined) throw templateErrors.syntax({ line, reason: `nomadService: ${reason}` });
  }
}

/** What is wrong with the parts of a `nomadService` query that follow a `|`. */
export function serviceFilterProblem(filters: readonly string[]): string | undefined {
  const health = filters.join("|");
  if (filters.length === 0 || health === "passing" || health === "any") return undefined;
  return `expected "passing" or "any" after "|", got "${health}"`;
}

/** The fields of a job that `templateProblems` reads. */
interface JobOfTemplates {
  readonly TaskGroups: readonly {
    readonly Name: string;
    readonly Tasks: readonly {
      readonly Name: string;
      readonly Templates?:
        readonly { readonly EmbeddedTmpl: string; readonly LeftDelim: string; readonly RightDelim: string }[] | null;
    }[];
  }[];
}

/** Returns the errors in a job's embedded templates. Template files can only be checked on the node. */
export function templateProblems(job: JobOfTemplates): string[] {
  const problems: string[] = [];
  for (const group of job.TaskGroups)
    for (const task of group.Tasks)
      for (const [i, { EmbeddedTmpl, LeftDelim, RightDelim }] of (task.Templates ?? []).entries())
        try {
          if (EmbeddedTmpl !== "") assertValid(EmbeddedTmpl, { left: LeftDelim, right: RightDelim });
        } catch (error) {
          const place = `Task group ${group.Name}, task ${task.Name}, template ${i + 1}`;
          problems.push(`${place}: ${errorMessage(error).replace(/^template: /, "")}`);
        }
  return problems;
}
