// Finds the credentials in what a registered task gets: its variables, its command and its copied files. This is a
// heuristic. Its verdict refuses a rollback in an emergency, so it leaves out what is more often code or a setting.
import { posix } from "node:path";
import { unescape } from "node:querystring";

import type { Task } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import { mayHoldPassword, revealed, type Variable } from "../translation/values.js";

/** A value whose name or position suggests a credential. */
export interface Candidate {
  /** Equal for the same setting in two releases. */
  readonly id: string;
  /** Names the setting in a message. It never has a part of the value. */
  readonly label: string;
  readonly value: string;
  /** A name such as `APP_KEY` with a plain value is `possible`. A switch, a path or a reference is `unlikely`. */
  readonly likelihood: "likely" | "possible" | "unlikely";
  readonly isInFile?: boolean;
}

/** A setting within a text. */
type Match = Pick<Candidate, "value" | "likelihood"> & { readonly name: string };

// These are matched against a name in snake case.
const CREDENTIAL_END = new RegExp(
  "(password|passwd|passphrase|pwd|secret|token|masterauth|(^|_|pg|db|require|root|user|admin|smtp|store|key)pass|" +
    "(api|access|secret|private|master|license|encryption|signing|auth)_?key)(_?\\d+|_b(ase)?64)?$",
);
const OTHER_MEANING = /(^|_)(min|max|per|no|skip)_|^(proxy|fastcgi|uwsgi|scgi|grpc|memcached)_pass$/;
const CREDENTIAL_WORD = /(^|_)(pass(word|wd)?|pwd|secret|token|key|auth|credential)s?(_|$)/;
const NOT_SECRET = /(^|_)(cache|public|version|revision|commit|prefix|name|image)(_|$)/;

const RANDOM = /(?=[a-z+/]{0,40}\d[a-z+/]{0,40}\d)[a-z\d+/]{16}|[\da-f]{8}(-[\da-f]{4}){3}/i;
const SWITCH = /^(true|false|yes|no|on|off|null|none|nil|required|optional|string|~|\d{0,3}|\d+\.\d+)$/i;
/** Base64 can begin with a slash too, but it has capitals. */
const LOCATION = /^(\.{0,2}\/[a-z\d_./-]*$|\w+:\/\/)/;
const REFERENCE = /^(\$\w+$|<.*>$|![A-Za-z]+$)|\$[{(]|\{\{|#\{|<%|%\(|^\{\w*\}$/;

const NAME = String.raw`(?<![\w.-])(?<name>(?=[\w.-]{0,60}?(?:pass|pwd|secret|token|key|auth))[\w.-]{1,80})`;
const QUOTED = String.raw`(?<quote>["'])(?!\w+://)(?<value>(?:(?!\k<quote>)\S){1,4096})\k<quote>`;
const BARE = String.raw`(?!\w+://|--|[{[=>|])(?<value>[^\s"';,&]{1,4096})`;
const ASSIGNS = String.raw`["']?\]?[ \t]{0,40}(?:=>|:=|[:=])[ \t]{0,40}`;
const pattern = (source: string): RegExp => new RegExp(source, "gim");

/** A pattern without the group `name` finds a credential by its position alone. */
const IN_CODE = [
  String.raw`://[^\s/:@"']{0,200}:(?<escaped>[^\s/"']{1,500})@`,
  String.raw`://(?<value>\w{20,200})@`,
  String.raw`:(?<value>[^\s:"']{1,200})@(?:tcp|unix)\(`,
  String.raw`\bBearer (?<value>[\w.~+/=-]{16,4096})`,
  String.raw`\bdefine\( ?["']${NAME}["'], ?${QUOTED}`,
  NAME + ASSIGNS + QUOTED,
].map(pattern);

/** In code, a value without quotes is an expression. */
const IN_SETTINGS = [
  ...IN_CODE,
  ...[
    String.raw`\b(?:mysql|mariadb)[^\n|;&]{0,200}? -p["']?${BARE}`,
    String.raw`\b(?:redis|valkey)-cli[^\n|;&]{0,200}? -a ["']?${BARE}`,
    String.raw`(?=--)${NAME}[ =]{1,40}["']?(?!--|\w+://)(?<value>[^\s"']{1,4096})`,
    String.raw`<${NAME}>(?<value>[^\s<]{1,4096})</`,
    NAME + ASSIGNS + BARE,
    String.raw`^[ \t]{0,40}${NAME}[ \t]{1,40}["']?${BARE}["']?;?[ \t\r]{0,40}$`,
  ].map(pattern),
];

const CODE_FILE = /\.([cm]?[jt]sx?|py|rb|php|go|rs|java|kt|scala|cs|exs?|lua|pl|c|cpp|h|vue|svelte|sql)$/;
const CODE_SCRIPT = /^#!.*\b(python|node|ruby|perl|php)/;
/** Pages, translations, tests and examples mention passwords, but a service does not log in with them. */
const IGNORED_FILE =
  /\.(md|rst|html?|s?css|svg|map|po|lock|example|sample)$|[._](test|spec)\.\w+$|\/(tests?|spec|fixtures|locales?|lang|i18n|translations|node_modules)\//;
const COMMENT_LINE = /^[ \t]*(#|;|\/\/).*/gm;

export function candidatesOf(task: Task, variables: readonly Variable[]): Candidate[] {
  const files = registeredFiles(task, variables);
  const fromVariables = Object.entries(task.Env ?? {}).flatMap(([name, hidden]) =>
    inVariable(name, revealed(hidden, task, variables), files),
  );
  const fromCommand = matchesIn(commandOf(task, variables), IN_SETTINGS).map((match) => ({
    ...match,
    id: `command ${match.name}`,
    label: match.name || "its command",
  }));
  const fromFiles = [...files].flatMap(([path, content]) => inFile(path, content.toString()));
  return [...fromVariables, ...fromCommand, ...fromFiles.map((each) => ({ ...each, isInFile: true }))];
}

export function commandOf(task: Task, variables: readonly Variable[]): string {
  const words = ["entrypoint", "args"].flatMap((field) => (task.Config?.[field] ?? []) as string[]);
  return revealed(words.join(" "), task, variables);
}

/** `DB_PASSWORD_FILE` stands for its file's content, and is the same setting as `DB_PASSWORD`. */
function inVariable(label: string, text: string, files: ReadonlyMap<string, Buffer>): Candidate[] {
  const id = label.replace(/_+FILE$/, "");
  const value = id === label ? text : files.get(text)?.toString().trim();
  if (!value) return [];
  const inner = matchesIn(value, IN_SETTINGS).map((match) => ({ ...match, id: `${id} ${match.name}`, label }));
  return mayHoldPassword(id) ? [{ id, label, value, likelihood: likelihoodOf(id, value) }, ...inner] : inner;
}

function inFile(path: string, text: string): Candidate[] {
  const isSecret = path.startsWith("/run/secrets/");
  if (!isSecret && (IGNORED_FILE.test(path) || text.includes("\0"))) return [];
  const isCode = CODE_FILE.test(path) || CODE_SCRIPT.test(text);
  const name = posix.basename(path).replace(/\.txt$/, "");
  const holdsOnlyCredentials = isSecret || (isCredentialName(name) && !/[ \t]/.test(text));
  const matches = matchesIn(text.replace(COMMENT_LINE, ""), isCode ? IN_CODE : IN_SETTINGS);
  // A secret can be a whole configuration, of which only the credentials count.
  if (holdsOnlyCredentials && matches.every(({ likelihood }) => likelihood !== "likely"))
    return (text.match(/\S.*/g) ?? []).map((value) => ({ id: path, label: path, value, likelihood: "likely" }));
  return matches.map((match) => ({
    ...match,
    id: `${path} ${match.name}`,
    label: match.name && !holdsOnlyCredentials ? `${match.name} in ${path}` : path,
  }));
}

/** Each match is cut out of the text, so that no later pattern takes a part of a value for a name. */
function matchesIn(text: string, patterns: readonly RegExp[]): Match[] {
  const matches: Match[] = [];
  let rest = text;
  for (const each of patterns) {
    for (const { groups: { name = "", escaped = "", value = unescape(escaped) } = {} } of rest.matchAll(each))
      matches.push({ name, value, likelihood: likelihoodOf(name || "password", value) });
    rest = rest.replace(each, "\n");
  }
  return matches.map((match) => (REFERENCE.test(match.value) ? { ...match, likelihood: "unlikely" } : match));
}

const snakeCase = (name: string): string =>
  name
    .replace(/([a-z])([A-Z])/g, "$1_$2")
    .replace(/\W+/g, "_")
    .toLowerCase();

const isCredentialName = (name: string): boolean =>
  CREDENTIAL_END.test(snakeCase(name)) && !OTHER_MEANING.test(snakeCase(name));

function likelihoodOf(name: string, value: string): Candidate["likelihood"] {
  if (SWITCH.test(value) || LOCATION.test(value)) return "unlikely";
  if (isCredentialName(name)) return "likely";
  if (!CREDENTIAL_WORD.test(snakeCase(name)) || NOT_SECRET.test(snakeCase(name))) return "unlikely";
  return RANDOM.test(value) && !/[\s"]/.test(value) ? "likely" : "possible";
}
