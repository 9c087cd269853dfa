import { createHmac, hash, randomBytes } from "node:crypto";

import type { ControllerHost } from "@steppe/structs";

/** Generates a token for a host or an instance. Only its hash is stored, so the state reveals no token. */
export function makeToken(): string {
  return asUUID(randomBytes(16));
}

/**
 * The secret with which a launch authenticates. It replaces the launch ID in the container's environment. It is derived
 * from the host's token hash, so that a repeated order contains the same secret.
 */
export function launchSecret(host: Pick<ControllerHost, "TokenHash">, launchID: string): string {
  return asUUID(createHmac("sha256", host.TokenHash).update(launchID).digest().subarray(0, 16));
}

function asUUID(bytes: Buffer): string {
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5");
}

/** SHA-256 in hexadecimal. A token has 122 random bits: no salt is needed. */
export const hashToken = (token: string): string => hash("sha256", token, "hex");
