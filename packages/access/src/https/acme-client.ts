import { createPrivateKey, createPublicKey } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { text as readText } from "node:stream/consumers";

import { sendLimitedRequest } from "@steppe/api";
import { errorMessage, Mutex } from "@steppe/shared";
import type { IngressSettings } from "@steppe/structs";

import { certificateId, certificateRequest, generateIngressKeys, generateKey, readChain } from "./acme-keys.js";
import { type Acme, type AcmeAccount, AcmeProblem, type OrderProgress, type RenewalWindow } from "./acme.js";

const REQUEST_LIMITS = { timeoutMs: 20_000, bytesMax: 64 * 1024 };
/** An authority may reject any nonce, and sends a new one when it does. */
const NONCE_ATTEMPTS = 10;
const NONCES_MAX = 8;
/** Let's Encrypt's message about a paused domain ends in a long link that the user must open. */
const DETAIL_CHARACTERS_MAX = 1500;
const URL_CHARACTERS_MAX = 2048;
const RETRY_AFTER_MAX_MS = 7 * 86_400_000;

export const ACME: Acme = {
  generateKeys: generateIngressKeys,
  generateCertificateKey: generateKey,
  account: (settings, accountKey) => new AcmeClient(settings, accountKey),
};

interface Problem {
  readonly type?: unknown;
  readonly detail?: unknown;
}

/** The fields of all of ACME's objects that are read. They come from outside, so each may be missing. */
interface AcmeObject extends Problem {
  readonly newNonce?: string;
  readonly newAccount?: string;
  readonly newOrder?: string;
  readonly renewalInfo?: string;
  readonly suggestedWindow?: { readonly start?: string; readonly end?: string };
  readonly meta?: { readonly termsOfService?: unknown };
  readonly contact?: unknown;
  readonly status?: string;
  readonly error?: Problem;
  readonly url?: string;
  readonly authorizations?: readonly string[];
  readonly challenges?: readonly AcmeObject[];
  readonly finalize?: string;
  readonly certificate?: string;
}

interface Response {
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly body: AcmeObject;
}

interface Session {
  readonly directory: AcmeObject;
  /** Absent until the account is known. */
  readonly accountUrl?: string;
}

class AcmeClient implements AcmeAccount {
  readonly #settings: IngressSettings;
  readonly #key: string;
  readonly #nonces: string[] = [];
  readonly #opening = new Mutex();
  #session: Session | undefined;

  constructor(settings: IngressSettings, key: string) {
    this.#settings = settings;
    this.#key = key;
  }

  async register(): Promise<string> {
    const { session, contact } = await this.#open();
    if (JSON.stringify(contact ?? []) !== JSON.stringify(this.#contact))
      await this.#post(session, session.accountUrl, { contact: this.#contact });
    const terms = session.directory.meta?.termsOfService;
    return typeof terms === "string" ? printable(terms) : "";
  }

  async createOrder(domain: string, replacedChain?: string): Promise<string> {
    const { renewalInfo } = (await this.#openedSession()).directory;
    const replaces = renewalInfo && replacedChain ? await certificateId(replacedChain) : undefined;
    const payload = { identifiers: [{ type: "dns", value: domain }], replaces };
    try {
      return httpsUrl((await this.#call(({ directory }) => directory.newOrder, payload)).headers.location).href;
    } catch (error) {
      // The authority refuses `replaces` for another account's certificate, and for one that another order names.
      const isRefusal = error instanceof AcmeProblem && !error.isTransient && error.type !== "rateLimited";
      if (replaces === undefined || !isRefusal) throw error;
      return await this.createOrder(domain);
    }
  }

  async readOrder(url: string): Promise<OrderProgress> {
    const { body: order, headers } = await this.#call(() => url);
    if (order.status === "ready") return { next: "issuance", url: httpsUrl(order.finalize).href };
    if (order.status === "valid") return { next: "download", url: httpsUrl(order.certificate).href };
    if (order.status === "processing") return { next: "wait", retryAfterMs: retryAfterOf(headers) };
    // An order has one domain, and so one authorization.
    const { body: authorization, headers: ownHeaders } = await this.#call(() => order.authorizations?.[0]);
    const challenge = authorization.challenges?.find(({ type }) => type === "http-01");
    if (order.status !== "pending" || !["pending", "valid"].includes(authorization.status ?? ""))
      return { next: "nothing", reason: detailOf(challenge?.error ?? order.error) || "the order has expired" };
    if (authorization.status === "pending" && !challenge)
      return { next: "nothing", reason: "the authority offers no HTTP challenge for this domain" };
    return authorization.status === "pending" && challenge?.status === "pending"
      ? { next: "validation", url: httpsUrl(challenge.url).href }
      : { next: "wait", retryAfterMs: retryAfterOf(ownHeaders) };
  }

  async requestValidation(challengeUrl: string): Promise<void> {
    await this.#call(() => challengeUrl, {}).catch((error: unknown) => {
      if (!(error instanceof AcmeProblem) || error.type !== "conflict") throw error;
    });
  }

  async requestCertificate(finalizeUrl: string, domain: string, key: string): Promise<void> {
    await this.#call(() => finalizeUrl, { csr: await certificateRequest(domain, key) });
  }

  async download(url: string, domain: string, key: string): Promise<{ chain: string; expiryTimeMs: number }> {
    return readChain((await this.#call(() => url)).text, domain, key);
  }

  async readRenewalWindow(chain: string): Promise<RenewalWindow | undefined> {
    const { renewalInfo } = (await this.#openedSession()).directory;
    const id = renewalInfo && (await certificateId(chain));
    if (!id) return undefined;
    const { body, headers } = await this.#send("GET", `${httpsUrl(renewalInfo).href.replace(/\/$/, "")}/${id}`);
    const { start = "", end = "" } = body.suggestedWindow ?? {};
    const [startMs, endMs] = [Date.parse(start), Date.parse(end)];
    if (!(startMs < endMs)) throw new Error("the authority's renewal information has no valid window");
    return { startMs, endMs, retryAfterMs: retryAfterOf(headers) };
  }

  get #contact(): string[] {
    return this.#settings.Email === "" ? [] : [`mailto:${this.#settings.Email}`];
  }

  #openedSession(): Promise<Session> {
    return this.#opening.run(async () => this.#session ?? (await this.#open()).session);
  }

  /** For a key that the authority knows, this finds the account instead of creating one. */
  async #open(): Promise<{ session: Session; contact: unknown }> {
    const { body: directory } = await this.#send("GET", this.#settings.Directory);
    if (typeof directory.newAccount !== "string") throw new Error(`${this.#settings.Directory} is no ACME directory`);
    const payload = { termsOfServiceAgreed: true, contact: this.#contact };
    const { headers, body } = await this.#post({ directory }, directory.newAccount, payload);
    this.#session = { directory, accountUrl: httpsUrl(headers.location).href };
    return { session: this.#session, contact: body.contact };
  }

  /** A request of the account. Without a payload it only reads. */
  async #call(urlOf: (session: Session) => string | undefined, payload?: object): Promise<Response> {
    for (let isFirst = true; ; isFirst = false) {
      const session = await this.#openedSession();
      try {
        return await this.#post(session, urlOf(session), payload);
      } catch (error) {
        // The authority may have lost its accounts, or have moved its endpoints.
        if (this.#session === session) this.#session = undefined;
        if (!isFirst || !(error instanceof AcmeProblem) || error.type !== "accountDoesNotExist") throw error;
      }
    }
  }

  async #post({ directory, accountUrl }: Session, url: string | undefined, payload?: object): Promise<Response> {
    const { FlattenedSign, exportJWK } = await import("jose");
    const signer = accountUrl ? { kid: accountUrl } : { jwk: await exportJWK(createPublicKey(this.#key)) };
    for (let attempt = 1; ; attempt++) {
      if (this.#nonces.length === 0) await this.#send("HEAD", directory.newNonce);
      const signed = await new FlattenedSign(Buffer.from(payload ? JSON.stringify(payload) : ""))
        .setProtectedHeader({ alg: "ES256", nonce: this.#nonces.pop(), url, ...signer })
        .sign(createPrivateKey(this.#key));
      try {
        return await this.#send("POST", url, JSON.stringify(signed));
      } catch (error) {
        if (attempt === NONCE_ATTEMPTS || !(error instanceof AcmeProblem) || error.type !== "badNonce") throw error;
      }
    }
  }

  async #send(method: string, address: string | undefined, body?: string): Promise<Response> {
    const url = httpsUrl(address);
    const { DirectoryCA: ca } = this.#settings;
    const request = { ...REQUEST_LIMITS, method, body, ...(ca !== "" && { tls: { ca } }) };
    const exchange = async () => {
      const headers: Record<string, string> = body === undefined ? {} : { "Content-Type": "application/jose+json" };
      const response = await sendLimitedRequest(url, { ...request, headers });
      return { ...response, text: await readText(response.body) };
    };
    const { status, headers, text } = await exchange().catch((error: unknown) => {
      throw new Error(`the authority at ${url.host} is unreachable: ${errorMessage(error)}`, { cause: error });
    });
    const nonce = headers["replay-nonce"];
    if (typeof nonce === "string" && this.#nonces.push(nonce) > NONCES_MAX) this.#nonces.shift();
    const object = parseObject(text);
    if (status >= 200 && status < 300) return { headers, text, body: object };
    const type = typeof object.type === "string" ? (object.type.split(":").at(-1) ?? "") : "";
    const message = detailOf(object) || `the authority at ${url.host} has responded with status ${status}`;
    throw new AcmeProblem(type, message, status >= 500 || type === "badNonce", retryAfterOf(headers));
  }
}

function httpsUrl(address: unknown): URL {
  const isUsable = typeof address === "string" && address.length <= URL_CHARACTERS_MAX && URL.canParse(address);
  if (!isUsable || !address.startsWith("https://")) throw new Error("the authority's response lacks an https URL");
  return new URL(address);
}

function parseObject(text: string): AcmeObject {
  try {
    return (JSON.parse(text) as AcmeObject | null) ?? {};
  } catch {
    // A certificate, or the error page of a proxy.
    return {};
  }
}

/** A detail can quote what a stranger's server has responded, and ends in terminals and logs. */
const printable = (text: string): string => text.slice(0, DETAIL_CHARACTERS_MAX).replace(/[\p{C}\s]+/gu, " ");

const detailOf = (problem: Problem | undefined): string =>
  typeof problem?.detail === "string" ? printable(problem.detail) : "";

/** The header has seconds or a date. A date is compared with the authority's own clock. */
function retryAfterOf({ "retry-after": text = "", date = "" }: IncomingHttpHeaders): number {
  const waitMs = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - (Date.parse(date) || Date.now());
  return waitMs > 0 ? Math.min(waitMs, RETRY_AFTER_MAX_MS) : 0;
}
