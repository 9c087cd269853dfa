// Finds what the user meant by words that name no command.
import { closestName } from "@steppe/hcl/closest-name";

import { ADVICE, EQUIVALENTS, NOUNS, UNSUPPORTED, VERBS } from "./foreign-commands.js";
import { byName } from "./table.js";

/** The last words of the commands that stop, delete or replace something. */
export const DESTRUCTIVE: ReadonlySet<string> = new Set(
  [
    ["stop", "restart", "signal", "drain", "fail", "revert", "restore", "rotate", "deny", "adopt", "finish", "switch"],
    ["delete", "purge", "remove", "deregister", "detach", "revoke", "unset", "gc"],
    ["force-leave", "remove-peer", "pass-over", "down", "rollback", "logout"],
  ].flat(),
);

const NAMES = [...byName.keys()].map((name) => name.split(" "));
const VERB_ROWS: readonly (readonly string[])[] = Object.values(VERBS);
/** A word that means something is no typing error: `top` is not `stop`. */
const KNOWN_WORDS = new Set([
  ...NAMES.flat(),
  ...VERB_ROWS.flat(),
  ...Object.keys({ ...EQUIVALENTS, ...ADVICE }).flatMap((line) => line.split(" ")),
]);

/** The words that can follow these in a command's name. */
function nextWords(group: readonly string[]): string[] {
  const members = NAMES.filter((name) => group.every((word, at) => name[at] === word));
  return [...new Set(members.flatMap((name) => name[group.length] ?? []))];
}

/** The longest start of the words that is a group of commands, such as `acl policy`. */
export function groupOf(words: readonly string[]): string[] {
  const group = [...words];
  while (group.length > 0 && nextWords(group).length === 0) group.pop();
  return group;
}

/** The table's row for the longest start of the words. */
function rowFor(table: Readonly<Record<string, string>>, words: readonly string[]) {
  for (let count = words.length; count > 0; count--) {
    const key = words.slice(0, count).join(" ");
    if (Object.hasOwn(table, key)) return { key, count, text: table[key] ?? "" };
  }
  return undefined;
}

/** The error message if the words start with a command of Nomad's that Steppe lacks. */
export function unsupportedReason(words: readonly string[]): string | undefined {
  const row = rowFor(UNSUPPORTED, words);
  return row && `there is no \`${row.key}\`: ${row.text}`;
}

/** What to tell a user whose words name no command; undefined if nothing is close. */
export function hintFor(words: readonly string[]): string | undefined {
  const advice = rowFor(ADVICE, words);
  if (advice !== undefined) return advice.text;
  const line = suggestedLine(words);
  return line && `did you mean \`steppe ${line}\`?`;
}

function suggestedLine(words: readonly string[]): string | undefined {
  const equivalent = rowFor(EQUIVALENTS, words);
  // A row of one word is a guess, which a noun improves on: `get secrets` does not list jobs.
  if (equivalent !== undefined && equivalent.count > 1) return equivalent.text;
  return inOwnWords(words) ?? equivalent?.text ?? withoutTypingError(words);
}

/** Translates the noun and the verb, in either order: `get pods`, `container ls`, `acl policy read`. */
function inOwnWords(words: readonly string[]): string | undefined {
  const [first = "", second = ""] = words;
  const group = groupOf(words);
  if (group.length > 0) return commandOf(group, words[group.length] ?? "");
  const noun = nounOf(first);
  if (noun !== undefined) return commandOf(noun, second || "list");
  // kubectl also takes `pod/NAME`, and lists with `get` unless it is given a name.
  const [kind = "", name = words[2]] = second.split("/");
  const object = nounOf(kind);
  return object && commandOf(object, first === "get" && name === undefined ? "list" : first);
}

function nounOf(word: string): string[] | undefined {
  const forms = [word, word.replace(/s$/, "")];
  const translated = Object.entries(NOUNS).find(([, others]) => forms.some((form) => others.includes(form)));
  const noun = translated?.[0] ?? forms.find((form) => nextWords([form]).length > 0);
  return noun?.split(" ");
}

/** The group's command that is this verb, or means the same. */
function commandOf(group: readonly string[], verb: string): string | undefined {
  for (const candidate of [verb, ...(VERB_ROWS.find((row) => row.includes(verb)) ?? [])]) {
    const name = [...group, candidate].join(" ");
    const line = byName.get(name)?.name ?? (Object.hasOwn(EQUIVALENTS, name) ? EQUIVALENTS[name] : undefined);
    if (line !== undefined) return line;
  }
  return undefined;
}

/** Compares only the unknown word: the words before it would make any two verbs of a group look alike. */
function withoutTypingError(words: readonly string[]): string | undefined {
  const group = groupOf(words);
  const typed = words[group.length] ?? "";
  const all = nextWords(group);
  const harmless = all.filter((word) => !DESTRUCTIVE.has(word));
  const destructive = KNOWN_WORDS.has(typed) ? [] : all.filter((word) => DESTRUCTIVE.has(word) && word[0] === typed[0]);
  const completed = typed.length > 2 ? harmless.find((word) => word.startsWith(typed)) : undefined;
  const word = completed ?? closestName(typed, [...harmless, ...destructive]);
  return word && [...group, word].join(" ");
}
