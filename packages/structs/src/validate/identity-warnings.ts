import type { Job } from "../objects/jobs/job.js";

/** Every identity expires and is renewed, but the environment of a running process cannot be changed. */
export function identityWarnings(job: Job): string[] {
  const warnings: string[] = [];
  for (const group of job.TaskGroups)
    for (const task of group.Tasks)
      for (const identity of [task.Identity, ...(task.Identities ?? [])]) {
        if (!identity?.Env || identity.ChangeMode === "restart") continue;
        const end = identity.TTL > 0 ? "its ttl" : "root_key_rotation_threshold (30 days by default)";
        warnings.push(
          `identity "${identity.Name}" of task "${group.Name}.${task.Name}" has env = true, and that token expires ` +
            `after ${end}: set change_mode = "restart", or read it from the file of file = true`,
        );
      }
  return warnings;
}
