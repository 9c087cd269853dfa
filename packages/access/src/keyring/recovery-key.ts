import { fingerprintOf } from "@steppe/peers";
import { encryptsSecretRows, type ReadView } from "@steppe/state";
import type { RootKey } from "@steppe/structs";

import { KeyState } from "./keyring.js";

/**
 * The key in table `meta` of the recovery key's public half. Servers seal every root key for it, as for a server. The
 * operator keeps the private half, which therefore opens snapshots whichever servers and root keys have come since.
 */
export const RECOVERY_KEY = "recovery-key";

/** The public half of the recovery key, if the cluster has one. */
export function recoveryKeyOf(view: Pick<ReadView, "get">): string | undefined {
  const publicKey = view.get("meta", RECOVERY_KEY)?.Value;
  return typeof publicKey === "string" ? publicKey : undefined;
}

/** Whether a root key's secret is still needed. A retired key that encrypts nothing only verifies old signatures. */
export const isSecretNeeded = (key: RootKey, encryptsRows: boolean): boolean =>
  encryptsRows || key.State === KeyState.active || key.State === KeyState.prepublished;

/** Whether the root key encrypts the key of a certificate authority. */
export const encryptsAuthority = (view: Pick<ReadView, "scan">, { KeyID }: RootKey): boolean =>
  [...view.scan("meshAuthority"), ...view.scan("machineAuthority")].some((authority) => authority.KeyID === KeyID);

/** The root keys of a state whose secrets are still needed. */
export function neededRootKeys(view: Pick<ReadView, "scan" | "scanIndex" | "byIndex">): RootKey[] {
  return [...view.scan("rootKeys")].filter((key) => {
    const [variable] = view.scanIndex("variables", "byKey", { prefix: key.KeyID });
    const [volume] = view.scanIndex("csiVolumes", "byKey", { prefix: key.KeyID });
    const [run] = view.scanIndex("jobRuns", "byKey", { prefix: key.KeyID });
    const encryptsRows = (variable ?? volume ?? run) !== undefined || encryptsSecretRows(view, key.KeyID);
    return isSecretNeeded(key, encryptsRows) || encryptsAuthority(view, key);
  });
}

/** The recovery key's fingerprint, or "" without one, and whether it opens every root key that is needed. */
export function recoveryStatus(view: ReadView): { Fingerprint: string; Complete: boolean } {
  const publicKey = recoveryKeyOf(view);
  if (publicKey === undefined) return { Fingerprint: "", Complete: false };
  const Fingerprint = fingerprintOf(publicKey);
  return { Fingerprint, Complete: neededRootKeys(view).every((key) => Object.hasOwn(key.Wrapped, Fingerprint)) };
}
