import { type AcmeAccount, AcmeProblem, hasRootKey, httpsSecretOf, withHttpsSecret } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, SteppeError } from "@steppe/shared";
import type { HttpsWrite } from "@steppe/state";
import type { CertificateOrder, DomainCertificate } from "@steppe/structs";

import {
  type DomainRows,
  failureDelayMs,
  interruptionDelayMs,
  NO_FAILURE,
  NO_OPEN_ORDER,
  ownCertificate,
  withTime,
} from "./order-schedule.js";

export type CertificateContext = Pick<
  ServerContext,
  "state" | "clock" | "random" | "logger" | "propose" | "keyring" | "acme"
>;

export const POLL_MS = { min: 1000, max: 60_000 };
const POLL_SHARE_OF_AGE = 0.02;
/** An order that the authority has not decided in this time is given up. */
const UNDECIDED_MAX_MS = 3_600_000;
/** An order that cannot be read this often is given up, because the authority may have moved. */
const INTERRUPTIONS_MAX = 8;

/**
 * One step of a domain's order. The authority's own record says which step is next, so a new leader continues with the
 * same code. Each request that counts against a limit is recorded first, and counted once for an order.
 */
export class OrderAttempt implements DomainRows {
  readonly certificate: DomainCertificate | undefined;
  order: CertificateOrder;
  readonly #context: CertificateContext;
  readonly #account: AcmeAccount;
  readonly #signal: AbortSignal;

  constructor(context: CertificateContext, account: AcmeAccount, rows: DomainRows, signal: AbortSignal) {
    this.#context = context;
    this.#account = account;
    this.#signal = signal;
    this.certificate = rows.certificate;
    this.order = rows.order;
  }

  /** Returns how long to wait before the next step. Throws only the cluster's own errors. */
  async run(): Promise<number> {
    try {
      return this.order.URL === "" ? await this.#create() : await this.#advance();
    } catch (error) {
      if (error instanceof SteppeError || this.#signal.aborted) throw error;
      await this.#fail(error);
      return 0;
    }
  }

  get #nowMs(): number {
    return Math.floor(this.#context.clock.nowMs());
  }

  async #create(): Promise<number> {
    const { keyring, acme } = this.#context;
    const key = await acme.generateCertificateKey();
    await this.#save({
      Step: "creation",
      OrderTimesMs: withTime(this.order.OrderTimesMs, this.#nowMs),
      // If this leader fails now, the next one backs off as if the authority had not responded.
      NextAttemptMs: this.#nowMs + Math.ceil(interruptionDelayMs(this, this.#nowMs)),
    });
    const URL = await this.#account.createOrder(this.order.Domain, ownCertificate(this)?.Chain);
    const row = { ...this.order, URL, NextAttemptMs: 0, Interruptions: 0 };
    await this.#save(withHttpsSecret(keyring, { table: "certificateOrders", row }, key).row);
    return 0;
  }

  async #advance(): Promise<number> {
    const { state, keyring } = this.#context;
    const { Domain, URL, Step, ValidationTimesMs, IssuanceTimesMs } = this.order;
    if (!hasRootKey(state, this.order)) throw new AcmeProblem("", "the key of the order has been deleted");
    const key = httpsSecretOf(keyring, { table: "certificateOrders", row: this.order });
    const progress = await this.#account.readOrder(URL);
    switch (progress.next) {
      case "nothing":
        throw new AcmeProblem("", progress.reason);
      case "wait":
        return this.#pollDelayMs(progress.retryAfterMs);
      case "validation":
        // Let's Encrypt shows a challenge as pending while it validates, and refuses a second request.
        if (Step === "verdict") return this.#pollDelayMs(0);
        await this.#save({
          Step: "validation",
          ValidationTimesMs: withTime(ValidationTimesMs.slice(0, Step === "validation" ? -1 : undefined), this.#nowMs),
        });
        await this.#request("validation", this.#account.requestValidation(progress.url));
        await this.#save({ Step: "verdict" });
        return POLL_MS.min;
      case "issuance":
        await this.#save({
          Step: "issuance",
          IssuanceTimesMs: withTime(IssuanceTimesMs.slice(0, Step === "issuance" ? -1 : undefined), this.#nowMs),
        });
        await this.#request("issuance", this.#account.requestCertificate(progress.url, Domain, key));
        return POLL_MS.min;
      case "download":
        await this.#store(await this.#account.download(progress.url, Domain, key), key);
        return 0;
    }
  }

  /** The authority refuses a step that an earlier request has taken meanwhile. The order then has the real outcome. */
  async #request(step: "validation" | "issuance", request: Promise<void>): Promise<void> {
    try {
      await request;
    } catch (error) {
      const isOutOfTurn = error instanceof AcmeProblem && ["malformed", "orderNotReady"].includes(error.type);
      if (!isOutOfTurn || (await this.#account.readOrder(this.order.URL)).next === step) throw error;
    }
  }

  #pollDelayMs(retryAfterMs: number): number {
    const ageMs = this.#nowMs - (this.order.OrderTimesMs.at(-1) ?? 0);
    if (ageMs > UNDECIDED_MAX_MS) throw new AcmeProblem("", "the authority has not decided the order within an hour");
    return Math.min(POLL_MS.max, Math.max(POLL_MS.min, retryAfterMs, ageMs * POLL_SHARE_OF_AGE));
  }

  /** The former certificate is served until this entry is applied. */
  async #store({ chain, expiryTimeMs }: { chain: string; expiryTimeMs: number }, key: string): Promise<void> {
    const { state, keyring, logger } = this.#context;
    const { Domain, Directory, IssuanceTimesMs } = this.order;
    if (!(expiryTimeMs > this.#nowMs))
      throw new AcmeProblem("", "the authority has sent a certificate that has expired: check the servers' clocks");
    const row: DomainCertificate = {
      Domain,
      Directory,
      Chain: chain,
      IssueTimeMs: IssuanceTimesMs.at(-1) ?? this.#nowMs,
      ExpiryTimeMs: expiryTimeMs,
      KeyID: "",
      Data: "",
      CreateIndex: 0,
      ModifyIndex: state.get("certificates", Domain)?.ModifyIndex ?? 0,
    };
    const certificate = withHttpsSecret(keyring, { table: "certificates", row }, key);
    // The last validation has succeeded, and only failed ones are limited.
    const ValidationTimesMs = this.order.ValidationTimesMs.filter((ms) => ms < (this.order.OrderTimesMs.at(-1) ?? 0));
    await this.#save({ ...NO_OPEN_ORDER, ...NO_FAILURE, ValidationTimesMs }, certificate);
    logger.info("https: a domain has a new certificate", { domain: Domain, expires: new Date(expiryTimeMs).toJSON() });
  }

  async #fail(error: unknown): Promise<void> {
    const { Domain, Failures, Interruptions } = this.order;
    const problem = error instanceof AcmeProblem ? error : undefined;
    const isVerdict = problem !== undefined && !problem.isTransient;
    const nowMs = this.#nowMs;
    // After a rate limit the order is still good, and its certificate may already be issued.
    const endsOrder = isVerdict ? problem.type !== "rateLimited" : Interruptions >= INTERRUPTIONS_MAX;
    await this.#save({
      ...((endsOrder || this.order.URL === "") && NO_OPEN_ORDER),
      Failures: isVerdict ? Failures + 1 : Failures,
      Interruptions: isVerdict ? 0 : Interruptions + 1,
      NextAttemptMs: nowMs + Math.ceil((isVerdict ? failureDelayMs : interruptionDelayMs)(this, nowMs)),
      RetryAfterMs: problem?.retryAfterMs ? nowMs + problem.retryAfterMs : 0,
      Error: errorMessage(error),
    });
    this.#context.logger.warn("https: a certificate cannot be ordered", { domain: Domain, error: this.order.Error });
  }

  /** @throws `ingressChanged` if the row has changed since it was read */
  async #save(changes: Partial<CertificateOrder>, ...others: HttpsWrite[]): Promise<void> {
    this.#signal.throwIfAborted();
    const row = { ...this.order, ...changes };
    const { result } = await this.#context.propose("httpsWrite", {
      writes: [{ table: "certificateOrders", row }, ...others],
    });
    this.order = { ...row, ModifyIndex: result.index };
  }
}
