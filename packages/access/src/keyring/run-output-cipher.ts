import type { EncryptedRunOutput, JobRun, JobRunOutput } from "@steppe/structs";

import type { Keyring } from "./keyring.js";

/** The associated data of the ciphertext, which binds it to its namespace and allocation. */
const outputContext = ({ Namespace, AllocID }: JobRun): string => `run-output\0${Namespace}\0${AllocID}`;

/**
 * The plaintext is the length of stdout, a newline, and both streams. JSON would make control characters six times as
 * long, and so break the bound on a run's size. @throws `noActiveKey`, `keyUnavailable`
 */
export function encryptRunOutput(keyring: Keyring, run: JobRun, { Stdout, Stderr }: JobRunOutput): EncryptedRunOutput {
  const { KeyID } = keyring.active();
  return { KeyID, Data: keyring.encrypt(KeyID, `${Stdout.length}\n${Stdout}${Stderr}`, outputContext(run)) };
}

/** @throws `keyUnavailable` */
export function decryptRunOutput(keyring: Keyring, run: JobRun, { KeyID, Data }: EncryptedRunOutput): JobRunOutput {
  const text = keyring.decrypt(KeyID, Data, outputContext(run));
  const start = text.indexOf("\n") + 1;
  const end = start + Number(text.slice(0, start));
  return { Stdout: text.slice(start, end), Stderr: text.slice(end) };
}
