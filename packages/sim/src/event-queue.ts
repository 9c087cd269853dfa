/** A future event. Cancelling it clears `fn`. */
export interface ScheduledEvent {
  readonly atMs: number;
  /** Events with the same time run in the order in which they were scheduled. */
  readonly order: number;
  fn: (() => void) | undefined;
}

/** A binary min-heap of events by time. */
export class EventQueue {
  readonly #heap: ScheduledEvent[] = [];
  #order = 0;

  push(atMs: number, fn: () => void): ScheduledEvent {
    const event: ScheduledEvent = { atMs, order: this.#order++, fn };
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (before(heap[parent]!, event)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
    return event;
  }

  /** Removes and returns the next event; undefined if the queue is empty. */
  pop(): ScheduledEvent | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || last === first) return first;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++;
      if (before(last, heap[child]!)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

function before(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
