import { type Clock, defineErrors } from "@steppe/shared";
import type { AuthMethodConfig } from "@steppe/structs";
import type { JWK, JWTPayload, JWTVerifyGetKey } from "jose";

import { aclErrors } from "../acl/errors.js";
import { durationMs, SIGNING_ALGORITHMS } from "./auth-method-admission.js";
import { providerFetch } from "./provider-fetch.js";

const errors = defineErrors({
  keysRefused: { message: "{url} answers {status}" },
  noIssuer: { message: "{url} is not an OIDC issuer" },
});

const KEY_MISMATCH_CODES: ReadonlySet<string> = new Set([
  "ERR_JWS_SIGNATURE_VERIFICATION_FAILED",
  "ERR_JOSE_NOT_SUPPORTED",
]);
const DEFAULT_SKEW_MS = 60_000;
/** The assumed lifetime of a token that has only a start or only an expiration time. */
const DEFAULT_LIFETIME_MS = 150_000;

/**
 * Verifies a JWT's signature, audience, issuer and validity period, and returns its claims.
 * @throws if any of them is wrong
 */
export async function verifyJwt(
  jwt: string,
  keys: readonly JWTVerifyGetKey[],
  config: AuthMethodConfig,
  clock: Clock,
): Promise<JWTPayload> {
  const { jwtVerify } = await import("jose");
  const nowMs = clock.nowMs();
  const skewMs = leewayMs(config.ClockSkewLeeway, DEFAULT_SKEW_MS);
  const options = {
    algorithms: [...(config.SigningAlgs?.length ? config.SigningAlgs : SIGNING_ALGORITHMS)],
    currentDate: new Date(nowMs),
    clockTolerance: skewMs / 1000,
    ...(config.BoundIssuer?.length ? { issuer: [...config.BoundIssuer] } : {}),
    ...(config.BoundAudiences?.length ? { audience: [...config.BoundAudiences] } : {}),
  };
  const { payload } = await anyOf(keys, (key) => jwtVerify(jwt, key, options));
  checkValidityPeriod(payload, config, { nowMs, skewMs });
  return payload;
}

/** 0 selects the default, and a negative value means no leeway. */
function leewayMs(value: string | number, byDefault: number): number {
  const given = durationMs(value);
  return given === 0 ? byDefault : Math.max(0, given);
}

/**
 * Checks the validity period. A missing start or end is derived from the other one and a leeway (Nomad's documentation,
 * "ACL auth methods"). @throws 403
 */
function checkValidityPeriod(
  { iat, nbf, exp }: JWTPayload,
  config: AuthMethodConfig,
  { nowMs, skewMs }: { readonly nowMs: number; readonly skewMs: number },
): void {
  const [first, last] = [Math.max(iat ?? 0, nbf ?? 0) * 1000, (exp ?? 0) * 1000];
  if (first === 0 && last === 0) throw aclErrors.loginRefused({ reason: "the token has no exp, nbf or iat claim" });
  const untilMs = last || first + leewayMs(config.ExpirationLeeway, DEFAULT_LIFETIME_MS);
  const fromMs = first || last - leewayMs(config.NotBeforeLeeway, DEFAULT_LIFETIME_MS);
  if (nowMs + skewMs < fromMs) throw aclErrors.loginRefused({ reason: "the token is not valid yet" });
  if (nowMs - skewMs > untilMs) throw aclErrors.loginRefused({ reason: "the token has expired" });
}

/** The first attempt that succeeds. If all fail, it throws the most informative error: a key mismatch is the least. */
async function anyOf<K, T>(keys: readonly K[], attempt: (key: K) => Promise<T>): Promise<T> {
  let failure: unknown;
  for (const key of keys) {
    try {
      return await attempt(key);
    } catch (error) {
      const { code = "" } = error as { code?: string };
      if (failure === undefined || !KEY_MISMATCH_CODES.has(code)) failure = error;
    }
  }
  throw failure;
}

/** The keys that a method trusts. @throws if they cannot be fetched from the provider */
export async function keysOf(config: AuthMethodConfig): Promise<JWTVerifyGetKey[]> {
  if (config.JWTValidationPubKeys?.length) {
    const { createPublicKey } = await import("node:crypto");
    return config.JWTValidationPubKeys.map((pem) => {
      const key = createPublicKey(pem);
      return () => key;
    });
  }
  const authorities = [...(config.DiscoveryCaPem ?? []), config.JWKSCACert].filter((pem) => pem !== "");
  const fetch = providerFetch(authorities);
  const url = config.JWKSURL === "" ? await discoveredKeys(config.OIDCDiscoveryURL, fetch) : config.JWKSURL;
  const response = await fetch(url);
  if (!response.ok) throw errors.keysRefused({ url, status: response.status });
  const { keys = [] } = (await response.json()) as { keys?: JWK[] };
  return await publishedKeys(keys.filter(({ use = "sig" }) => use === "sig"));
}

/**
 * One resolver per key, to be tried in sequence, because `kid` is optional. If key and token both have one, they must
 * match.
 */
async function publishedKeys(keys: readonly JWK[]): Promise<JWTVerifyGetKey[]> {
  const { errors: joseErrors, importJWK } = await import("jose");
  return keys.map((key) => ({ alg, kid }) => {
    if (kid !== undefined && key.kid !== undefined && kid !== key.kid)
      throw new joseErrors.JWSSignatureVerificationFailed(
        `the token is signed by the key ${kid}, which the provider does not have`,
      );
    return importJWK(key, key.alg ?? alg);
  });
}

async function discoveredKeys(issuer: string, fetch: ReturnType<typeof providerFetch>): Promise<string> {
  const response = await fetch(`${issuer.replace(/\/+$/, "")}/.well-known/openid-configuration`);
  const document = response.ok ? ((await response.json()) as { issuer?: unknown; jwks_uri?: unknown }) : {};
  if (document.issuer !== issuer || typeof document.jwks_uri !== "string") throw errors.noIssuer({ url: issuer });
  return document.jwks_uri;
}
