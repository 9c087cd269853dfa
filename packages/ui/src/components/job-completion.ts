import { JOB_FILE_MANUAL } from "@steppe/hcl/job-manual";

import { tokens } from "./code-tokens.js";
import type { Completion, Word } from "./completion.js";

/** The nested blocks and arguments that each block accepts. The key "" is the top level of the file. */
const WORDS: ReadonlyMap<string, readonly Word[]> = wordsByBlock();

function wordsByBlock(): Map<string, Word[]> {
  const plain = (text: string): string => text.replace(/\[([^\]]+)\]\([^)]*\)/g, "$1").replaceAll("`", "");
  const words = new Map<string, Word[]>();
  const add = (block: string, word: Word): void => {
    const known = words.get(block) ?? [];
    if (!known.some(({ name }) => name === word.name)) words.set(block, [...known, word]);
  };
  for (const [name, { parentBlocks, about, fields }] of Object.entries(JOB_FILE_MANUAL)) {
    const parents = [...parentBlocks.matchAll(/`([a-z_]+)`/g)].map(([, parent = ""]) => parent);
    for (const parent of parents.length === 0 ? [""] : parents) add(parent, { name, about: plain(about) });
    for (const [field, [, does]] of Object.entries(fields)) add(name, { name: field, about: plain(does) });
  }
  for (const found of words.values()) found.sort((a, b) => (a.name < b.name ? -1 : 1));
  return words;
}

/** The completions at the caret; undefined if no name can be typed there. */
export function completeAt(text: string, caret: number): Completion | undefined {
  const line = text.slice(text.lastIndexOf("\n", caret - 1) + 1, caret);
  const [, prefix = ""] = /^\s*([a-z_]*)$/.exec(line) ?? [];
  const block = /^\s*[a-z_]*$/.test(line) ? blockAt(text, caret - prefix.length) : undefined;
  const words = block === undefined ? [] : (WORDS.get(block) ?? []);
  const matches = words.filter(({ name }) => name.startsWith(prefix) && name !== prefix);
  return matches.length === 0 ? undefined : { start: caret - prefix.length, words: matches };
}

/** The name of the innermost block at an offset: "" at the top level, undefined inside a string or a comment. */
function blockAt(text: string, offset: number): string | undefined {
  const open: string[] = [];
  let lastName = "";
  let at = 0;
  for (const [kind, token] of tokens(text)) {
    if (at + token.length > offset && kind !== "")
      return kind === "string" || kind === "comment" ? undefined : (open.at(-1) ?? "");
    if (kind === "block" || kind === "key") lastName = token;
    if (kind === "")
      for (const letter of token.slice(0, Math.max(0, offset - at))) {
        if (letter === "{") open.push(lastName);
        if (letter === "}") open.pop();
      }
    at += token.length;
    if (at > offset) break;
  }
  return open.at(-1) ?? "";
}
