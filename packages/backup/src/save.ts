import { recoveryStatus } from "@steppe/access";
import { requiredLogVersion } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";

import { SEALED_SECRETS_LOG_VERSION } from "@steppe/structs";
import { type Archive, createArchive, type Envelope } from "./archive.js";
import { archiveErrors } from "./errors.js";
import { type Progress, countedChunks } from "./progress.js";
import { withSealedSecrets } from "./sealed-secrets.js";

export interface SavedState extends Archive {
  readonly index: number;
  /** The fingerprint of the recovery key that opens the snapshot; undefined if none does. */
  readonly recoveryKey: string | undefined;
}

/** Archives this server's state as it is at the time of the call. The caller must consume or destroy the stream. */
export async function saveState(
  { raft, state, clock, random, operations, keyring }: ServerContext,
  progress: Progress,
  envelope: Envelope = "steppe",
): Promise<SavedState> {
  const chunks = state.snapshotChunks();
  const { index } = chunks;
  const { Fingerprint, Complete } = recoveryStatus(state);
  const term = raft.term();
  const [voting, notVoting] = envelope === "consul" ? [0, 1] : ["Voter", "Nonvoter"];
  const servers = raft
    .configuration()
    .map(({ id, address, voter }) => ({ Suffrage: voter ? voting : notVoting, ID: id, Address: address }));
  // While a server is older, it may be the one that has to restore the snapshot.
  const isSealed = Fingerprint !== "" && requiredLogVersion(state) >= SEALED_SECRETS_LOG_VERSION;
  const counted = countedChunks(chunks, progress, {
    step: "Compressing the state",
    canceled: archiveErrors.saveCanceled,
  });
  const archive = await createArchive({
    directory: operations.archiveDirectory,
    id: random.uuid(),
    chunks: isSealed ? withSealedSecrets(counted, keyring) : counted,
    envelope,
    metadata: {
      Version: isSealed ? 2 : 1,
      ID: `${term}-${index}-${clock.nowMs()}`,
      Index: index,
      Term: term,
      Configuration: { Servers: servers },
      ...(Complete && { RecoveryKey: Fingerprint }),
      ...(isSealed && { SealedSecrets: true }),
    },
    nowMs: clock.nowMs(),
  });
  return { ...archive, index, recoveryKey: Complete ? Fingerprint : undefined };
}
