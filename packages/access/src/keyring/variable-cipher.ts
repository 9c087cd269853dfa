import { plaintextBytes } from "@steppe/peers";
import type { EncryptedVariable } from "@steppe/structs";

import type { Keyring } from "./keyring.js";

export type Items = Readonly<Record<string, string>>;

/** The associated data of a variable's ciphertext, which binds it to its namespace and path. */
export const variableContext = (namespace: string, path: string): string => `variable\0${namespace}\0${path}`;

export function encryptItems(
  keyring: Keyring,
  namespace: string,
  path: string,
  items: Items,
): Pick<EncryptedVariable, "KeyID" | "Data"> {
  const { KeyID } = keyring.active();
  return { KeyID, Data: keyring.encrypt(KeyID, JSON.stringify(items), variableContext(namespace, path)) };
}

/** Only a lock creates a variable without items. */
export const hasItems = ({ Data }: EncryptedVariable): boolean => plaintextBytes(Data) > "{}".length;

/** Decrypts a variable's items. Null for a variable without data. @throws `keyUnavailable` */
export function decryptItems(
  keyring: Pick<Keyring, "decrypt">,
  { Namespace, Path, KeyID, Data }: EncryptedVariable,
): Items | null {
  if (Data === "") return null;
  return JSON.parse(keyring.decrypt(KeyID, Data, variableContext(Namespace, Path))) as Items;
}
