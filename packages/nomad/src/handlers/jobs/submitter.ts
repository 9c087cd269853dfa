import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";

const NAME_LENGTH_MAX = 100;

/** The payload field that names the caller in a job's timeline. The accessor distinguishes tokens of one name. */
export function submitterField({ acl }: ServerContext, { identity }: ParsedRequest): { submitter?: string } {
  const { token, workload } = identity;
  if (!acl.enabled) return {};
  // `join` makes one flat string. At a concatenated one, V8 abandons the entry's JSON and encodes it again, slowly.
  if (workload) return { submitter: ["job", workload.jobID.slice(0, NAME_LENGTH_MAX)].join(" ") };
  if (!token) return {};
  return {
    submitter: [token.Name.slice(0, NAME_LENGTH_MAX) || "a token", `(${token.AccessorID.slice(0, 8)})`].join(" "),
  };
}
