import { type AcmeAccount, hasRootKey, ingressKeysOf } from "@steppe/access";
import { pause, SteppeError } from "@steppe/shared";
import { type Change, type HttpsWrite, jobsWithDomain, type ReadView } from "@steppe/state";
import { domainsOf, type Ingress, INGRESS_KEY, isIngressAllocation } from "@steppe/structs";

import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { isDomainWanted, orderObstacle } from "./domain-status.js";
import { type CertificateContext, OrderAttempt, POLL_MS } from "./order-attempt.js";
import { type DomainRows, domainRows, dueTimeMs, forgetTimeMs, renewalTimeMs } from "./order-schedule.js";
import { followRenewalWindow } from "./renewal-information.js";
import { namedDomains } from "./routes.js";

/** Stored times are times of day, so a long wait looks at the clock again this often. */
const WAIT_MAX_MS = 600_000;
const PROXY_WAIT_MS = 30_000;
/** With this pause and the polls, four orders at once stay below Let's Encrypt's limit on requests per second. */
const STEP_PAUSE_MS = 250;
const STEPS_PER_RUN = 10;

/**
 * Orders and renews the certificates of the domains that jobs name, and deletes those that have expired unused. A key
 * is a domain. Each domain with future work is always queued, so the loop needs no full pass.
 */
export class CertificateManager implements Reconciler {
  readonly name = "certificates";
  readonly pace: Pace = { concurrency: 4 };
  readonly #context: CertificateContext;
  /** The domains that wait for the proxies. */
  readonly #waiting = new Set<string>();
  /** When to read each certificate's renewal information again, in monotonic time. A new leader reads all at once. */
  readonly #nextReadsMs = new Map<string, number>();
  #account: { readonly ingress: Ingress; readonly client: AcmeAccount } | undefined;

  constructor(context: CertificateContext) {
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    for (const domain of knownDomains(this.#context.state)) queue.enqueue(domain);
  }

  stop(): void {
    this.#waiting.clear();
    this.#nextReadsMs.clear();
    this.#account = undefined;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) for (const domain of this.#affectedBy(change)) queue.enqueue(domain);
  }

  #affectedBy(change: Change): Iterable<string> {
    const isKeyDeleted = change.table === "rootKeys" && !change.after;
    if (change.table === "ingress" || isKeyDeleted) return knownDomains(this.#context.state);
    if (change.table === "jobs" && change.before?.JobModifyIndex !== change.after?.JobModifyIndex)
      return [change.before, change.after].flatMap((job) => (job ? domainsOf(job) : []));
    // A user has asked for a retry.
    if (change.table === "certificateOrders" && change.after?.NextAttemptMs === 0 && change.before?.NextAttemptMs)
      return [change.after.Domain];
    return change.table === "allocations" && change.after && isIngressAllocation(change.after) ? this.#waiting : [];
  }

  async reconcile([domain = ""]: readonly string[], run: LoopRun): Promise<void> {
    this.#waiting.delete(domain);
    try {
      const waitMs = await this.#takeSteps(domain, run.signal);
      if (waitMs !== undefined) run.enqueue(domain, Math.min(waitMs, WAIT_MAX_MS));
    } catch (error) {
      if (!(error instanceof SteppeError) || error.code !== "ingressChanged") throw error;
      // A user's retry or the keyring has written the row meanwhile.
      run.enqueue(domain, STEP_PAUSE_MS);
    }
  }

  /** One run usually finishes an order. Otherwise hundreds would be open at once, and all would end late. */
  async #takeSteps(domain: string, signal: AbortSignal): Promise<number | undefined> {
    const { state, clock } = this.#context;
    for (let step = 1; !signal.aborted; step++) {
      const waitMs = await (isDomainWanted(state, domain) ? this.#advance(domain, signal) : this.#collect(domain));
      if (waitMs === undefined || waitMs > POLL_MS.min || step === STEPS_PER_RUN) return waitMs;
      await pause(clock, Math.max(waitMs, STEP_PAUSE_MS), signal);
    }
    return undefined;
  }

  /** Returns how long to wait, or undefined if only `steppe setup ingress` can help. */
  async #advance(domain: string, signal: AbortSignal): Promise<number | undefined> {
    const { state, clock } = this.#context;
    const ingress = state.get("ingress", INGRESS_KEY);
    if (!ingress || !hasRootKey(state, ingress)) return undefined;
    const rows = domainRows(state, domain, ingress.Directory);
    const remainingMs = dueTimeMs(state, rows) - clock.nowMs();
    if (remainingMs > 0) return Math.min(remainingMs, await this.#followRenewalWindow(ingress, rows));
    this.#nextReadsMs.delete(domain);
    // A validation that no proxy responds to would count as a failure.
    if (rows.order.Step !== "issuance" && orderObstacle(state, clock.nowMs()) !== undefined) {
      this.#waiting.add(domain);
      return PROXY_WAIT_MS;
    }
    return await new OrderAttempt(this.#context, this.#accountOf(ingress), rows, signal).run();
  }

  /** Returns how long to wait. */
  async #followRenewalWindow(ingress: Ingress, rows: DomainRows): Promise<number> {
    const { clock } = this.#context;
    if (renewalTimeMs(rows) <= clock.nowMs()) return Infinity;
    const remainingMs = (this.#nextReadsMs.get(rows.order.Domain) ?? -Infinity) - clock.monotonicMs();
    if (remainingMs > 0) return remainingMs;
    const intervalMs = await followRenewalWindow(this.#context, this.#accountOf(ingress), rows);
    this.#nextReadsMs.set(rows.order.Domain, clock.monotonicMs() + intervalMs);
    return 0;
  }

  #accountOf(ingress: Ingress): AcmeAccount {
    const { acme, keyring } = this.#context;
    if (this.#account?.ingress !== ingress)
      this.#account = { ingress, client: acme.account(ingress, ingressKeysOf(keyring, ingress).AccountKey) };
    return this.#account.client;
  }

  /** A certificate stays until it expires, and the attempts while they count, in case the domain returns. */
  async #collect(domain: string): Promise<number | undefined> {
    const { state, clock, propose } = this.#context;
    this.#nextReadsMs.delete(domain);
    if (jobsWithDomain(state, domain).length > 0) return undefined;
    const certificate = state.get("certificates", domain);
    const orders = state.withPrefix("certificateOrders", `${domain}\0`);
    const endMs = orders.reduce((ms, order) => Math.max(ms, forgetTimeMs(order)), certificate?.ExpiryTimeMs ?? 0);
    const remainingMs = endMs - clock.nowMs();
    if (remainingMs > 0) return remainingMs;
    const writes: HttpsWrite[] = orders.map((row) => ({ table: "certificateOrders", row, remove: true }));
    if (certificate) writes.push({ table: "certificates", row: certificate, remove: true });
    if (writes.length > 0) await propose("httpsWrite", { writes });
    return undefined;
  }
}

const knownDomains = (view: ReadView): Set<string> =>
  new Set([
    ...namedDomains(view).keys(),
    ...[...view.scan("certificates"), ...view.scan("certificateOrders")].map(({ Domain }) => Domain),
  ]);
