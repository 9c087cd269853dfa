import type { AcmeAccount } from "@steppe/access";
import { errorMessage } from "@steppe/shared";

import type { CertificateContext } from "./order-attempt.js";
import { advisedTimeMs, type DomainRows, ownCertificate } from "./order-schedule.js";

const HOUR_MS = 3_600_000;
const INTERVAL_MS = { min: 60_000, afterFailure: HOUR_MS, usual: 6 * HOUR_MS, max: 12 * HOUR_MS };

/**
 * Reads when the authority wants a certificate to be renewed (RFC 9773), which is how it announces a revocation. Stores
 * a random time within that window, unless the stored one still is. Returns when to read it again.
 */
export async function followRenewalWindow(
  { random, logger, propose }: CertificateContext,
  account: AcmeAccount,
  rows: DomainRows,
): Promise<number> {
  const certificate = ownCertificate(rows);
  if (!certificate) return INTERVAL_MS.usual;
  const { Domain, Chain, IssueTimeMs } = certificate;
  let window;
  try {
    window = await account.readRenewalWindow(Chain);
  } catch (error) {
    logger.warn("https: the renewal information cannot be read", { domain: Domain, error: errorMessage(error) });
    return INTERVAL_MS.afterFailure;
  }
  if (!window) return INTERVAL_MS.usual;
  const { startMs, endMs, retryAfterMs } = window;
  const storedMs = advisedTimeMs(rows);
  if (storedMs === undefined || storedMs < startMs || storedMs > endMs) {
    const Renewal = { IssueTimeMs, TimeMs: Math.round(startMs + random.next() * (endMs - startMs)) };
    await propose("httpsWrite", { writes: [{ table: "certificateOrders", row: { ...rows.order, Renewal } }] });
  }
  return Math.min(INTERVAL_MS.max, Math.max(INTERVAL_MS.min, retryAfterMs || INTERVAL_MS.usual));
}
