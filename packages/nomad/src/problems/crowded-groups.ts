// Copies that have come together on one node, while the others were away or had not yet joined, stay there. A group
// that asks for a spread over nodes does so to outlast the loss of one.
import { planRebalance } from "@steppe/scheduler";
import { seededRandom } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import { type Job, JobType, type RebalanceMove, type TaskGroup, terminalStatus } from "@steppe/structs";

const spreadsOverNodes = (job: Job, group: TaskGroup): boolean =>
  [...(group.Spreads ?? []), ...(job.Spreads ?? [])].some(
    ({ Attribute, SpreadTarget }) => /^\$\{node\.unique\.(id|name)\}$/.test(Attribute) && !SpreadTarget?.length,
  );

/** The groups that ask for such a spread, and have several copies, all on one node. */
export function crowdedGroups(view: ReadView, job: Job): TaskGroup[] {
  if (job.Type !== JobType.service) return [];
  const spreading = job.TaskGroups.filter((group) => group.Count > 1 && spreadsOverNodes(job, group));
  if (spreading.length === 0) return [];
  const live = view
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter((one) => !terminalStatus(one));
  const byGroup = Map.groupBy(live, ({ TaskGroup }) => TaskGroup);
  return spreading.filter(({ Name }) => {
    const copies = byGroup.get(Name) ?? [];
    return copies.length > 1 && copies.every(({ NodeID }) => NodeID === copies[0]?.NodeID);
  });
}

/** The moves that `job rebalance` would make for the groups. Without one, the team can do nothing about them. */
export function* relievingMoves(
  view: ReadView,
  job: Job,
  groups: readonly TaskGroup[],
): Generator<void, RebalanceMove[]> {
  // The same state must give the same problem.
  const { Moves } = yield* planRebalance(view, [{ ...job, TaskGroups: [...groups] }], seededRandom(0));
  return Moves;
}
