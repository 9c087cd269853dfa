import { Backoff, errorMessage, pause } from "@steppe/shared";
import type { CSIVolumeUse } from "@steppe/structs";

import { type Claim, sendClaim } from "./claim.js";
import type { VolumeContext } from "./context.js";
import { usersOf } from "./mount-journal.js";

/** A plugin's message may differ each time, and each reported failure is a write to the replicated state. */
const REPORTS_MAX = 3;

/**
 * Unpublishes and unstages a volume, and only then gives up its claim, on which the servers detach it from the node.
 * Retries until that has succeeded or the agent exits. Never rejects.
 */
export async function releaseVolume(
  node: VolumeContext,
  claim: Claim & { readonly IsOrphan?: boolean },
  onFailure?: (reason: string) => void,
): Promise<void> {
  const { csi, clock, random, logger } = node;
  const retry = new Backoff({ minMs: 250, maxMs: 15_000, random });
  let reports = 0;
  csi.releases.add(claim);
  let mounted: CSIVolumeUse | undefined;
  while (!csi.signal.aborted) {
    try {
      const record = csi.journal.get(claim.AllocID, claim.VolumeID);
      mounted ??= record?.use;
      if (record) await csi.mounter.unpublish(record.use);
      const known = {
        IsUnused: usersOf(csi.journal, mounted ?? claim).length === 0,
        ...(mounted && { Mounted: mounted }),
      };
      await sendClaim(node, "release", { ...claim, ...known });
      break;
    } catch (error) {
      const reason = errorMessage(error);
      // A restarted agent makes its first attempt before the plugin's first probe. Absent servers are logged elsewhere.
      const isNotable = retry.failures > 0 && csi.journal.get(claim.AllocID, claim.VolumeID) && !csi.signal.aborted;
      if (isNotable && retry.isNewReason(reason) && reports++ < REPORTS_MAX) {
        logger.warn("cannot release a CSI volume", {
          allocation: claim.AllocID,
          volume: claim.VolumeID,
          error: reason,
        });
        onFailure?.(reason);
      }
      await pause(clock, retry.nextMs(), csi.signal);
    }
  }
  csi.releases.delete(claim);
}
