// Every server that a test starts in its own process generates an RSA key, which takes a quarter of a second, and one
// file may start sixty. So the keys of a process are made from the pairs of a few primes: twelve give 66 keys. They
// have the full length and all differ, but they have common factors, so they are fit only for tests.
import crypto from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { promisify } from "node:util";

const MODULUS_BITS = 2048;
const EXPONENT = 65537n;

/** @typedef {Record<"publicKey" | "privateKey", crypto.KeyObject>} KeyPair */

const { generateKeyPair } = crypto;
const generate = promisify(generateKeyPair);

/** The inverse by the extended Euclidean algorithm. */
function invert(number, modulus) {
  let [remainder, nextRemainder, factor, nextFactor] = [BigInt(modulus), BigInt(number), 0n, 1n];
  while (nextRemainder !== 0n) {
    const quotient = remainder / nextRemainder;
    [remainder, nextRemainder] = [nextRemainder, remainder - quotient * nextRemainder];
    [factor, nextFactor] = [nextFactor, factor - quotient * nextFactor];
  }
  return (factor + BigInt(modulus)) % BigInt(modulus);
}

function toBase64Url(number) {
  const digits = number.toString(16);
  return Buffer.from(digits.length % 2 === 0 ? digits : `0${digits}`, "hex").toString("base64url");
}

/** @type {(p: bigint, q: bigint) => KeyPair} */
function keyOf(p, q) {
  const d = invert(EXPONENT, (p - 1n) * (q - 1n));
  const numbers = { n: p * q, e: EXPONENT, d, p, q, dp: d % (p - 1n), dq: d % (q - 1n), qi: invert(q, p) };
  const fields = Object.fromEntries(Object.entries(numbers).map(([name, number]) => [name, toBase64Url(number)]));
  const privateKey = crypto.createPrivateKey({ format: "jwk", key: { kty: "RSA", ...fields } });
  return { privateKey, publicKey: crypto.createPublicKey(privateKey) };
}

const primes = [];
const keys = [];

function keyAt(index) {
  while (keys.length <= index) {
    // OpenSSL sets the two highest bits, so a product has the full length.
    const prime = crypto.generatePrimeSync(MODULUS_BITS / 2, { bigint: true });
    if (prime % EXPONENT === 1n) continue;
    for (const earlier of primes) keys.push(keyOf(prime, earlier));
    primes.push(prime);
  }
  return keys[index];
}

/** Replaces the promisified `generateKeyPair` for the next test file. No file gets a key twice. */
export function shareRsaKeys() {
  let count = 0;
  async function generateCheaply(type, options) {
    if (type !== "rsa" || JSON.stringify(options) !== JSON.stringify({ modulusLength: MODULUS_BITS }))
      return await generate(type, options);
    const key = keyAt(count++);
    // As a real generation does, it ends in a later turn of the event loop.
    await nextTurn();
    return key;
  }
  const replacement = Object.assign(generateKeyPair.bind(crypto), { [promisify.custom]: generateCheaply });
  Object.assign(crypto, { generateKeyPair: replacement });
}
