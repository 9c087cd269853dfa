import { EventLoopSlices } from "@steppe/shared";
import { regionsOf } from "@steppe/peers";

import type { Handlers } from "../nomad-context.js";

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
    await context.propose("reconcileSummaries", {});
    return {};
  },
} satisfies Partial<Handlers>;
