import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import type { Clock } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { readIdentityFile } from "./node-identity.js";

/** The fraction of an identity's lifetime after which the node requests a new one, as in Nomad. */
const RENEW_AFTER = 0.67;
/** The maximum length of an identity. Large enough for any claims. */
const IDENTITY_MAX = 16 * 1024;

export interface SignedIdentity {
  readonly jwt: string;
  readonly claims: Readonly<Record<string, unknown>>;
}

/**
 * The credentials with which a node registers at servers that do not know it: its introduction token, and the identity
 * that they signed when it first joined. The identity survives restarts, and is renewed before it expires or on an
 * operator's request.
 */
export class NodeProof {
  readonly #file: string;
  readonly #clock: Clock;
  readonly #introduction: string;
  #identity: SignedIdentity | undefined;
  #renewing = false;

  private constructor(file: string, clock: Clock, introduction: string, identity: SignedIdentity | undefined) {
    this.#file = file;
    this.#clock = clock;
    this.#introduction = introduction;
    this.#identity = identity;
  }

  /**
   * Reads the identity from `directory`, and the introduction token from `intro_token.jwt` unless one is configured.
   * @throws `identityUnreadable`
   */
  static async open(options: { directory: string; introduction: string; clock: Clock }): Promise<NodeProof> {
    const { directory, clock } = options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const file = path.join(directory, "node-identity.jwt");
    const stored = ((await readIdentityFile(file)) ?? "").trim();
    const introduction =
      options.introduction || ((await readIdentityFile(path.join(directory, "intro_token.jwt"))) ?? "").trim();
    // A damaged identity is ignored, because the servers can sign a new one.
    return new NodeProof(file, clock, introduction, decodeIdentity(stored));
  }

  /** The identity's claims. Null until the node has an identity. */
  get claims(): Readonly<Record<string, unknown>> | null {
    return this.#identity?.claims ?? null;
  }

  /** The fields of a registration that authorize an unknown node to join. */
  credentials(): { IntroductionToken?: string; Identity?: string } {
    return {
      ...(this.#introduction === "" ? {} : { IntroductionToken: this.#introduction }),
      ...(this.#identity === undefined ? {} : { Identity: this.#identity.jwt }),
    };
  }

  /** The field that requests a new identity, if one is due. */
  renewalRequest(): { WantsIdentity?: true } {
    return this.#renewing || this.#isDue() ? { WantsIdentity: true } : {};
  }

  /** Requests a new identity with the next heartbeat. */
  renew(): void {
    this.#renewing = true;
  }

  /** Saves a new identity, and then starts using it. */
  async accept(jwt: string): Promise<void> {
    const next = decodeIdentity(jwt);
    if (next === undefined) return;
    await writeDurably(this.#file, jwt);
    this.#identity = next;
    this.#renewing = false;
  }

  #isDue(): boolean {
    const { iat, exp } = this.#identity?.claims ?? {};
    if (typeof iat !== "number" || typeof exp !== "number") return true;
    return this.#clock.nowMs() / 1000 >= iat + (exp - iat) * RENEW_AFTER;
  }
}

/** Decodes a token's claims without verifying its signature, which is the servers' job. */
export function decodeIdentity(jwt: string): SignedIdentity | undefined {
  const payload = jwt.length <= IDENTITY_MAX ? jwt.split(".")[1] : undefined;
  if (payload === undefined) return undefined;
  try {
    const claims: unknown = JSON.parse(Buffer.from(payload, "base64url").toString());
    if (typeof claims !== "object" || claims === null) return undefined;
    return { jwt, claims: claims as Record<string, unknown> };
  } catch {
    return undefined;
  }
}
