import { EventLoopSlices } from "@steppe/shared";
import { regionsOf, requiredLogVersion } from "@steppe/peers";
import { jobKey, type ReadView, SUMMARY_BATCHES_LOG_VERSION } from "@steppe/state";

import type { Handlers } from "../nomad-context.js";

/** One log entry recounts about so many jobs and allocations. */
const RECOUNTED_ROWS = 1000;

/** The cluster's leader, peers and regions, and maintenance operations. */
export const clusterHandlers = {
  getLeader: ({ raft }) => ({ data: raft.leader()?.address ?? "" }),

  listPeers: ({ raft }) => ({
    data: raft
      .configuration()
      .filter((peer) => peer.voter)
      .map((peer) => peer.address),
  }),

  getStateHash: async ({ state, clock }) => ({
    data: { Index: state.appliedIndex, Hash: await new EventLoopSlices(clock).run(state.hashInSteps()) },
  }),

  listRegions: ({ members, state }) => ({ data: regionsOf(members, state) }),

  collectGarbage: async ({ duties }) => {
    await duties.collectGarbage();
    return {};
  },

  reconcileSummaries: async (context) => {
    if (requiredLogVersion(context.state) < SUMMARY_BATCHES_LOG_VERSION)
      await context.propose("reconcileSummaries", {});
    else
      for (const keys of jobBatches(context.state.snapshotView()))
        await context.propose("reconcileSummaries", { keys });
    return {};
  },
} satisfies Partial<Handlers>;

function* jobBatches(view: ReadView): Generator<string[]> {
  const keys: string[] = [];
  let rows = 0;
  for (const { Namespace, ID } of view.scan("jobs")) {
    const key = jobKey(Namespace, ID);
    keys.push(key);
    rows += 1 + view.byIndex("allocations", "byJob", key).length;
    if (rows < RECOUNTED_ROWS) continue;
    yield keys.splice(0);
    rows = 0;
  }
  yield keys;
}
