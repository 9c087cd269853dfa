/**
 * zlib shares libuv's four threads, and their one FIFO queue, with the sync of the Raft log. With this many
 * compressions in progress the threads stay busy, and a sync waits for at most two or three short work items.
 */
const CONCURRENT_MAX = 6;

interface Waiter {
  readonly start: () => void;
  next?: Waiter;
}

let running = 0;
// A linked list, because the segments of a long list arrive by the thousand.
let first: Waiter | undefined;
let last: Waiter | undefined;

/** Runs a compression on the thread pool once a slot is free. The limit is per process, as the thread pool is. */
export async function limitCompression<T>(compress: () => Promise<T>): Promise<T> {
  if (running < CONCURRENT_MAX) running++;
  else await new Promise<void>((start) => enqueue({ start }));
  try {
    return await compress();
  } finally {
    // The slot passes directly to the next waiter.
    const waiter = first;
    first = waiter?.next;
    if (first === undefined) last = undefined;
    if (waiter === undefined) running--;
    else waiter.start();
  }
}

function enqueue(waiter: Waiter): void {
  if (last === undefined) first = waiter;
  else last.next = waiter;
  last = waiter;
}
