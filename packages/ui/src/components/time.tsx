import { useEffect } from "preact/hooks";

import { Store, useStore } from "../data/store.js";
import { ago, dateTime } from "../format.js";

/** One timer for all relative times on the page. They render again on each tick. */
const clock = new Store(Date.now());
let shown = 0;
let timer: ReturnType<typeof setInterval> | undefined;

function useClock(): void {
  useEffect(() => {
    if (shown++ === 0) timer = setInterval(() => clock.set(Date.now()), 5000);
    return () => {
      if (--shown === 0) clearInterval(timer);
    };
  }, []);
  useStore(clock);
}

/** How long ago, with the exact time on hover. */
export function Ago({ time }: { time: number | string | null | undefined }) {
  useClock();
  // Use the current time, not the last tick's: a change since that tick would appear to be in the future.
  return <time title={dateTime(time)}>{ago(time)}</time>;
}
