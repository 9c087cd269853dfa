// Node's `util.parseEnv` is not used: it skips lines that it cannot read, and cuts a password at its first `#`.
import { errors } from "../../errors.js";

/** `.env`, `prod.env` and `.env.local`, but not `.env.json`. */
export const isEnvFile = (path: string): boolean => /\.env$|(^|\/)\.env\.(?!(hcl|json)$)[^/]+$/.test(path);

const BLANK = /[ \t]*(?:#.*)?(?:\n|$)/y;
const KEY = /[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=/y;
const QUOTED = /[ \t]*(?:"((?:[^"\\]|\\[^])*)"|'([^']*)')/y;
const BARE = /(?![ \t]*["'])[^\n]*/y;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", '"': '"', "\\": "\\", $: "$" };

/**
 * Parses lines of `KEY=VALUE`. A quoted value may have several lines, and in double quotes it may have escapes. A `#`
 * after a space starts a comment. `$NAME` is not expanded. @throws `file`, without the line, which may be a secret
 */
export function parseEnvFile(path: string, source: string): Record<string, string> {
  const text = source.replaceAll("\r\n", "\n");
  const items = new Map<string, string>();
  let at = 0;
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match !== null) at = pattern.lastIndex;
    return match;
  };
  while (at < text.length) {
    if (take(BLANK)) continue;
    const start = at;
    const key = take(KEY)?.[1];
    const quoted = take(QUOTED);
    const value = quoted === null ? withoutComment(take(BARE)?.[0]) : (quoted[2] ?? unescaped(quoted[1] ?? ""));
    if (key === undefined || value === undefined || !take(BLANK)) {
      const line = text.slice(0, start).split("\n").length;
      throw errors.file({ path, reason: `line ${line} must have the form KEY=VALUE, with its quotes closed` });
    }
    items.set(key, value);
  }
  return Object.fromEntries(items);
}

const withoutComment = (value: string | undefined): string | undefined => value?.split(/[ \t]#/)[0]?.trim();

const unescaped = (text: string): string => text.replace(/\\([^])/g, (whole, sign: string) => ESCAPES[sign] ?? whole);
