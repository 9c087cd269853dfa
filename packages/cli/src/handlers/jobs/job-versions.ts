import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { resolveJob, undefinedIfDenied } from "../../objects/resolve.js";
import { targetJob } from "../../objects/target.js";
import { byId } from "../../request.js";

function tagName(invocation: Invocation): string {
  const name = invocation.flags.text("name");
  if (name === undefined) throw errors.flagMissing({ flag: "name" });
  return name;
}

/** Tags a job version. `job revert` accepts the tag, and garbage collection keeps tagged versions. */
export async function tagVersion(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const job = await resolveJob(api, invocation.arg(0));
  const tag = tagName(invocation);
  const version = flags.number("version") ?? (await api.request("getJob", byId(job)).catch(undefinedIfDenied))?.Version;
  await api.request("tagJobVersion", {
    ...byId(job),
    name: tag,
    body: { ...(version !== undefined && { Version: version }), Description: flags.text("description") ?? "" },
  });
  out.line(`${version === undefined ? "The latest job version" : `Job version ${version}`} tagged with name "${tag}"`);
  return 0;
}

export async function untagVersion(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const job = await targetJob(invocation, invocation.arg(0));
  const tag = tagName(invocation);
  await api.request("untagJobVersion", { ...byId(job), name: tag });
  out.line(`Tag "${tag}" removed from job "${job.ID}"`);
  return 0;
}
