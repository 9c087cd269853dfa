import type { LogNotice } from "@steppe/job-logs/frames";
import { pause, systemClock } from "@steppe/shared/clock";
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { type Failure, failureOf, isTransient } from "../../data/failure.js";
import type { LogChunk, ReadLog } from "../../data/log-lines.js";
import { useStore } from "../../data/store.js";
import { tabVisible } from "../../data/visibility.js";
import { plural } from "../../format.js";
import { useQuery } from "../../router.js";
import { Problem } from "../states.js";
import { LogNotices, withNotice } from "./log-notices.js";
import { LogPage } from "./log-page.js";

const RETRY_MS = 1500;
/** Scrolling down to within this distance counts as reaching the end, because the log grows meanwhile. */
const END_PX = 60;
/** These and the wheel act before their scroll event, because a new line in between would scroll back to the end. */
const UP_KEYS = ["PageUp", "ArrowUp", "Home"];

interface LogViewProps {
  /** The label for screen readers. */
  readonly label: string;
  /** Identifies the log. A new name reopens it. */
  readonly name: string;
  readonly read: ReadLog;
  /** Whether each line is prefixed with its source. */
  readonly showsSource: boolean;
  readonly children: ComponentChildren;
  /** Shown if the servers say that no log exists. */
  readonly withoutLog?: ComponentChildren;
}

/** A live log that stays scrolled to the end until the user scrolls up. */
export function LogView({ label, name, read, showsSource, children, withoutLog }: LogViewProps) {
  const [text, setText] = useQuery("q");
  const [wrap, setWrap] = useState(true);
  const [following, setFollowing] = useState(true);
  const box = useRef<HTMLDivElement>(null);
  const { page, failure, state, notices, isSearching } = useLog({ name, read, showsSource, box, following });
  const [found, setFound] = useState(0);
  useEffect(() => {
    const count = (): void => setFound(page.current?.find(text) ?? 0);
    const written = new MutationObserver(count);
    if (text !== "") written.observe(box.current as HTMLElement, { childList: true });
    count();
    return () => written.disconnect();
  }, [text, state]);
  const matches = isSearching ? "Searching …" : plural(found, "matching line");
  useAutoScroll(box, following, setFollowing);
  return (
    <>
      <div class="filters">
        {children}
        <input
          type="search"
          aria-label="Find in the log"
          placeholder="Find …"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <label class="check">
          <input type="checkbox" checked={following} onChange={(event) => setFollowing(event.currentTarget.checked)} />
          Stay at the end
        </label>
        <label class="check">
          <input type="checkbox" checked={wrap} onChange={(event) => setWrap(event.currentTarget.checked)} />
          Wrap lines
        </label>
        <span class="muted" role="status">
          {text !== "" ? matches : state === "empty" && notices.length > 0 ? "" : LABELS[state]}
        </span>
      </div>
      {failure !== undefined && <Problem failure={failure} title="The log is not available" />}
      <LogNotices notices={notices} />
      {notices.some(({ Kind }) => Kind === "none") && withoutLog}
      <div
        class={wrap ? "log wrap" : "log"}
        ref={box}
        tabIndex={0}
        role="log"
        aria-label={label}
        onKeyDown={({ key, currentTarget }) => {
          if (key === "End") setFollowing(true);
          else if (UP_KEYS.includes(key) && currentTarget.scrollTop > 0) setFollowing(false);
        }}
        onWheel={({ deltaY, currentTarget }) => {
          if (deltaY < 0 && currentTarget.scrollTop > 0) setFollowing(false);
        }}
      />
    </>
  );
}

type State = "opening" | "empty" | "written" | "ended" | "nothing" | "paused";

const LABELS: Readonly<Record<State, string>> = {
  opening: "",
  empty: "Nothing has been written yet",
  written: "",
  ended: "End of the log",
  nothing: "Nothing was written",
  paused: "Paused while the tab was hidden. Stay at the end to continue.",
};

/** Keeps the log scrolled to the end. Scrolling up stops that, and scrolling back to the end resumes it. */
function useAutoScroll(
  box: { readonly current: HTMLElement | null },
  following: boolean,
  setFollowing: (following: boolean) => void,
): void {
  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const toEnd = (): void => element.scrollTo(0, element.scrollHeight);
    if (following) toEnd();
    let top = element.scrollTop;
    const scrolled = (): void => {
      if (element.scrollTop === top) return;
      const isUp = element.scrollTop < top;
      top = element.scrollTop;
      const belowPx = element.scrollHeight - top - element.clientHeight;
      // A log that gets shorter, as for a search, also scrolls up, but stays at its end.
      if (isUp && belowPx > 1) setFollowing(false);
      else if (!isUp && belowPx <= END_PX) setFollowing(true);
    };
    // Scroll once per batch of lines: measuring after each line would force a layout each time.
    const written = new MutationObserver(() => following && toEnd());
    const resized = new ResizeObserver(() => following && toEnd());
    element.addEventListener("scroll", scrolled, { passive: true });
    written.observe(element, { childList: true, subtree: true, characterData: true });
    resized.observe(element);
    return () => {
      element.removeEventListener("scroll", scrolled);
      written.disconnect();
      resized.disconnect();
    };
  }, [following]);
}

interface LogOptions extends Pick<LogViewProps, "name" | "read" | "showsSource"> {
  readonly box: { readonly current: HTMLElement | null };
  readonly following: boolean;
}

function useLog({ name, read, showsSource, box, following }: LogOptions) {
  const page = useRef<LogPage | undefined>(undefined);
  const [failure, setFailure] = useState<Failure>();
  const [state, setState] = useState<State>("opening");
  const [notices, setNotices] = useState<readonly LogNotice[]>([]);
  const [isSearching, setSearching] = useState(false);
  const isVisible = useStore(tabVisible);
  const [live, setLive] = useState(true);
  useEffect(() => {
    // Reopening would clear the text that the user has scrolled back to, so wait until they follow the end again.
    if (!isVisible) setLive(false);
    else if (following) setLive(true);
  }, [isVisible, following]);
  useEffect(() => {
    if (!live) return setState((before) => (before === "written" ? "paused" : before));
    const abort = new AbortController();
    // The element is gone a moment before this effect is cleaned up.
    const isClosed = (): boolean => abort.signal.aborted || box.current === null;
    setState("opening");
    setFailure(undefined);
    const run = async (): Promise<void> => {
      while (!abort.signal.aborted) {
        let lines: LogPage | undefined;
        const begin = (): LogPage => (page.current = new LogPage(box.current as HTMLElement, showsSource));
        const quiet = setTimeout(() => isClosed() || ((lines ??= begin()), setState("empty")), 1000);
        const onChunk = (piece: LogChunk): void => {
          clearTimeout(quiet);
          if (isClosed() || piece.text === "") return;
          if (lines === undefined) setFailure(undefined);
          (lines ??= begin()).add(piece);
          setState("written");
        };
        setNotices([]);
        try {
          await read(onChunk, abort.signal, {
            onNotice: (notice) => setNotices((before) => withNotice(before, notice)),
            onSearching: setSearching,
          });
          return setState(lines === undefined ? "nothing" : "ended");
        } catch (error) {
          if (abort.signal.aborted) return;
          setFailure(failureOf(error));
          if (!isTransient(failureOf(error))) return;
          await pause(systemClock, RETRY_MS, abort.signal);
        } finally {
          clearTimeout(quiet);
        }
      }
    };
    void run();
    return () => abort.abort();
  }, [name, live]);
  return {
    page,
    failure,
    state,
    isSearching: isSearching && failure === undefined,
    notices: notices.filter(({ Kind }) => Kind !== "none" || state !== "written"),
  };
}
