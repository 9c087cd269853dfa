import { NS_PER_SECOND, pause, systemClock } from "@steppe/shared/clock";
import { useEffect, useState } from "preact/hooks";

import { askNode, request } from "./request.js";
import type { UsagePoint } from "./usage.js";

interface HostStatistics {
  readonly CPUTicksConsumed: number;
  readonly Memory: { readonly Used: number };
  readonly Timestamp: number;
}

/** What all processes of a node's machine use now. */
export async function readNodeUsage(id: string, signal?: AbortSignal): Promise<UsagePoint> {
  const options = { query: { node_id: id }, signal };
  const { CPUTicksConsumed, Memory, Timestamp } = await request<HostStatistics>("/v1/client/stats", options);
  return { time: Timestamp / NS_PER_SECOND, cpuMHz: CPUTicksConsumed, memoryBytes: Memory.Used };
}

const POLL_MS = 10_000;

/** Polls a node's usage for a row of a table, which renders only the rows in view. Undefined if it is unknown. */
export function useNodeUsage(id: string | undefined): UsagePoint | undefined {
  const [usage, setUsage] = useState<UsagePoint>();
  useEffect(() => {
    setUsage(undefined);
    if (id === undefined) return undefined;
    const abort = new AbortController();
    const poll = async (): Promise<void> => {
      while (!abort.signal.aborted) {
        if (!document.hidden) {
          const found = await askNode((signal) => readNodeUsage(id, signal), abort.signal).catch(() => undefined);
          if (!abort.signal.aborted) setUsage(found);
        }
        await pause(systemClock, POLL_MS, abort.signal);
      }
    };
    void poll();
    return () => abort.abort();
  }, [id]);
  return usage;
}
