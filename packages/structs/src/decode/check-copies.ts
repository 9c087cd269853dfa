import { defineErrors } from "@steppe/shared";

import type { Job } from "../objects/jobs/job.js";
import type { Service } from "../objects/jobs/service.js";
import type { Input } from "../schema/builders.js";

// The catalog stores every check with the name of its node, and with the ID, name and tags of its service. So a small
// request with many tags and many checks becomes gigabytes of rows when its entry is applied.

const COPIED_CHARACTERS_MAX = 4_000_000;

const errors = defineErrors({
  tooManyCheckCopies: {
    message:
      "Each check repeats the names and tags of its service, and together they have more than {max} characters. " +
      "Use fewer checks or tags",
    status: 400,
  },
});

/**
 * @param listCopied returns the values that the catalog copies into a check's row
 * @throws 400 as soon as the limit is exceeded, so the work here is bounded too
 */
export function limitCheckCopies<Check>(checks: Iterable<Check>, listCopied: (check: Check) => unknown[]): void {
  let characters = 0;
  for (const check of checks) {
    characters += JSON.stringify(listCopied(check)).length;
    if (characters > COPIED_CHARACTERS_MAX) throw errors.tooManyCheckCopies({ max: COPIED_CHARACTERS_MAX });
  }
}

/** Limits the checks of all services of a job. Its lists may still hold nulls. @throws 400 */
export function limitJobCheckCopies({ TaskGroups }: Input<Job>): void {
  const owners: Input<Service>[] = [];
  for (const group of TaskGroups ?? [])
    for (const part of [group, ...(group?.Tasks ?? [])])
      for (const service of part?.Services ?? []) service?.Checks?.forEach(() => owners.push(service));
  limitCheckCopies(owners, ({ Name, Tags, CanaryTags }) => [Name, Tags, CanaryTags]);
}
