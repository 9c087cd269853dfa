// What the servers need of ACME (RFC 8555). `acme-client.ts` implements it, and so does the simulator.
import type { IngressKeys, IngressSettings } from "@steppe/structs";

export interface Acme {
  generateKeys(): Promise<IngressKeys>;
  /** A private key for one certificate, in PEM. */
  generateCertificateKey(): Promise<string>;
  /** Sends no request yet. */
  account(settings: IngressSettings, accountKey: string): AcmeAccount;
}

/** Each method rejects with `AcmeProblem` if the authority has refused, and otherwise if it gave no usable response. */
export interface AcmeAccount {
  /** Finds or creates the account, accepts the terms and sets the address. Returns the URL of the terms, or "". */
  register(): Promise<string>;
  /** Returns the order's URL. `replacedChain` is this authority's certificate that the order renews. */
  createOrder(domain: string, replacedChain?: string): Promise<string>;
  readOrder(url: string): Promise<OrderProgress>;
  /** Also succeeds if the validation has begun already. */
  requestValidation(challengeUrl: string): Promise<void>;
  requestCertificate(finalizeUrl: string, domain: string, key: string): Promise<void>;
  /** Rejects with `AcmeProblem` unless the certificate is for this domain and key. */
  download(certificateUrl: string, domain: string, key: string): Promise<{ chain: string; expiryTimeMs: number }>;
  /** Undefined if the authority has no renewal information (RFC 9773). */
  readRenewalWindow(chain: string): Promise<RenewalWindow | undefined>;
}

/** When the authority wants a certificate to be renewed. That of a revoked certificate is in the past. */
export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
  /** When to read it again, or 0. */
  readonly retryAfterMs: number;
}

/** What an order needs next, with the URL for that step. */
export type OrderProgress =
  | { readonly next: "validation" | "issuance" | "download"; readonly url: string }
  | { readonly next: "wait"; readonly retryAfterMs: number }
  | { readonly next: "nothing"; readonly reason: string };

export class AcmeProblem extends Error {
  constructor(
    /** The last part of ACME's URN, such as `rateLimited`. */
    readonly type: string,
    message: string,
    /** The authority is overloaded or faulty, which says nothing about the order. */
    readonly isTransient = false,
    /** How long the authority wants no further attempt. */
    readonly retryAfterMs = 0,
  ) {
    super(message);
  }
}
