// What `steppe compose ps` and `releases` say about a release whose command has not reached its schedules.
import { releaseOf } from "@steppe/compose";
import type { Job } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";

/** `schedules` is the result of `unreleasedSchedules` for these versions. */
export function warnOfSchedules(invocation: Invocation, versions: readonly Job[], schedules: readonly string[]): void {
  const [current] = versions;
  if (!current || schedules.length === 0) return;
  const command = releaseOf(versions, current)?.IsRollback ? "rollback" : "up";
  const names = schedules.map((id) => `"${id}"`).join(", ");
  invocation.noteAtEnd(
    `Warning: the current release is unfinished: it has not reached the schedule${schedules.length > 1 ? "s" : ""} ${names}. ` +
      `Unless its command still runs, run \`steppe compose ${command}\` again to finish it`,
  );
}
