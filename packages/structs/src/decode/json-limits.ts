import { defineErrors } from "@steppe/shared";

/** How deep lists and objects may be nested in a request. */
export const JSON_DEPTH_MAX = 256;
/** How many values it may have. */
export const JSON_VALUES_MAX = 1_000_000;

/** As much of a place as people read. */
const PLACE_STEPS_MAX = 12;

const limitErrors = defineErrors({
  jsonTooDeep: { message: "{place} is nested too deeply: a request may be nested {max} levels deep", status: 400 },
  jsonTooMany: {
    message: "the request has too many values, the last that counts in {place}: it may have {max}",
    status: 400,
  },
});

/**
 * Parses a text that comes from outside. What is let in here may be stored and applied by every server, so that it is bounded, before
 * anything is made of it.
 * @throws 400 that names the place, and SyntaxError
 */
export function parseOutsideJson(text: string): unknown {
  checkExtent(text);
  return JSON.parse(text);
}

function checkExtent(text: string): void {
  let [depth, values] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const char = text.charCodeAt(at);
    if (char === QUOTE) at = endOfString(text, at);
    else if (char === COMMA) values++;
    else if (char === OPEN_LIST || char === OPEN_OBJECT) {
      values++;
      if (++depth > JSON_DEPTH_MAX) throw limitErrors.jsonTooDeep({ place: placeOf(text, at), max: JSON_DEPTH_MAX });
    } else if (char === CLOSE_LIST || char === CLOSE_OBJECT) depth--;
    if (values > JSON_VALUES_MAX) throw limitErrors.jsonTooMany({ place: placeOf(text, at), max: JSON_VALUES_MAX });
  }
}

const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Where the closing quote is; the text's end where there is none. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

/** `Job.TaskGroups[0].Meta`, for a character of the text. */
function placeOf(text: string, end: number): string {
  const steps: (string | number)[] = [];
  let word = "";
  for (let at = 0; at < end; at++) {
    const char = text.charCodeAt(at);
    const last = steps[steps.length - 1];
    if (char === QUOTE) {
      const start = at + 1;
      at = endOfString(text, at);
      word = text.slice(start, at);
    } else if (char === COLON) steps[steps.length - 1] = word;
    else if (char === COMMA && typeof last === "number") steps[steps.length - 1] = last + 1;
    else if (char === OPEN_LIST) steps.push(0);
    else if (char === OPEN_OBJECT) steps.push("");
    else if (char === CLOSE_LIST || char === CLOSE_OBJECT) steps.pop();
  }
  return formatPlace(steps);
}

/** Writes keys and positions as `Job.TaskGroups[0].Meta`. */
export function formatPlace(steps: readonly (string | number)[]): string {
  const shown = steps.slice(0, PLACE_STEPS_MAX).map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`));
  return `${shown.join("").replace(/^\./, "")}${steps.length > shown.length ? "..." : ""}` || "the body";
}
