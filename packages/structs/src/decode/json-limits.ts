import { defineErrors } from "@steppe/shared";

/** The maximum nesting depth of a request. */
export const JSON_DEPTH_MAX = 256;
/** The maximum number of values in a request. */
export const JSON_VALUES_MAX = 1_000_000;

/** An error message shows at most this many path segments. */
const PATH_SEGMENTS_MAX = 12;

const limitErrors = defineErrors({
  jsonTooDeep: { message: "{place} is nested too deeply: a request may be nested {max} levels deep", status: 400 },
  jsonTooMany: {
    message: "the request has too many values, counted up to {place}: the limit is {max}",
    status: 400,
  },
});

/**
 * Parses untrusted JSON. Every server may store and apply what is accepted here, so depth and size are checked before
 * any value is built.
 * @throws 400 that names the path, or SyntaxError
 */
export function parseUntrustedJson(text: string): unknown {
  checkLimits(text);
  return JSON.parse(text);
}

function checkLimits(text: string): void {
  let [depth, values] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const char = text.charCodeAt(at);
    if (char === QUOTE) at = endOfString(text, at);
    else if (char === COMMA) values++;
    else if (char === OPEN_LIST || char === OPEN_OBJECT) {
      values++;
      if (++depth > JSON_DEPTH_MAX) throw limitErrors.jsonTooDeep({ place: pathAt(text, at), max: JSON_DEPTH_MAX });
    } else if (char === CLOSE_LIST || char === CLOSE_OBJECT) depth--;
    if (values > JSON_VALUES_MAX) throw limitErrors.jsonTooMany({ place: pathAt(text, at), max: JSON_VALUES_MAX });
  }
}

const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Returns the offset of the closing quote, or the text's length if there is none. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

/** Returns the path, such as `Job.TaskGroups[0].Meta`, of an offset in the text. */
function pathAt(text: string, end: number): string {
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

/** Formats keys and indexes as `Job.TaskGroups[0].Meta`. */
export function formatPlace(steps: readonly (string | number)[]): string {
  const shown = steps.slice(0, PATH_SEGMENTS_MAX).map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`));
  return `${shown.join("").replace(/^\./, "")}${steps.length > shown.length ? "..." : ""}` || "the body";
}
