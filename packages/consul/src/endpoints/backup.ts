import { defineEndpoints } from "@steppe/api";

export const backupEndpoints = defineEndpoints({
  saveConsulSnapshot: {
    method: "GET",
    path: "/v1/snapshot",
    kind: "stream",
    readsState: "own",
    capability: "management",
    summary: "Saves a snapshot of the whole state, jobs included. It comes from the leader unless `stale` is set.",
  },
  restoreConsulSnapshot: {
    method: "PUT",
    putOnly: true,
    path: "/v1/snapshot",
    kind: "stream",
    capability: "management",
    summary: "Restores a snapshot, replacing the whole state.",
  },
});
