// Settings of conntrack without which it breaks translated TCP connections. They apply to the whole machine. The
// allocations work without them, so a read-only /proc/sys must not stop anything.
import { readFileSync, writeFileSync } from "node:fs";

import { addressesOf, type RecordedNetwork } from "./attachment.js";
import { neededRules } from "./firewall-rules.js";

type Network = Pick<RecordedNetwork, "attachment" | "result">;

const HALF_CLOSED_TIMEOUT = "tcp_timeout_close_wait";
const HALF_CLOSED_SECONDS = { kernelDefault: 60, extended: 3600 };
/** The share of the conntrack table from which half-closed connections get the kernel's default again. */
const CROWDED_SHARE = 0.25;

export function adjustTcpTracking(networks: readonly Network[]): void {
  if (networks.some(isTranslatedByPlugins)) translateSegmentsOutsideWindow();
  if (networks.some(({ result }) => addressesOf(result ?? {}).length > 0)) adjustHalfClosedTimeout();
}

function isTranslatedByPlugins({ attachment, result }: Network): boolean {
  if (!attachment || !result) return false;
  const { portmap, masquerade } = neededRules(attachment, result);
  return portmap.length + masquerade.length > 0;
}

/**
 * By default conntrack does not translate a TCP segment outside its window. The node or the caller then gets a segment
 * of a connection that it does not know, and resets the real one. Both ends still check the window themselves.
 */
function translateSegmentsOutsideWindow(): void {
  writeSetting("tcp_be_liberal", 1);
}

/**
 * A caller may close its sending side and then wait for the response. By default conntrack forgets such a connection
 * after a silent minute, and the response is lost. But every caller that gives up on a hung service leaves such an
 * entry too, and a full table drops all new connections. So the longer time applies only while the table has room.
 */
function adjustHalfClosedTimeout(): void {
  const { kernelDefault, extended } = HALF_CLOSED_SECONDS;
  const current = readSetting(HALF_CLOSED_TIMEOUT);
  // Any other value is the operator's.
  if (current !== kernelDefault && current !== extended) return;
  const capacity = readSetting("max");
  const isCrowded = capacity > 0 && readSetting("count") >= capacity * CROWDED_SHARE;
  const wanted = isCrowded ? kernelDefault : extended;
  if (wanted !== current) writeSetting(HALF_CLOSED_TIMEOUT, wanted);
}

const fileOf = (setting: string): string => `/proc/sys/net/netfilter/nf_conntrack_${setting}`;

/** NaN until a rule has loaded conntrack. These files are in memory, so reading them does not block. */
function readSetting(setting: string): number {
  try {
    return Number(readFileSync(fileOf(setting), "latin1"));
  } catch {
    return NaN;
  }
}

function writeSetting(setting: string, value: number): void {
  try {
    writeFileSync(fileOf(setting), String(value));
  } catch {
    // The next check of the firewall tries again.
  }
}
