// The flags that people bring from `consul`, `docker` and `kubectl`, or from another of Steppe's commands.
import { closestName } from "@steppe/hcl/closest-name";

/** A command's flags. Only their names and kinds matter here. */
type Specs = Readonly<Record<string, { readonly kind: string; readonly short?: string }>>;

/** Other spellings of a switch. They work in every command that has the switch. */
const SPELLINGS: ReadonlyMap<string, string> = new Map([
  ["y", "yes"],
  ["d", "detach"],
  ["follow", "f"],
  ["f", "follow"],
  ["dryrun", "dry-run"],
  ["dry-run", "dryrun"],
]);

/** Shorter than the short ID of an allocation, which may follow Nomad's switch `-tail`. 0 and 1 are booleans. */
const LINE_COUNT = /^([2-9]|[1-9]\d{1,5})$/;

/** The command's name for a flag. `value` is what the flag would get if it took a value. */
export function ownName(specs: Specs, name: string, value: string | undefined): string {
  const long = Object.keys(specs).find((flag) => specs[flag]?.short === name);
  if (long !== undefined) return long;
  if (name === "tail" && specs["n"]?.kind === "number" && LINE_COUNT.test(value ?? "")) return "n";
  const other = SPELLINGS.get(name);
  return other !== undefined && !Object.hasOwn(specs, name) && specs[other]?.kind === "switch" ? other : name;
}

/** Flags whose values differ from Steppe's, so they are only suggested: the first one that the command has. */
const EQUIVALENTS: ReadonlyMap<string, readonly string[]> = new Map([
  ["n", ["namespace"]],
  ["A", ["namespace='*'"]],
  ["all-namespaces", ["namespace='*'"]],
  ["o", ["out", "json", "t"]],
  ["output", ["out", "json", "t"]],
  ["format", ["out", "t", "json"]],
  ["q", ["quiet"]],
  ["c", ["task"]],
  ["container", ["task"]],
  ["tail", ["n"]],
  ["http-addr", ["address"]],
  ["server", ["address"]],
  ["host", ["address"]],
  ["H", ["address"]],
  ["datacenter", ["dc", "region"]],
  ["ca-file", ["ca-cert"]],
]);

const DRY_RUNS: Readonly<Record<string, string>> = {
  "job run": "steppe job plan",
  "compose up": "steppe job plan compose.yaml",
  "migrate switch": "steppe migrate -dry-run",
  fmt: "steppe fmt -check",
};

/** By a command and one of its flags in Docker Compose. */
const COMPOSE_ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^compose down (v|volumes)$/, "this deletes no data. Afterwards, `steppe volume delete NAME` deletes a volume"],
  [/^compose exec (u|user)$/, "the command runs as the service's user. `steppe compose run` takes another"],
  [/^compose run (P|publish|service-ports)$/, "`steppe port-forward` reaches its ports"],
  [/^compose up scale$/, "write `replicas`, or run `steppe job scale PROJECT SERVICE COUNT`"],
  [/^compose up force-recreate$/, "`steppe compose restart` gives services new containers"],
];

/** Compose has the flags of the project before the verb, where `-f` is always a file. This moves them behind it. */
export function withComposeVerbFirst(argv: readonly string[], specs: Specs): readonly string[] {
  const moved: string[] = [];
  for (let at = 1; at < argv.length; at++) {
    const word = argv[at] ?? "";
    const [, given, value = ""] = /^--?([\w-]+)(=[^]*)?$/.exec(word) ?? [];
    if (given === undefined) return ["compose", word, ...moved, ...argv.slice(at + 1)];
    const name = ownName(specs, given, undefined);
    const takesNext = value === "" && (specs[name]?.kind ?? "switch") !== "switch";
    moved.push(`-${name}${takesNext ? `=${argv[++at]}` : value}`);
  }
  return argv;
}

/** The part of the message for an unknown flag that says what to use instead. It may be empty. */
export function flagHint(command: string, specs: Specs, name: string): string {
  const advice = COMPOSE_ADVICE.find(([call]) => call.test(`${command} ${name}`));
  if (advice) return `: ${advice[1]}`;
  if (name === "yes" || name === "y") return ": this command asks no question";
  if (name === "dry-run" || name === "dryrun")
    return command in DRY_RUNS ? `, did you mean \`${DRY_RUNS[command]}\`?` : ": this command has no dry run";
  if (name === "timestamps") return ": `steppe job logs` prints the time of every line";
  if (name === "replicas") return ": the count is an argument of `steppe job scale JOB COUNT`";
  const equivalent = EQUIVALENTS.get(name)?.find((flag) => Object.hasOwn(specs, flag.replace(/=.*/, "")));
  // Any letter is one edit away from every other.
  const near = equivalent ?? (name.length > 1 ? closestName(name, Object.keys(specs)) : undefined);
  return near === undefined ? "" : `, did you mean -${near}?`;
}
