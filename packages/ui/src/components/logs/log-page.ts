import { NS_PER_MS } from "@steppe/shared/clock";

import type { LogChunk, LogSource } from "../../data/log-lines.js";
import { clockTime, shortTime } from "../../format.js";

/** The most lines on the page. Older ones are dropped. */
const LINES_MAX = 3000;
/** Longer lines are cut, because the browser could not lay them out in time. */
const LINE_LETTERS_MAX = 16 * 1024;

/** Appends log lines directly to the DOM, so that a new line does not render the whole component again. */
export class LogPage {
  readonly #element: HTMLElement;
  readonly #showsSource: boolean;
  /** Each source's last line, if it has no newline yet. */
  readonly #open = new Map<LogSource, { line: HTMLElement; text: Text }>();
  /** New lines are collected here and appended together, to cause only one layout. */
  readonly #fresh = document.createDocumentFragment();
  #count = 0;
  #wanted = "";
  /** False while past output arrives. Those lines get a timestamp only if they bring one. */
  #isLive = false;

  constructor(element: HTMLElement, showsSource: boolean) {
    this.#element = element;
    this.#showsSource = showsSource;
    element.textContent = "";
    setTimeout(() => (this.#isLive = true), 1000);
  }

  add(chunk: LogChunk): void {
    const { source, text } = chunk;
    // Skip lines that would be dropped at once.
    const parts = text.split("\n").slice(-LINES_MAX);
    parts.forEach((part, at) => {
      const last = at === parts.length - 1;
      if (part !== "" || !last) this.#write(chunk, part);
      if (!last) this.#open.delete(source);
    });
    this.#element.append(this.#fresh);
    if (this.#count > LINES_MAX) this.#drop(this.#count - LINES_MAX);
  }

  #drop(count: number): void {
    const oldest = document.createRange();
    oldest.setStart(this.#element, 0);
    oldest.setEnd(this.#element, count);
    oldest.deleteContents();
    this.#count -= count;
  }

  /** Hides the lines that do not contain the text. Returns the number of matches. */
  find(wanted: string): number {
    this.#wanted = wanted.toLowerCase();
    let found = 0;
    for (const line of this.#element.children) if (this.#show(line as HTMLElement)) found++;
    return found;
  }

  #write(chunk: LogChunk, part: string): void {
    const open = this.#open.get(chunk.source) ?? this.#begin(chunk);
    const room = LINE_LETTERS_MAX - open.text.length;
    if (room > 0) open.text.appendData(part.slice(0, room));
    if (this.#wanted !== "") this.#show(open.line);
  }

  #begin({ source, time, isEstimated = false }: LogChunk): { line: HTMLElement; text: Text } {
    const line = document.createElement("div");
    line.className = source.type;
    if (time !== undefined) line.append(timeSpan(time, isEstimated));
    else if (this.#isLive) line.append(span("time", `${clockTime(Date.now() * NS_PER_MS)} `));
    if (this.#showsSource) line.append(span("from", `${source.label} `));
    const text = document.createTextNode("");
    line.append(text);
    this.#fresh.append(line);
    this.#count++;
    const begun = { line, text };
    this.#open.set(source, begun);
    return begun;
  }

  #show(line: HTMLElement): boolean {
    const isFound = this.#wanted === "" || (line.textContent ?? "").toLowerCase().includes(this.#wanted);
    line.hidden = !isFound;
    return isFound;
  }
}

function timeSpan(time: string, isEstimated: boolean): HTMLElement {
  const element = span("time", `${shortTime(time)}${isEstimated ? "~" : ""} `);
  element.title = isEstimated ? `${time} or earlier: the exact time is not known` : time;
  return element;
}

function span(name: string, text: string): HTMLElement {
  const element = document.createElement("span");
  element.className = name;
  element.textContent = text;
  return element;
}
