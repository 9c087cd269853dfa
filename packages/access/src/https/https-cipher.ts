import { httpsRowKey, type HttpsWrite, type ReadView } from "@steppe/state";
import type { Ingress, IngressKeys } from "@steppe/structs";

import type { Keyring } from "../keyring/keyring.js";

/** The associated data of a row's ciphertext, which binds it to its table and key. */
const contextOf = (write: HttpsWrite): string => `${write.table}\0${httpsRowKey(write)}`;

/** The write with `secret` as its row's `Data`, encrypted by the active key. */
export function withHttpsSecret<Write extends HttpsWrite>(keyring: Keyring, write: Write, secret: string): Write {
  const { KeyID } = keyring.active();
  return { ...write, row: { ...write.row, KeyID, Data: keyring.encrypt(KeyID, secret, contextOf(write)) } };
}

/** @throws `keyUnavailable` */
export const httpsSecretOf = (keyring: Keyring, write: HttpsWrite): string =>
  keyring.decrypt(write.row.KeyID, write.row.Data, contextOf(write));

export const ingressKeysOf = (keyring: Keyring, row: Ingress): IngressKeys =>
  JSON.parse(httpsSecretOf(keyring, { table: "ingress", row })) as IngressKeys;

/** False after an operator has deleted the row's root key by force. */
export const hasRootKey = (view: Pick<ReadView, "get">, { KeyID }: { KeyID: string }): boolean =>
  view.get("rootKeys", KeyID) !== undefined;
