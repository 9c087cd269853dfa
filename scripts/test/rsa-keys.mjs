// Every server that a test starts in its own process generates an RSA key, which takes a quarter of a second. So the
// files of a run share their keys: each file's first key is the same, and so is its second. No file gets a key twice.
import crypto from "node:crypto";
import { existsSync, renameSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

const { generateKeyPair } = crypto;
/** @type {(type: "rsa", options: crypto.RSAKeyPairKeyObjectOptions) => Promise<crypto.KeyPairKeyObjectResult>} */
const generate = promisify(generateKeyPair);

/** Replaces the promisified `generateKeyPair` for the next test file. The keys are kept in the run's directory. */
export function shareRsaKeys(directory) {
  let count = 0;
  async function generateOnce(type, options) {
    if (type !== "rsa" || Object.keys(options).join() !== "modulusLength") return await generate(type, options);
    const file = join(directory, `rsa-${options.modulusLength}-${count++}.pem`);
    if (!existsSync(file)) {
      const { privateKey } = await generate(type, options);
      writeFileSync(`${file}.${process.pid}`, privateKey.export({ type: "pkcs8", format: "pem" }));
      renameSync(`${file}.${process.pid}`, file);
    }
    const privateKey = crypto.createPrivateKey(await readFile(file));
    return { privateKey, publicKey: crypto.createPublicKey(privateKey) };
  }
  const replacement = Object.assign(generateKeyPair.bind(crypto), { [promisify.custom]: generateOnce });
  Object.assign(crypto, { generateKeyPair: replacement });
}
