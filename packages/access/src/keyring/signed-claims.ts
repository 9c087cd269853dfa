import type { Clock, Random } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

import type { Keyring } from "./keyring.js";

/** The default audience of signed identities, and the only one that this API accepts. */
export const DEFAULT_AUDIENCE = "nomadproject.io";

/** The verifying server's clock may be behind the signer's. The tolerance does not extend the expiration time. */
const CLOCK_TOLERANCE_SECONDS = 60;

export interface SigningOptions {
  readonly view: Pick<ReadView, "get">;
  readonly keyring: Keyring;
  readonly clock: Clock;
  readonly random: Random;
  readonly region: string;
  /** "" if none is configured. */
  readonly issuer: string;
  /** The maximum lifetime of an identity. Its signing key is kept for that long. */
  readonly lifetimeMaxMs: number;
}

/** A signed JWT and its expiration time. */
export interface SignedIdentity {
  readonly jwt: string;
  readonly expiresAtMs: number;
}

interface Statement {
  readonly claims: Readonly<Record<string, unknown>>;
  /** The parts of `sub`. */
  readonly subject: readonly string[];
  readonly audience: readonly string[];
  readonly lifetimeMs: number;
}

/** Signs claims with the active key. @throws `noActiveKey` */
export async function signClaims(options: SigningOptions, statement: Statement): Promise<SignedIdentity> {
  const { keyring, clock, random, issuer, lifetimeMaxMs } = options;
  const { claims, subject, audience, lifetimeMs } = statement;
  const { SignJWT } = await import("jose");
  const key = keyring.active();
  const issuedAt = Math.floor(clock.nowMs() / 1000);
  const expiresAt = issuedAt + Math.floor(Math.min(lifetimeMs, lifetimeMaxMs) / 1000);
  const jwt = new SignJWT({ ...claims })
    .setProtectedHeader({ alg: "RS256", kid: key.KeyID, typ: "JWT" })
    .setSubject(subject.join(":"))
    .setJti(random.uuid())
    .setIssuedAt(issuedAt)
    .setNotBefore(issuedAt)
    .setExpirationTime(expiresAt);
  if (audience.length > 0) jwt.setAudience(audience.length === 1 ? (audience[0] ?? "") : [...audience]);
  if (issuer !== "") jwt.setIssuer(issuer);
  return { jwt: await jwt.sign(keyring.signingKey(key.KeyID)), expiresAtMs: expiresAt * 1000 };
}

/** Verifies that this cluster signed a token for this API and that it is valid now, and returns its claims. */
export async function verifyClaims(
  { view, clock }: Pick<SigningOptions, "view" | "clock">,
  jwt: string,
): Promise<{ claim: (name: string) => string; subject: string; expiresAtMs: number }> {
  const { importJWK, jwtVerify } = await import("jose");
  const findKey = async ({ kid = "" }: { kid?: string }) => {
    const key = view.get("rootKeys", kid);
    if (!key) throw new TypeError(`no key ${kid}`);
    return importJWK(key.PublicKey, "RS256");
  };
  const { payload } = await jwtVerify(jwt, findKey, {
    algorithms: ["RS256"],
    audience: DEFAULT_AUDIENCE,
    currentDate: new Date(clock.nowMs()),
    clockTolerance: CLOCK_TOLERANCE_SECONDS,
    requiredClaims: ["exp", "sub"],
  });
  const expiresAtMs = (payload.exp ?? 0) * 1000;
  if (expiresAtMs <= clock.nowMs()) throw new TypeError("the identity has expired");
  const claim = (name: string): string => {
    const value = payload[name];
    return typeof value === "string" ? value : "";
  };
  return { claim, subject: payload.sub ?? "", expiresAtMs };
}
