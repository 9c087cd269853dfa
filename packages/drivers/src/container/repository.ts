// Reads an image's files from its registry, without the engine (OCI distribution-spec).
import { lookup } from "node:dns/promises";
import type { Readable } from "node:stream";
import { json } from "node:stream/consumers";

import { errorMessage } from "@steppe/shared";
import { addressesIn } from "@steppe/shared/destinations";
import { certificatesFor } from "@steppe/shared/registry-certificates";
import { isImageDigest, registryHostOf } from "@steppe/structs";

import type { ImageSource, RegistryCredentials, RegistryRequest } from "../contract/image-source.js";
import type { Engine } from "../engine/engine.js";
import { repositoryOf } from "./image-details.js";

export const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024;
const PLATFORMS_MAX = 4;
const PING_TIMEOUT_MS = 15_000;
const MANIFEST_TYPES = [
  "oci.image.index.v1",
  "oci.image.manifest.v1",
  "docker.distribution.manifest.list.v2",
  "docker.distribution.manifest.v2",
].map((type) => `application/vnd.${type}+json`);

export interface Manifest {
  readonly manifests?: readonly { readonly digest: string; readonly platform?: { readonly architecture?: string } }[];
  readonly config?: { readonly digest: string };
  readonly layers?: readonly { readonly digest: string }[];
}

export interface PulledImage {
  readonly engine: Engine;
  readonly send: ImageSource["sendToRegistry"] | undefined;
  readonly name: string;
  readonly tag: string;
  readonly credentials: RegistryCredentials | undefined;
  readonly skipsVerification: boolean;
  readonly timeoutMs: number;
}

export function checked(digest: unknown): string {
  if (!isImageDigest(digest)) throw new Error("the manifest has an invalid digest");
  return digest;
}

/** The manifest of a tag, or those of its index that `fit`. Each is read only when the caller has come to it. */
export async function* platformManifests(
  tag: string,
  read: (path: string) => Promise<Manifest>,
  fits: (architecture: string | undefined) => boolean,
): AsyncGenerator<Manifest> {
  const top = await read(`manifests/${encodeURIComponent(tag)}`);
  const platforms = top.manifests?.filter(({ platform }) => fits(platform?.architecture));
  if (!platforms) yield top;
  for (const { digest } of platforms?.slice(0, PLATFORMS_MAX) ?? []) yield await read(`manifests/${checked(digest)}`);
}

interface EngineRegistries {
  readonly InsecureRegistryCIDRs?: readonly string[] | null;
  readonly Mirrors?: readonly string[] | null;
  readonly IndexConfigs?: Readonly<Record<string, { readonly Secure?: boolean; readonly Mirrors?: string[] | null }>>;
}

interface EngineInfo {
  readonly RegistryConfig?: EngineRegistries;
  readonly HttpProxy?: string;
  readonly HttpsProxy?: string;
  readonly NoProxy?: string;
}

/** Undefined if the engine has no proxy, or one with a login, which it does not tell. */
function proxyVariablesOf(info: EngineInfo | undefined): RegistryRequest["proxyVariables"] {
  const proxies = [info?.HttpProxy, info?.HttpsProxy].map((proxy = "") => (proxy.includes("@") ? "" : proxy));
  const [HTTP_PROXY, HTTPS_PROXY] = proxies;
  return proxies.some(Boolean) ? { HTTP_PROXY, HTTPS_PROXY, NO_PROXY: info?.NoProxy } : undefined;
}

export class Repository {
  /** Set by `connect` if the agent cannot reach the registry directly, and the engine has a proxy with a login. */
  needsProxyLogin = false;
  readonly #host: string;
  readonly #path: string;
  #origin = "";
  #tls: RegistryRequest["tls"] = {};
  #proxyVariables: RegistryRequest["proxyVariables"];
  #authorization: Record<string, string> = {};

  constructor(private readonly pulled: PulledImage) {
    this.#host = registryHostOf(pulled.name);
    this.#path = repositoryOf(pulled.name).slice(this.#host.length + 1);
  }

  /** Tries the agent's own way to the registry, and then the engine's proxy. */
  async connect(): Promise<void> {
    const info = await this.pulled.engine.json<EngineInfo>({ path: "/info" }).catch(() => undefined);
    await this.#findOrigin(info).catch(async (error: unknown) => {
      this.needsProxyLogin = [info?.HttpProxy, info?.HttpsProxy].some((proxy) => proxy?.includes("@"));
      this.#proxyVariables = proxyVariablesOf(info);
      if (!this.#proxyVariables) throw error;
      await this.#findOrigin(info);
    });
  }

  /** Finds the address that responds, among those that the engine would try: the registry's, and its mirrors. */
  async #findOrigin(info: EngineInfo | undefined): Promise<void> {
    const { skipsVerification } = this.pulled;
    const { IndexConfigs: known, Mirrors, InsecureRegistryCIDRs: ranges } = info?.RegistryConfig ?? {};
    const isHub = this.#host === "docker.io";
    const mirrors = known?.[this.#host]?.Mirrors ?? (isHub ? Mirrors : undefined) ?? [];
    let failure: unknown;
    for (const address of [isHub ? "registry-1.docker.io" : this.#host, ...mirrors]) {
      const host = address.replace(/^https?:\/\/|\/.*$/g, "");
      const isLocal = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/.test(host);
      const isSecure =
        known?.[host]?.Secure ?? (address === "registry-1.docker.io" || !(await isInRanges(host, ranges ?? [])));
      const isInsecure = skipsVerification || isLocal || !isSecure || address.startsWith("http:");
      this.#tls = { ...(await certificatesFor(host)), rejectUnauthorized: !isInsecure };
      for (const scheme of isInsecure ? ["https", "http"] : ["https"]) {
        this.#origin = `${scheme}://${host}`;
        try {
          return void (await this.#send(new URL("/v2/", this.#origin), { timeoutMs: PING_TIMEOUT_MS })).body.destroy();
        } catch (error) {
          failure ??= error;
        }
      }
    }
    throw new Error(`${errorMessage(failure)}. If the engine uses a proxy, give the agent the same HTTPS_PROXY`);
  }

  async get(rest: string, bytesMax: number): Promise<Readable> {
    return (await this.#request("GET", rest, bytesMax)).body;
  }

  /** The digest of the tag's manifest. Unlike a GET, this does not count against Docker Hub's limit of pulls. */
  async digestOf(tag: string): Promise<string> {
    const { headers, body } = await this.#request("HEAD", `manifests/${encodeURIComponent(tag)}`, DOCUMENT_BYTES_MAX);
    body.destroy();
    return checked(headers["docker-content-digest"]);
  }

  async #request(method: string, rest: string, bytesMax: number): ReturnType<ImageSource["sendToRegistry"]> {
    const url = new URL(`/v2/${this.#path}/${rest}`, this.#origin);
    for (let isRetry = false; ; isRetry = true) {
      const headers = { Accept: MANIFEST_TYPES.join(", "), ...this.#authorization };
      const response = await this.#send(url, { method, headers, bytesMax });
      const { status, headers: received, body } = response;
      if (status === 200) return response;
      body.destroy();
      if (status !== 401 || isRetry) throw new Error(`${url.host} has responded with status ${status}`);
      this.#authorization = await this.#authorize(received["www-authenticate"] ?? "");
    }
  }

  /** distribution.github.io, "Token authentication". */
  async #authorize(challenge: string): Promise<Record<string, string>> {
    const { username, password, identityToken } = this.pulled.credentials ?? {};
    const basic = username
      ? { Authorization: `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}` }
      : {};
    if (!/^bearer /i.test(challenge)) return basic;
    const [realm = "", service = ""] = [/realm="([^"]*)"/i, /service="([^"]*)"/i].map(
      (each) => each.exec(challenge)?.[1],
    );
    const [url, query] = [new URL(realm), { service, scope: `repository:${this.#path}:pull` }];
    for (const [name, value] of identityToken ? [] : Object.entries(query)) url.searchParams.set(name, value);
    const form = { ...query, grant_type: "refresh_token", client_id: "steppe", refresh_token: identityToken ?? "" };
    const headers = { "Content-Type": "application/x-www-form-urlencoded" };
    const post = { method: "POST", headers, body: new URLSearchParams(form).toString(), redirectsMax: 0 };
    const { status, body } = await this.#send(url, identityToken ? post : { headers: basic });
    // A parser's error would quote the response, which may hold a token.
    const { token, access_token = token } = ((await json(body).catch(() => null)) ?? {}) as Record<string, string>;
    if (!access_token) throw new Error(`${url.host} has responded with status ${status}, and without a token`);
    return { Authorization: `Bearer ${access_token}` };
  }

  #send(url: URL, request: Partial<RegistryRequest>): ReturnType<ImageSource["sendToRegistry"]> {
    const { send, timeoutMs } = this.pulled;
    if (!send) throw new Error("this driver cannot reach registries");
    const route = { tls: this.#tls, proxyVariables: this.#proxyVariables };
    return send(url, { timeoutMs, bytesMax: DOCUMENT_BYTES_MAX, redirectsMax: 5, ...route, ...request });
  }
}

/** Docker takes a registry for insecure if one of its name's addresses is in such a range, by default loopback. */
async function isInRanges(host: string, ranges: readonly string[]): Promise<boolean> {
  const found = await lookup(host.replace(/^\[|\]?(:\d+)?$/g, ""), { all: true }).catch(() => []);
  return found.map(({ address }) => address).some(addressesIn(...ranges));
}
