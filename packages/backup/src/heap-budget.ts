import { getHeapStatistics } from "node:v8";

import type { ServerContext } from "@steppe/server-context";
import { EventLoopSlices } from "@steppe/shared";
import { stateHeapBytes } from "@steppe/state";

import { reserveFor } from "./disk-space.js";

const MIB = 1024 * 1024;
/** The heap of a server without any state: code, schemas and buffers. */
const RESERVED_BYTES = 40 * MIB;
/** V8 spends most of its time collecting garbage in a fuller heap, and then gives up. */
const USABLE_SHARE = 0.85;
/** V8 counts the young generation into its limit, but rows cannot stay there. */
const YOUNG_GENERATION_BYTES = 48 * MIB;
/** Far above any real state: allocations have 3.5 bytes of JSON for each byte of heap, escaped text up to 6. */
const JSON_PER_HEAP_MAX = 64;
/** The free disk that a restore needs for each byte of heap: for the archive, the staged rows and the state's JSON. */
const DISK_PER_HEAP = 5;
const ALLOCATION_COPY_BYTES = 380;
const SAMPLES_PER_TABLE = 500;

/** The heap of the state, from a sample of its rows, which keeps a report cheap. */
export const estimateStateBytes = ({ state, clock }: Pick<ServerContext, "state" | "clock">): Promise<number> =>
  new EventLoopSlices(clock).run(stateHeapBytes(state.snapshotView(), SAMPLES_PER_TABLE));

/** How much of this process's heap states may fill. During a restore there are two. */
export function heapBudgetBytes(): number {
  const heapBytes = oldSpaceBytes();
  return Math.max(0, Math.floor(Math.min(heapBytes - RESERVED_BYTES, heapBytes * USABLE_SHARE)));
}

/** The largest state that this server can replace by a snapshot of the same size: by its heap, or by its free disk. */
export function stateLimitBytes(freeDiskBytes = Infinity): number {
  const byDisk = (freeDiskBytes - reserveFor(freeDiskBytes / 2)) / DISK_PER_HEAP;
  return Math.floor(Math.min(heapBudgetBytes() / 2, byDisk));
}

/**
 * The heap that the last step of a restore needs beside the estimates of both states. That step copies the top level of
 * each staged allocation. The estimates have slack for half of a copy in each allocation of either state.
 */
export const swapBytes = (savedAllocations: number, liveAllocations: number): number =>
  (Math.max(0, savedAllocations - liveAllocations) * ALLOCATION_COPY_BYTES) / 2;

/** A state with more JSON than this cannot fit into the heap, so an archive's header is enough to refuse it. */
export const stateJsonBytesMax = (): number => heapBudgetBytes() * JSON_PER_HEAP_MAX;

function oldSpaceBytes(): number {
  // The young generation is larger in later versions of Node, so the flag is more exact. Its last use counts.
  const flags = `${process.env["NODE_OPTIONS"] ?? ""} ${process.execArgv.join(" ")}`;
  const mebibytes = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0);
  const limitBytes = getHeapStatistics().heap_size_limit;
  return mebibytes > 0 ? Math.min(mebibytes * MIB, limitBytes) : limitBytes - YOUNG_GENERATION_BYTES;
}
