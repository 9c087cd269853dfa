import { errorMessage } from "@steppe/shared";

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

/** Checks a template's syntax and function names without rendering it. @throws `syntax`, `unknownFunction` */
function assertFunctionsKnown(source: string, delimiters: { left: string; right: string }): void {
  for (const [name, line] of parseTemplate(source, delimiters).functions)
    if (!KNOWN.has(name)) throw templateErrors.unknownFunction({ line, name });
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
          if (EmbeddedTmpl !== "") assertFunctionsKnown(EmbeddedTmpl, { left: LeftDelim, right: RightDelim });
        } catch (error) {
          const place = `Task group ${group.Name}, task ${task.Name}, template ${i + 1}`;
          problems.push(`${place}: ${errorMessage(error).replace(/^template: /, "")}`);
        }
  return problems;
}
