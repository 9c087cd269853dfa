// Waking up costs an idle process more than most of its timers' work does. So repeating timers end on multiples of one
// slot length of the monotonic clock, and all that end together share one of Node's timers.
import { runGuarded } from "./error-boundary.js";

/** Raft's tick and the check of the free disk space have this interval, so an agent wakes up this often anyway. */
export const SLOT_MS = 50;

interface Call {
  readonly fn: () => void;
  readonly background: boolean;
}

interface Slot {
  readonly calls: Set<Call>;
  readonly handle: ReturnType<typeof setTimeout>;
}

const slots = new Map<number, Slot>();

/** The latest multiple of `SLOT_MS` that is not after this time. */
export const slotStart = (timeMs: number): number => Math.floor(timeMs / SLOT_MS) * SLOT_MS;

/** Calls `fn` when `performance.now()` has reached `timeMs`, which is a multiple of `SLOT_MS`. */
export function atSlot(timeMs: number, fn: () => void, background = false): { clear(): void } {
  const { calls, handle } = slots.get(timeMs) ?? openSlot(timeMs);
  const call = { fn, background };
  calls.add(call);
  if (!background) handle.ref();
  const clear = (): void => {
    if (!calls.delete(call) || slots.get(timeMs)?.calls !== calls) return;
    if (calls.size === 0) {
      clearTimeout(handle);
      slots.delete(timeMs);
    } else if (!background && [...calls].every((other) => other.background)) handle.unref();
  };
  return { clear };
}

/** Repeats `fn` in the background. The first call is up to a slot late. It drops the calls that a stall misses. */
export function everyInSlots(intervalMs: number, fn: () => void): { clear(): void } {
  let dueMs = Math.ceil(performance.now() / SLOT_MS) * SLOT_MS + intervalMs;
  const repeat = (): void => {
    dueMs = Math.max(dueMs, slotStart(performance.now())) + intervalMs;
    timer = atSlot(dueMs, repeat, true);
    fn();
  };
  let timer = atSlot(dueMs, repeat, true);
  return { clear: () => timer.clear() };
}

function openSlot(timeMs: number): Slot {
  const calls = new Set<Call>();
  const run = (): void => {
    slots.delete(timeMs);
    for (const { fn } of calls) runGuarded(fn);
  };
  // Node counts whole milliseconds, so its timers can end up to one too early.
  const slot = { calls, handle: setTimeout(run, Math.max(0, Math.ceil(timeMs - performance.now())) + 1).unref() };
  slots.set(timeMs, slot);
  return slot;
}
