import { createPrivateKey } from "node:crypto";

import type { AuthMethodConfig } from "@steppe/structs";
import type * as OpenIdClient from "openid-client";
import type { ClientAuth, Configuration } from "openid-client";

import { aclErrors } from "../acl/errors.js";
import type { OidcRequest } from "./oidc-requests.js";
import { allowsPlainHttp, providerFetch } from "./provider-fetch.js";

type Library = typeof OpenIdClient;

/** The identity provider of an OIDC auth method, configured from its discovery document. */
export class OidcProvider {
  readonly #library: Library;
  readonly #configuration: Configuration;
  readonly #config: AuthMethodConfig;

  readonly #secret: RefusedSecret;

  private constructor(library: Library, configuration: Configuration, config: AuthMethodConfig, secret: RefusedSecret) {
    this.#secret = secret;
    this.#library = library;
    this.#configuration = configuration;
    this.#config = config;
  }

  /** @throws if the provider is unreachable, or its issuer does not match */
  static async discover(config: AuthMethodConfig): Promise<OidcProvider> {
    const library = await import("openid-client");
    const issuer = new URL(config.OIDCDiscoveryURL);
    const refused: RefusedSecret = { isRefused: false };
    const configuration = await library.discovery(
      issuer,
      config.OIDCClientID,
      { client_secret: config.OIDCClientSecret },
      await clientAuthentication(library, config, refused),
      {
        [library.customFetch]: providerFetch(config.DiscoveryCaPem ?? []),
        // Without TLS, a man in the middle could forge identities. Plain HTTP is allowed only for loopback.
        ...(allowsPlainHttp(issuer) ? { execute: [library.allowInsecureRequests] } : {}),
      },
    );
    return new OidcProvider(library, configuration, config, refused);
  }

  /** Starts a login. Returns the authorization URL, and the values that the callback is checked against. */
  async begin(nonce: string, redirectUri: string): Promise<{ url: string; state: string; codeVerifier: string }> {
    const { randomState, randomPKCECodeVerifier, calculatePKCECodeChallenge, buildAuthorizationUrl } = this.#library;
    const state = randomState();
    const codeVerifier = this.#config.OIDCEnablePKCE ? randomPKCECodeVerifier() : "";
    const parameters: Record<string, string> = {
      redirect_uri: redirectUri,
      scope: [...new Set(["openid", ...(this.#config.OIDCScopes ?? [])])].join(" "),
      state,
      nonce,
    };
    if (codeVerifier !== "") {
      parameters["code_challenge"] = await calculatePKCECodeChallenge(codeVerifier);
      parameters["code_challenge_method"] = "S256";
    }
    return { url: buildAuthorizationUrl(this.#configuration, parameters).href, state, codeVerifier };
  }

  /** Exchanges the authorization code, and returns the claims of the ID token and, unless disabled, of UserInfo. */
  async complete(request: OidcRequest, state: string, code: string): Promise<Record<string, unknown>> {
    const { fetchUserInfo } = this.#library;
    const url = new URL(request.redirectUri);
    url.searchParams.set("code", code);
    url.searchParams.set("state", state);
    // Nomad's API has no field for the callback's `iss` (RFC 9207), so fill it in. State and nonce identify the login.
    const { issuer, authorization_response_iss_parameter_supported: sendsIssuer } =
      this.#configuration.serverMetadata();
    if (sendsIssuer === true) url.searchParams.set("iss", issuer);
    const tokens = await this.#exchange(url, request, state);
    await this.#requireAlgorithm(tokens.id_token ?? "");
    const claims: Record<string, unknown> = { ...tokens.claims() };
    this.#requireAudience(claims["aud"]);
    const subject = tokens.claims()?.sub ?? "";
    if (this.#config.OIDCDisableUserInfo || this.#configuration.serverMetadata().userinfo_endpoint === undefined)
      return claims;
    // The signed claims of the ID token override the unsigned ones of UserInfo.
    return { ...(await fetchUserInfo(this.#configuration, tokens.access_token, subject)), ...claims };
  }

  /**
   * Exchanges a code for tokens. If the provider rejects the client's authentication, which happens before it uses the
   * code, retry with the secret in the other place (header or body).
   */
  async #exchange(url: URL, request: OidcRequest, state: string) {
    const exchange = () =>
      this.#library.authorizationCodeGrant(this.#configuration, url, {
        expectedState: state,
        expectedNonce: request.nonce,
        idTokenExpected: true,
        ...(request.codeVerifier === "" ? {} : { pkceCodeVerifier: request.codeVerifier }),
      });
    try {
      return await exchange();
    } catch (error) {
      const { error: code, status } = error as { error?: unknown; status?: unknown };
      if (this.#secret.isRefused || (code !== "invalid_client" && status !== 401)) throw error;
      this.#secret.isRefused = true;
      return await exchange();
    }
  }

  /** @throws 403 if the ID token's algorithm is not one that the method allows */
  async #requireAlgorithm(token: string): Promise<void> {
    const { decodeProtectedHeader } = await import("jose");
    const { alg = "" } = decodeProtectedHeader(token);
    const allowed = this.#config.SigningAlgs?.length ? this.#config.SigningAlgs : ["RS256"];
    if (!allowed.includes(alg))
      throw aclErrors.loginRefused({
        reason: `the ID token is signed by ${alg}, and SigningAlgs has ${allowed.join(", ")}`,
      });
  }

  /** Checks `BoundAudiences`. The library has already checked that the ID token is for this client. @throws 403 */
  #requireAudience(audience: unknown): void {
    const { BoundAudiences: bound } = this.#config;
    if (bound?.length && ![audience].flat().some((one) => bound.includes(String(one))))
      throw aclErrors.loginRefused({ reason: 'unexpected "aud" claim value' });
  }
}

/** Whether the provider has rejected the first way of sending the client secret. */
interface RefusedSecret {
  isRefused: boolean;
}

async function clientAuthentication(
  library: Library,
  config: AuthMethodConfig,
  refused: RefusedSecret,
): Promise<ClientAuth> {
  const { OIDCClientAssertion: assertion, OIDCClientSecret: secret } = config;
  if (assertion?.KeySource === "client_secret") return library.ClientSecretJwt(secret);
  if (assertion?.KeySource === "private_key") {
    const { importPKCS8 } = await import("jose");
    const pem = createPrivateKey(assertion.PrivateKey?.PemKey ?? "").export({ type: "pkcs8", format: "pem" });
    const key = await importPKCS8(pem.toString(), assertion.KeyAlgorithm || "RS256");
    const kid = assertion.PrivateKey?.KeyID;
    return library.PrivateKeyJwt(kid ? { key: key, kid } : key);
  }
  if (secret === "") return library.None();
  return (provider, client, body, headers) => {
    // Use Basic authentication if the provider advertises it, and otherwise the body. After a rejection, swap them.
    const isBasic = provider.token_endpoint_auth_methods_supported?.includes("client_secret_basic") ?? false;
    if (isBasic === refused.isRefused) return library.ClientSecretPost(secret)(provider, client, body, headers);
    const credentials = `${formEncoded(client.client_id)}:${formEncoded(secret)}`;
    headers.set("authorization", `Basic ${Buffer.from(credentials).toString("base64")}`);
  };
}

/** Encodes no more than RFC 6749 2.3.1 requires, because some providers do not decode other characters. */
const formEncoded = (text: string): string =>
  new URLSearchParams({ "": text }).toString().slice(1).replaceAll("%7E", "~");
