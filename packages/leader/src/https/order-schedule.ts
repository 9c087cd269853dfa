// When the leader may send what to the certificate authority. The limits are those that Let's Encrypt documents. It
// refills them gradually, so the sliding windows here are stricter.
import { hasRootKey } from "@steppe/access";
import { orderKey, type ReadView } from "@steppe/state";
import type { CertificateOrder, DomainCertificate } from "@steppe/structs";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

interface Limit {
  readonly count: number;
  readonly windowMs: number;
}

/** Failed validations of a domain. The authority counts a failure a little later than the leader records it. */
const VALIDATIONS: Limit = { count: 5, windowMs: HOUR_MS + 5 * MINUTE_MS };
/** Certificates for the same domain. */
const DUPLICATES: Limit = { count: 5, windowMs: 7 * DAY_MS };
/** Orders of the account, of 300. The rest is room for concurrent ones. Renewals are exempt. */
const NEW_ORDERS: Limit = { count: 280, windowMs: 3 * HOUR_MS };
/** Orders for one domain, so that retries by one team do not use up those of the account. */
const DOMAIN_ORDERS: Limit = { count: 20, windowMs: NEW_ORDERS.windowMs };
/** The authority blocks a domain after 1,152 failures in a row, and forgives one a day. */
const FAILURES_BEFORE_DAILY = 100;

/** The authority can put a renewal off only until this share of the lifetime, which leaves time for retries. */
const RENEWAL_SHARE_MAX = 0.7;
/** An authority that wants every certificate renewed at once would otherwise use up a week's limit in a minute. */
const RENEWAL_AGE_MIN_MS = 6 * HOUR_MS;

/** The delay after the first, second and each further failure. The first hour leaves room for a user's retry. */
const FAILURE_DELAYS_MS = [MINUTE_MS, 5 * MINUTE_MS, 15 * MINUTE_MS, HOUR_MS, 2 * HOUR_MS, 4 * HOUR_MS, 8 * HOUR_MS];
export const SHORTEST_DELAY_MS = 5000;
const INTERRUPTION_DELAY_MS = { first: SHORTEST_DELAY_MS, max: 15 * MINUTE_MS };

/** What the state has about one domain, for the present authority. */
export interface DomainRows {
  /** Absent also if its key is lost. */
  readonly certificate: DomainCertificate | undefined;
  readonly order: CertificateOrder;
}

export function domainRows(view: ReadView, Domain: string, Directory: string): DomainRows {
  const order = view.get("certificateOrders", orderKey(Domain, Directory)) ?? {
    Domain,
    Directory,
    ...NO_OPEN_ORDER,
    OrderTimesMs: [],
    ValidationTimesMs: [],
    IssuanceTimesMs: [],
    ...NO_FAILURE,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  return { certificate: usableCertificate(view, Domain), order };
}

export function usableCertificate(view: ReadView, domain: string): DomainCertificate | undefined {
  const certificate = view.get("certificates", domain);
  return certificate && hasRootKey(view, certificate) ? certificate : undefined;
}

export const NO_OPEN_ORDER = { URL: "", Step: "", KeyID: "", Data: "" } as const;
export const NO_FAILURE = { Failures: 0, Interruptions: 0, NextAttemptMs: 0, RetryAfterMs: 0, Error: "" } as const;

/** The certificate, unless another authority has issued it. */
export const ownCertificate = ({ certificate, order }: DomainRows): DomainCertificate | undefined =>
  certificate?.Directory === order.Directory ? certificate : undefined;

function lifetimeMs(rows: DomainRows): number {
  const certificate = ownCertificate(rows);
  return certificate ? certificate.ExpiryTimeMs - certificate.IssueTimeMs : Infinity;
}

/** The time that was chosen from the authority's renewal information for the present certificate. */
export function advisedTimeMs(rows: DomainRows): number | undefined {
  const { Renewal } = rows.order;
  return Renewal?.IssueTimeMs === ownCertificate(rows)?.IssueTimeMs ? Renewal?.TimeMs : undefined;
}

/** When the authority wants it, or else at two thirds of the lifetime. 0 if a certificate is needed at once. */
export function renewalTimeMs(rows: DomainRows): number {
  const certificate = ownCertificate(rows);
  if (!certificate) return 0;
  const at = (share: number): number => Math.round(certificate.IssueTimeMs + lifetimeMs(rows) * share);
  const earliestMs = Math.min(certificate.IssueTimeMs + RENEWAL_AGE_MIN_MS, at(1 / 3));
  return Math.min(Math.max(advisedTimeMs(rows) ?? at(2 / 3), earliestMs), at(RENEWAL_SHARE_MAX));
}

/** From when a limit has room for one more, given the ascending times of the earlier ones. */
const roomFromMs = (timesMs: readonly number[], { count, windowMs }: Limit): number =>
  timesMs.length < count ? 0 : (timesMs.at(-count) ?? 0) + windowMs;

/** The times with one more, without those that no limit looks at. */
export const withTime = (timesMs: readonly number[], nowMs: number): number[] =>
  [...timesMs, Math.floor(nowMs)].slice(-DOMAIN_ORDERS.count);

/** The earliest time for the next request that the limits allow. */
export function allowedTimeMs(view: ReadView, rows: DomainRows): number {
  const { order } = rows;
  if (order.URL !== "") return order.RetryAfterMs;
  // Certificates of a private authority can last for hours or minutes, and must still be renewed.
  const shortened = (limit: Limit): Limit => ({ ...limit, windowMs: Math.min(limit.windowMs, 3 * lifetimeMs(rows)) });
  return Math.max(
    order.RetryAfterMs,
    roomFromMs(order.ValidationTimesMs, VALIDATIONS),
    roomFromMs(order.IssuanceTimesMs, shortened(DUPLICATES)),
    roomFromMs(order.OrderTimesMs, shortened(DOMAIN_ORDERS)),
    order.Failures < FAILURES_BEFORE_DAILY ? 0 : (order.ValidationTimesMs.at(-1) ?? 0) + DAY_MS,
    ownCertificate(rows) ? 0 : accountRoomFromMs(view, order.Directory),
  );
}

/** Cached, because a report on many domains asks once for each. */
const accountRooms = new WeakMap<ReadView, { readonly key: string; readonly fromMs: number }>();

function accountRoomFromMs(view: ReadView, directory: string): number {
  const key = `${view.tableIndex("certificateOrders")} ${directory}`;
  const known = accountRooms.get(view);
  if (known?.key === key) return known.fromMs;
  const timesMs = [...view.scan("certificateOrders")].flatMap((row) =>
    row.Directory === directory ? row.OrderTimesMs : [],
  );
  const fromMs = roomFromMs([...Float64Array.from(timesMs).sort()], NEW_ORDERS);
  accountRooms.set(view, { key, fromMs });
  return fromMs;
}

/** When the leader next contacts the authority about the domain. */
export function dueTimeMs(view: ReadView, rows: DomainRows): number {
  const neededMs = rows.order.URL === "" ? renewalTimeMs(rows) : 0;
  return Math.max(neededMs, rows.order.NextAttemptMs, allowedTimeMs(view, rows));
}

/** While a certificate is still valid, its last third has room for about ten attempts. */
function withinRenewal(rows: DomainRows, delayMs: number, nowMs: number): number {
  const isValid = (ownCertificate(rows)?.ExpiryTimeMs ?? 0) > nowMs;
  return isValid ? Math.min(delayMs, Math.max(INTERRUPTION_DELAY_MS.first, lifetimeMs(rows) / 30)) : delayMs;
}

export function failureDelayMs(rows: DomainRows, nowMs: number): number {
  // A new domain reloads the proxies while it is validated. One of 0.2.0 can then close the authority's connection.
  if (!rows.certificate && rows.order.Failures === 0) return SHORTEST_DELAY_MS;
  return withinRenewal(rows, FAILURE_DELAYS_MS[rows.order.Failures] ?? DAY_MS, nowMs);
}

export function interruptionDelayMs(rows: DomainRows, nowMs: number): number {
  const { first, max } = INTERRUPTION_DELAY_MS;
  return withinRenewal(rows, Math.min(max, first * 2 ** rows.order.Interruptions), nowMs);
}

/** From when an order's row limits nothing any more. */
export const forgetTimeMs = ({ OrderTimesMs, IssuanceTimesMs, RetryAfterMs }: CertificateOrder): number =>
  Math.max(RetryAfterMs, Math.max(OrderTimesMs.at(-1) ?? 0, IssuanceTimesMs.at(-1) ?? 0) + DUPLICATES.windowMs);
