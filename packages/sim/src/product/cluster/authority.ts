import { type Acme, type AcmeAccount, AcmeProblem, type OrderProgress, type RenewalWindow } from "@steppe/access";

const HOUR_MS = 3_600_000;
const FAILURES_PER_HOUR_MAX = 5;
const VALIDATION_MS = 1500;
const WINDOW_MS = 500;

interface Order {
  readonly domain: string;
  readonly replacedChain: string | undefined;
  validationRequests: number;
  isRevoked?: true;
  validation?: { readonly isValid: boolean; readonly endMs: number };
  certificate?: { readonly key: string; readonly expiryTimeMs: number };
}

export interface AuthorityOptions {
  readonly nowMs: () => number;
  readonly lifetimeMs: number;
  readonly broken: (rule: string, text: string) => void;
}

/** A certificate authority that outlives every leader, and counts what they all request. */
export class SimulatedAuthority {
  /** The domains whose DNS points elsewhere. */
  readonly misdirected = new Set<string>();
  /** When each validation has failed, and each certificate was issued, by domain. */
  readonly failures = new Map<string, number[]>();
  readonly issuances = new Map<string, number[]>();
  readonly orders: Order[] = [];
  readonly #options: AuthorityOptions;
  #keys = 0;
  /** The number of the first order since the last restore. */
  #firstCounted = 0;

  constructor(options: AuthorityOptions) {
    this.#options = options;
  }

  /** A restore takes the servers' own counts back, and with them the certificates and orders since the snapshot. */
  forgetCounts(): void {
    this.failures.clear();
    this.issuances.clear();
    this.#firstCounted = this.orders.length;
  }

  /** `travel` is the way of a request to the authority, and of its response. It rejects if one is lost. */
  client(travel: () => Promise<void>): Acme {
    const call = async <T>(handle: () => T): Promise<T> => {
      await travel();
      const response = handle();
      await travel();
      return response;
    };
    const account: AcmeAccount = {
      register: () => Promise.resolve(""),
      createOrder: (domain, replacedChain) =>
        call(() => String(this.orders.push({ domain, replacedChain, validationRequests: 0 }) - 1)),
      readOrder: (url) => call(() => this.#progressOf(url)),
      requestValidation: (url) => call(() => this.#validate(this.#order(url))),
      requestCertificate: (url, _domain, key) => call(() => this.#issue(this.#order(url), key)),
      download: (url, domain, key) =>
        call(() => {
          const { certificate } = this.#order(url);
          if (certificate?.key !== key) this.#options.broken("a certificate's key is stored", `${domain} has lost it`);
          return { chain: `certificate ${url}`, expiryTimeMs: certificate?.expiryTimeMs ?? 0 };
        }),
      readRenewalWindow: (chain) => call(() => this.#windowOf(this.#order(chain.replace("certificate ", "")))),
    };
    const keys = { AccountKey: "account", Thumbprint: "thumbprint", LoopbackCertificate: "", LoopbackKey: "" };
    return {
      generateKeys: () => Promise.resolve(keys),
      generateCertificateKey: () => Promise.resolve(`private key ${++this.#keys}`),
      account: () => account,
    };
  }

  #order(url: string): Order {
    const order = this.orders[Number(url)];
    if (!order) throw new AcmeProblem("malformed", "no such order");
    return order;
  }

  #progressOf(url: string): OrderProgress {
    const { validation, certificate } = this.#order(url);
    // As at Let's Encrypt, a challenge stays pending while it is validated.
    if (!validation || validation.endMs > this.#options.nowMs()) return { next: "validation", url };
    if (!validation.isValid) return { next: "nothing", reason: "connection refused" };
    return { next: certificate ? "download" : "issuance", url };
  }

  #windowOf({ certificate, isRevoked }: Order): RenewalWindow {
    const { nowMs, lifetimeMs } = this.#options;
    const startMs = Math.floor(isRevoked ? nowMs() - HOUR_MS : (certificate?.expiryTimeMs ?? 0) - lifetimeMs / 3);
    return { startMs, endMs: startMs + WINDOW_MS, retryAfterMs: 6 * HOUR_MS };
  }

  #validate(order: Order): void {
    order.validationRequests++;
    if (order.validation) return;
    const [nowMs, { domain }] = [this.#options.nowMs(), order];
    order.validation = { isValid: !this.misdirected.has(domain), endMs: nowMs + VALIDATION_MS };
    // A request for an earlier order can have been on its way as the restore took its count back.
    if (order.validation.isValid || this.orders.indexOf(order) < this.#firstCounted) return;
    const failures = [...(this.failures.get(domain) ?? []), nowMs];
    this.failures.set(domain, failures);
    if (failures.filter((ms) => ms > nowMs - HOUR_MS).length > FAILURES_PER_HOUR_MAX)
      this.#options.broken("orders keep to the rate limits", `${domain} has failed a sixth validation in an hour`);
  }

  #issue(order: Order, key: string): void {
    if (order.certificate) return;
    const [nowMs, { lifetimeMs }, { domain }] = [this.#options.nowMs(), this.#options, order];
    order.certificate = { key, expiryTimeMs: Math.floor(nowMs + lifetimeMs) };
    this.issuances.set(domain, [...(this.issuances.get(domain) ?? []), nowMs]);
  }
}
