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

export const PUBLISH_ADVICE = "`steppe port-forward` reaches its ports";

/** By a command and one of its flags in Docker or Docker Compose. */
const COMPOSE_ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^compose down (v|volumes)$/, "this deletes no data. Afterwards, `steppe volume delete NAME` deletes a volume"],
  [/^compose down rmi$/, "the nodes remove unused images by themselves"],
  [/^compose (up|down|restart) (t|timeout)$/, "write `stop_grace_period` in the file"],
  [/^compose exec (d|detach)$/, "`steppe compose run -d` runs a command in the background, in a new container"],
  [/^compose exec privileged$/, "the command has the service's privileges. Write `privileged` in the file"],
  [/^compose logs index$/, "`steppe alloc logs ALLOC` prints one copy, and `steppe compose ps` has its allocation"],
  [/^compose ps filter$/, "use -status, such as `-status running`"],
  [/^compose ps no-trunc$/, "`-q` prints whole IDs, and `-format json` whole values"],
  [/^compose run (P|publish|service-ports)$/, PUBLISH_ADVICE],
  [/^compose run (v|volume)$/, "pass a file on stdin, or write the mount into a service of a profile, and run that"],
  [/^compose run name$/, "leave it out. The command's job gets a name of its own, which `-d` prints"],
  [/^compose run (l|label|cap-add|cap-drop)$/, "write it into a service of a profile, and run that"],
  [/^compose run (build|pull)$/, "it uses the released image. `steppe compose up` releases a new one"],
  [/^compose run env-from-file$/, "export the variables, and name each with `-e NAME`"],
  [/^compose run use-aliases$/, "a one-off command gets no requests. `steppe compose exec` runs in a copy that does"],
  [/^compose up scale$/, "write `replicas`, or run `steppe job scale PROJECT SERVICE COUNT`"],
  [
    /^compose up (force-recreate|always-recreate-deps)$/,
    "leave it out, because `up` replaces each service whose image, values or files have changed. `steppe compose restart SERVICE` restarts one without any change",
  ],
  [/^compose up no-recreate$/, "only changed services are replaced. `up -no-deps SERVICE` releases just that one"],
  [/^compose up no-build$/, "`-build=false` builds no service that has an `image`"],
  [/^compose up wait-timeout$/, "the wait follows from `start_period` and `retries` of each `healthcheck`"],
  [
    /^compose up (abort-on-container-\w+|exit-code-from)$/,
    "`steppe compose run SERVICE` exits with that service's code",
  ],
  [/^compose up (attach|attach-dependencies|no-attach)$/, "`steppe compose logs -f SERVICE` follows the output"],
  [/^compose \w+ project-directory$/, "paths are relative to the first file. Name that with -file"],
  [/^compose \w+ (ansi|progress|parallel|quiet-pull|quiet-build)$/, "leave it out. It would change no result"],
  [/^registry login (p|password)$/, "give the password on stdin, with -password-stdin"],
];

/** Compose's flags before the verb that take a value, and that Steppe lacks. Their value is not the verb. */
const FOREIGN_PROJECT_FLAGS = ["ansi", "progress", "parallel", "project-directory"];

/** Compose has the flags of the project before the verb, where `-f` is always a file. This moves them behind it. */
export function withComposeVerbFirst(argv: readonly string[], specs: Specs): readonly string[] {
  const moved: string[] = [];
  for (let at = 1; at < argv.length; at++) {
    const word = argv[at] ?? "";
    const [, given, value = ""] = /^--?([\w-]+)(=[^]*)?$/.exec(word) ?? [];
    if (given === undefined) return ["compose", word, ...moved, ...argv.slice(at + 1)];
    const name = ownName(specs, given, undefined);
    const hasValue = (specs[name]?.kind ?? "switch") !== "switch" || FOREIGN_PROJECT_FLAGS.includes(name);
    const takesNext = value === "" && hasValue;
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
