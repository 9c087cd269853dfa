// Turns positions in the bundle of the sources into positions in the source files.
import { readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { basename, dirname, resolve } from "node:path";

/** @type {Map<string, SourceMap>} */
const maps = new Map();

/**
 * @param {string} text output with stack traces, in which Jest has made the paths relative
 * @param {string} bundle the path of the bundle, which has its map beside it
 */
export function mapStackFrames(text, bundle) {
  const ending = `${basename(dirname(bundle))}/${basename(bundle)}`;
  return text.replaceAll(/(?<=[\s(])([^\s():]+):(\d+):(\d+)/g, (frame, path, line, column) => {
    if (!path.endsWith(ending)) return frame;
    const map = maps.get(bundle) ?? new SourceMap(JSON.parse(readFileSync(`${bundle}.map`, "utf8")));
    maps.set(bundle, map);
    const entry = map.findEntry(line - 1, column - 1);
    if (!("originalSource" in entry)) return frame;
    return `${resolve(dirname(bundle), entry.originalSource)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}
