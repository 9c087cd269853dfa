// Lowers the number of a service's canaries to what the nodes have room for. Only the scheduler knows that.
import { findGroup, type TaskGroup } from "@steppe/structs";

import { canariesOf, hasCanaryWithPort, isSameGroup, namesOf, withCanariesUpTo, withoutCanary } from "./groups.js";
import type { DryRun, JobToRegister, Step } from "./model.js";
import type { Situation } from "./situation.js";

const lacksRoom = (dryRun: DryRun, { Name }: TaskGroup): boolean =>
  Boolean(dryRun.FailedTGAllocs?.[Name] && dryRun.Annotations?.DesiredTGUpdates?.[Name]?.Canary);

/** Returns a dry run for as long as one is needed: for several canaries, and then for one with a fixed port. */
export function findRoomForCanaries(
  situation: Situation,
  groups: readonly TaskGroup[],
  jobOf: (groups: readonly TaskGroup[]) => JobToRegister,
): Step | undefined {
  const { own, running } = situation;
  if (!running || own.withoutCanary) return undefined;
  const changed = groups.filter((one) => !isSameGroup(one, findGroup(running, one.Name)));
  const withPort = changed.filter(hasCanaryWithPort);
  const withSeveral = own.withOneCanary ? [] : changed.filter((one) => canariesOf(one) > 1);
  if (withPort.length + withSeveral.length === 0) return undefined;
  const tryAll = (): Step => ({
    kind: "dryRun",
    job: jobOf(groups.map((group) => ({ ...withCanaries(situation, group), DependsOn: null }))),
  });
  const { dryRun } = situation.response;
  if (dryRun === undefined) return tryAll();
  // A second canary can also take the room of another service's only one.
  if (withSeveral.length > 0 && changed.some((one) => lacksRoom(dryRun, one))) {
    own.withOneCanary = namesOf(withSeveral);
    for (const name of own.withOneCanary)
      situation.say(
        "warning",
        `${name}: the nodes lack room for several new copies beside the old ones, so one is tried.`,
      );
    return withPort.length > 0 ? tryAll() : undefined;
  }
  own.withoutCanary = namesOf(withPort.filter((one) => lacksRoom(dryRun, one)));
  for (const name of own.withoutCanary)
    situation.say(
      "warning",
      `${name}: no other node has its \`ports\` free, so an old copy stops before a new one starts.`,
    );
  return undefined;
}

/** An unchanged service keeps the number that its release has had, or every run would make a version. */
export function withCanaries({ own, running }: Situation, group: TaskGroup): TaskGroup {
  const old = findGroup(running, group.Name);
  const isUnchanged = isSameGroup(group, old);
  const staysWithout = hasCanaryWithPort(group) && isUnchanged && canariesOf(old) === 0;
  if (staysWithout || own.withoutCanary?.includes(group.Name)) return withoutCanary(group);
  const most = own.withOneCanary?.includes(group.Name) ? 1 : (isUnchanged && canariesOf(old)) || group.Count;
  return withCanariesUpTo(group, Math.max(most, 1));
}
