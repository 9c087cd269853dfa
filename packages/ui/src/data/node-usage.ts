import { NS_PER_SECOND, pause, systemClock } from "@steppe/shared/clock";
import { Semaphore } from "@steppe/shared/mutex";
import { useEffect, useState } from "preact/hooks";

import { request } from "./request.js";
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
const TIMEOUT_MS = 3000;
/** A browser has six connections to the agent, and nodes that hang must not take them all. */
const requests = new Semaphore(2);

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
          const read = () => readNodeUsage(id, AbortSignal.timeout(TIMEOUT_MS));
          const found = await requests.run(read, abort.signal).catch(() => undefined);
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
