import { HostMode } from "@steppe/structs";

import type { HostAction, HostStatus } from "../schemas/hosts.js";

interface Report {
  readonly status: HostStatus;
  readonly atMs: number;
  /** By launch ID: the number of consecutive reports that lack a container that was reported earlier. */
  readonly missing: Map<string, number>;
  /** By launch ID: the container before the current one, or "" once a switch back to it has been warned about. */
  readonly replaced: Map<string, string>;
  /** The launches in the last response, each with the time of its first order. */
  readonly orders: ReadonlyMap<string, number>;
  /** Whether the last response ordered the host to terminate, so that its agent may have exited. */
  readonly terminating: boolean;
}

/** A launch that has been missing from this many reports is forgotten: it has been handled, or was never ours. */
const MISSING_COUNT_MAX = 20;

/**
 * The last report of each host, in the leader's memory. Reports are too frequent for the Raft log, and each is replaced
 * within seconds.
 */
export class HostReports {
  readonly #reports = new Map<string, Report>();

  /**
   * Stores a report. Returns, once each, the launches whose container has switched back to an earlier one, which
   * suggests that two machines share the host's identity.
   */
  record(hostID: string, status: HostStatus, atMs: number): readonly string[] {
    const before = this.#reports.get(hostID);
    // Fast path: nearly every report has the same containers as the previous one.
    if (before !== undefined && before.missing.size === 0 && sameContainers(before.status, status)) {
      this.#reports.set(hostID, { ...before, status, atMs });
      return [];
    }
    const known = before ?? {
      missing: new Map<string, number>(),
      replaced: new Map<string, string>(),
      orders: NONE,
      terminating: false,
    };
    const { missing, replaced } = known;
    const containers = status.containerStatus ?? [];
    const now = new Map(containers.map(({ launchID, dockerContainerId }) => [launchID, dockerContainerId]));
    const flapping: string[] = [];
    for (const { launchID, dockerContainerId: previous } of before?.status.containerStatus ?? []) {
      if (launchID === "") continue;
      const current = now.get(launchID);
      if (current === undefined) {
        if (!missing.has(launchID)) missing.set(launchID, 0);
      } else if (current !== previous && replaced.get(launchID) !== "") {
        const switchedBack = replaced.get(launchID) === current;
        if (switchedBack) flapping.push(launchID);
        replaced.set(launchID, switchedBack ? "" : previous);
      }
    }
    for (const [launchID, count] of missing) {
      if (now.has(launchID) || count >= MISSING_COUNT_MAX) missing.delete(launchID);
      else missing.set(launchID, count + 1);
    }
    for (const launchID of replaced.keys()) if (!now.has(launchID)) replaced.delete(launchID);
    this.#reports.set(hostID, { ...known, status, atMs });
    return flapping;
  }

  last(hostID: string): HostStatus | undefined {
    return this.#reports.get(hostID)?.status;
  }

  /** The time of the last report, or 0 if this leader has received none. */
  lastAtMs(hostID: string): number {
    return this.#reports.get(hostID)?.atMs ?? 0;
  }

  /**
   * The number of consecutive reports that lack a launch. For one that this leader has never seen, counting starts now.
   */
  missing(hostID: string, launchID: string): number {
    const report = this.#reports.get(hostID);
    if (report === undefined) return 0;
    const known = report.missing.get(launchID);
    if (known !== undefined) return known;
    const reported = report.status.containerStatus?.some((container) => container.launchID === launchID) === true;
    if (reported) return 0;
    report.missing.set(launchID, 1);
    return 1;
  }

  /** Records the response to a host, for the launch timeout and for `mayHaveExited`. */
  recordResponse(hostID: string, { mode, launchContainer }: HostAction, nowMs: number): void {
    const report = this.#reports.get(hostID);
    const launches = launchContainer ?? [];
    const terminating = mode === HostMode.terminate;
    if (
      report === undefined ||
      (launches.length === 0 && report.orders.size === 0 && report.terminating === terminating)
    )
      return;
    const orders = new Map(launches.map(({ launchId: id }) => [id, report.orders.get(id) ?? nowMs]));
    this.#reports.set(hostID, { ...report, orders, terminating });
  }

  /**
   * Whether a terminating host's agent may have exited: it has received the order, or has not reported to this leader.
   */
  mayHaveExited(hostID: string): boolean {
    return this.#reports.get(hostID)?.terminating ?? true;
  }

  /** When the host was first ordered to start a launch that it has not reported yet. */
  orderedAtMs(hostID: string, launchID: string): number | undefined {
    return this.#reports.get(hostID)?.orders.get(launchID);
  }

  forget(hostID: string, launchIDs: readonly string[] = []): void {
    if (launchIDs.length === 0) this.#reports.delete(hostID);
    for (const launchID of launchIDs) this.#reports.get(hostID)?.missing.delete(launchID);
  }

  clear(): void {
    this.#reports.clear();
  }
}

const NONE: ReadonlyMap<string, number> = new Map();

function sameContainers({ containerStatus: before }: HostStatus, { containerStatus: after }: HostStatus): boolean {
  if (before?.length !== after?.length) return false;
  return (
    before?.every((container, index) => {
      const other = after?.[index];
      return container.launchID === other?.launchID && container.dockerContainerId === other.dockerContainerId;
    }) ?? true
  );
}
