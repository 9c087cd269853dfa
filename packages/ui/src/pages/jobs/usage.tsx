import type { Job, JobSummary, UsageHistory } from "@steppe/structs";
import { sumUsageHistories } from "@steppe/structs/usage-sum";
import { useRef, useState } from "preact/hooks";

import { UsageCharts } from "../../components/usage-charts.js";
import { readUsage, readUsageHistory } from "../../data/allocation-requests.js";
import { type JobName, jobSpecs } from "../../data/job-requests.js";
import { useLiveList } from "../../data/live.js";
import { askNode } from "../../data/request.js";
import type { AllocationRow } from "../../data/rows.js";
import type { UsagePoint } from "../../data/usage.js";
import { plural } from "../../format.js";

/** Each allocation costs a request a minute. Replaced ones count too, so that the graph spans deployments. */
const ALLOCATIONS_MAX = 50;
/** Up to this many running allocations are also sampled every few seconds. */
const LIVE_MAX = 8;

const isRunning = ({ ClientStatus }: AllocationRow): boolean => ClientStatus === "running";
const total = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);

function readEach<T>(rows: readonly AllocationRow[], read: (id: string, signal: AbortSignal) => Promise<T>) {
  return rows.map(({ ID }) => askNode((signal) => read(ID, signal)));
}

/** The usage charts of all the job's allocations together. */
export function JobUsage({ name, job, summary }: { name: JobName; job: Job; summary: JobSummary | undefined }) {
  const rows = useLiveList<AllocationRow>(jobSpecs.newestAllocations(name, ALLOCATIONS_MAX)).value ?? [];
  // The charts keep the functions of their first rendering.
  const latest = useRef(rows);
  latest.current = rows;
  const [silent, setSilent] = useState(0);
  const history = async (): Promise<UsageHistory> => {
    const started = latest.current.filter(({ ClientStatus }) => !["pending", "lost"].includes(ClientStatus));
    const results = await Promise.allSettled(readEach(started, readUsageHistory));
    setSilent(started.filter((row, at) => isRunning(row) && results[at]?.status === "rejected").length);
    const histories = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    return sumUsageHistories(histories, Date.now());
  };
  const now = async (): Promise<UsagePoint> => {
    const all = (await Promise.all(readEach(latest.current.filter(isRunning), readUsage))).map(
      (one) => one.ResourceUsage,
    );
    return {
      time: Date.now() / 1000,
      cpuMHz: total(all.map(({ CpuStats }) => CpuStats.TotalTicks)),
      memoryBytes: total(all.map(({ MemoryStats }) => MemoryStats.RSS || MemoryStats.Usage)),
    };
  };
  const running = rows.filter(isRunning);
  if (running.length === 0) return null;
  const isLive = running.length <= LIVE_MAX;
  const reserved = running.flatMap(
    ({ TaskGroup }) => job.TaskGroups.find(({ Name }) => Name === TaskGroup)?.Tasks ?? [],
  );
  const allRunning = total(Object.values(summary?.Summary ?? {}).map(({ Running }) => Running));
  const missing = silent + (rows.length < ALLOCATIONS_MAX ? 0 : Math.max(0, allRunning - running.length));
  return (
    <UsageCharts
      source={{ name: `${name.id}@${name.namespace} ${isLive}`, history, ...(isLive && { now }) }}
      cpuMaxMHz={total(reserved.map(({ Resources }) => Resources?.CPU ?? 0))}
      memoryMaxBytes={total(reserved.map(({ Resources }) => Resources?.MemoryMB ?? 0)) * 1024 * 1024}
      note={
        missing > 0 && (
          <p class="inside muted">
            The sums lack {plural(missing, "running allocation")}: they cover the newest {ALLOCATIONS_MAX}, on nodes
            that answer.
          </p>
        )
      }
    />
  );
}
