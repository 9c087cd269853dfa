import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { writeFileSync } from "node:fs";

import { errors, fileReason } from "../../errors.js";
import { readFile, refuseDash } from "../../file.js";
import type { Invocation } from "../../invocation.js";

/** Reads a recovery key, or a server's `keystore/server.key`, which has the same format. */
export function readPrivateKey(path: string): KeyObject {
  const pem = readFile(path);
  const notAKey = (): Error => errors.file({ path, reason: "it is neither a recovery key nor a server's key" });
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    throw notAKey();
  }
  if (key.asymmetricKeyType !== "x25519") throw notAKey();
  return key;
}

/** Generates a key, saves it, and gives its public half to the cluster. */
export async function createRecoveryKey(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const path = invocation.arg(0);
  // The cluster must not rely on a key that may have been lost in a pipe.
  refuseDash(path, "the file of a new recovery key");
  // Checked first, so that the usual mistakes leave no file that looks like a working key.
  const { Fingerprint } = await api.request("getRecoveryKey");
  if (Fingerprint !== "" && !flags.switch("replace"))
    throw errors.invalid({ reason: `the cluster already has the recovery key ${Fingerprint}; -replace replaces it` });
  const { privateKey } = generateKeyPairSync("x25519");
  try {
    // On disk before the cluster relies on it, and never over another key.
    writeFileSync(path, privateKey.export({ type: "pkcs8", format: "pem" }), { flag: "wx", mode: 0o600, flush: true });
  } catch (error) {
    throw errors.unwritten({ path, reason: fileReason(error) }, error);
  }
  try {
    await install(invocation, privateKey);
  } catch (error) {
    invocation.note(
      `The key is in ${path}, but not in use yet. Retry with \`steppe operator recovery-key set ${path}\`.`,
    );
    throw error;
  }
  invocation.out.line(`Keep ${path} secret, away from the servers and from the snapshots.`);
  return 0;
}

/** Gives the public half of an existing key to the cluster: for example the key of another region. */
export async function setRecoveryKey(invocation: Invocation): Promise<number> {
  await install(invocation, readPrivateKey(invocation.arg(0)));
  return 0;
}

async function install({ api, flags, out }: Invocation, privateKey: KeyObject): Promise<void> {
  const PublicKey = createPublicKey(privateKey).export({ type: "spki", format: "der" }).toString("base64");
  const status = await api.request("setRecoveryKey", { body: { PublicKey, Replace: flags.switch("replace") } });
  const scope = status.Complete ? "snapshots saved from now on" : "only the root keys that the servers can open";
  out.line(`Recovery key ${status.Fingerprint} opens ${scope}.`);
}

/** Exits with 1 unless a recovery key opens everything, so that a monitor can run it. */
export async function showRecoveryKey(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const status = await api.request("getRecoveryKey");
  if (!(await invocation.printed(status))) {
    if (status.Fingerprint === "") out.line("No recovery key. Run `steppe operator recovery-key create FILE`.");
    else out.line(`Recovery key ${status.Fingerprint} ${status.Complete ? "opens" : "does not open"} all root keys.`);
  }
  return status.Complete ? 0 : 1;
}
