import type { RaftDriver } from "@steppe/peers";
import type { ImageStore } from "@steppe/server-context";

/** A store whose servers have every file, so that a push is only its two log entries. */
export function storeWithAllFiles(raft: RaftDriver): ImageStore {
  const holder = {
    holdings: (keys: readonly string[]) => Promise.resolve([...keys]),
    copy: () => Promise.resolve({ isDone: true }),
  };
  const servers = () => raft.configuration().map(({ id, name, voter }) => ({ id, name, isVoter: voter, holder }));
  return { servers } as unknown as ImageStore;
}
