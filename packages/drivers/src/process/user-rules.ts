import { localUserIds, type TaskUser } from "@steppe/linux";

import { errors } from "../contract/errors.js";

/** The user of an isolated task or a virtual machine whose job names none. */
export const DEFAULT_USER = "nobody";

/** The users and groups that the operator denies to tasks. */
export interface UserRules {
  /** User names or UIDs. */
  readonly deniedUsers: readonly string[];
  /** Lists such as `0,10-15`. */
  readonly deniedUids?: string;
  readonly deniedGids?: string;
}

/** Checks the resolved user, so that a job cannot evade a rule by using a UID or an alias. @throws `notAllowed` */
export async function assertAllowed(user: TaskUser, rules: UserRules): Promise<void> {
  const { name, uid, groups } = user;
  const denied = [...rules.deniedUsers, ...(await localUserIds(rules.deniedUsers))];
  if (denied.includes(name) || denied.includes(String(uid)))
    throw errors.notAllowed({ what: `tasks of user ${name}`, option: "user.denylist" });
  if (inRanges(uid, rules.deniedUids))
    throw errors.notAllowed({ what: `tasks of user ${name} (${uid})`, option: "denied_host_uids" });
  const group = groups.find((gid) => inRanges(gid, rules.deniedGids));
  if (group !== undefined)
    throw errors.notAllowed({ what: `tasks of users in group ${group}`, option: "denied_host_gids" });
}

function inRanges(id: number, ranges = ""): boolean {
  return ranges.split(",").some((range) => {
    const [first = "", last = first] = range.trim().split("-");
    return first !== "" && id >= Number(first) && id <= Number(last);
  });
}
