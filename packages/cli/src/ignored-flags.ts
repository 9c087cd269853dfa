// Finds the flags that a call would ignore. Such a flag is refused where the command would otherwise do what the user
// has tried to prevent. Elsewhere it gets a warning, because scripts for Nomad and for earlier releases pass it.
// Variables and contexts apply to all commands, so they get neither.
import { CONNECTION_FLAGS, OUTPUT_FLAGS } from "./command.js";
import { errors } from "./errors.js";
import type { Flags, FlagSpecs } from "./flags.js";
import type { CommandOutline } from "./invocation.js";

/** The general flags that affect a command, and why the others do not. */
interface Scope {
  readonly uses: readonly string[];
  readonly reason: string;
  readonly refusesNamespace?: boolean;
}

const GENERAL = Object.keys(CONNECTION_FLAGS);
const TLS = ["ca-cert", "ca-path", "client-cert", "client-key", "tls-server-name", "tls-skip-verify"];

const NAMESPACE: Scope = { uses: GENERAL, reason: "" };
const cluster = (reason: string): Scope => ({ uses: GENERAL.filter((name) => name !== "namespace"), reason });
const CLUSTER = cluster("it is not limited to a namespace");
const allNamespaces = (reason: string): Scope => ({ ...cluster(reason), refusesNamespace: true });
const local = (reason: string, ...uses: string[]): Scope => ({ uses: ["no-color", "force-color", ...uses], reason });
const LOCAL = local("it contacts no agent");
const INTENTIONS = "an intention applies to the services of these names in all namespaces";

const each = (names: readonly string[], scope: Scope) => Object.fromEntries(names.map((name) => [name, scope]));

/** By the first words of a command's name. The row with the most words applies, and every command must have one. */
export const SCOPES: Readonly<Record<string, Scope>> = {
  ...each(["job", "alloc", "deployment", "eval", "scaling", "service", "var", "volume", "status", "ui"], NAMESPACE),
  ...each(["event stream", "node pool jobs", "acl policy apply", "cluster invite"], NAMESPACE),
  ...each(["migrate switch", "migrate status", "backup", "compose", "registry", "image", "port-forward"], NAMESPACE),
  ...each(["operator api", "context add", "context env", "completion"], NAMESPACE),
  ...each(["node", "server", "operator", "system", "monitor", "agent-info", "plugin", "quota", "namespace"], CLUSTER),
  ...each(["acl", "login", "mesh", "cluster", "setup"], CLUSTER),
  ...each(["acl token create", "acl token update"], cluster("a token's policies decide which namespaces it can use")),
  ...each(["intention list", "intention check"], cluster(INTENTIONS)),
  intention: allNamespaces(INTENTIONS),
  migrate: allNamespaces("it covers all namespaces"),
  "operator snapshot restore": allNamespaces("it replaces the state of all namespaces"),
  ...each(["version", "fmt", "config validate", "tls", "context", "job schema"], LOCAL),
  ...each(["var init", "volume init", "quota init", "node pool init"], LOCAL),
  ...each(["operator raft info", "operator raft logs", "operator raft state", "operator raft pass-over"], LOCAL),
  ...each(["operator snapshot inspect", "operator audit verify", "operator gossip keyring generate"], LOCAL),
  "backup restore-cluster": allNamespaces("it replaces the state of all namespaces"),
  "setup backup": allNamespaces("it covers all namespaces"),
  "backup fetch-state": LOCAL,
  "backup env": local("it contacts no agent", "namespace"),
  "tls cert create": local("it contacts no agent", "region"),
  "cluster init": local("it sets up this machine", "region"),
  "cluster join": local("the join token says how to connect", "region", "address"),
  "host-agent": local("it connects to -controller", ...TLS),
};

export function scopeOf(name: string): Scope | undefined {
  const words = name.split(" ");
  return words.map((_, dropped) => SCOPES[words.slice(0, words.length - dropped).join(" ")]).find(Boolean);
}

/** The general flags for a command's help: those that affect it, and that it does not define itself. */
export function generalFlagsOf({ name, flags = {} }: CommandOutline): FlagSpecs {
  const uses = scopeOf(name)?.uses ?? GENERAL;
  return Object.fromEntries(Object.entries(CONNECTION_FLAGS).filter(([flag]) => uses.includes(flag) && !flags[flag]));
}

/** The condition is also the text of the message. */
type Condition = `${"with" | "without"} ${`-${string}` | "an argument"}`;
type Combination = readonly [flags: string, ignored: Condition, outcome?: "refuse"];

const OF_ONE_JOB: Combination = ["short evals all-allocs", "without an argument"];
const GROUP_OF_JOB: Combination = ["group", "without -job"];
const VARIABLE_OUTPUT: readonly Combination[] = [
  ["json", "with -out"],
  ["t", "with -template"],
  ["t template", "with -json"],
];

/** For each command, the flags that it ignores in some calls. A handler may refuse further combinations itself. */
export const COMBINATIONS: Readonly<Record<string, readonly Combination[]>> = {
  "job run": [
    ["detach wait retry check-index preserve-counts preserve-resources eval-priority pull", "with -output"],
    ["retry", "with -check-index", "refuse"],
  ],
  "job plan": [["json-output", "with -t"]],
  "job status": [OF_ONE_JOB],
  "job stop": [["eval-priority no-shutdown-delay", "with -queued"]],
  "job logs": [
    ["i A B C", "without -grep", "refuse"],
    ["raw", "with -json"],
  ],
  "job dispatch": [["wait", "with -detach"]],
  "job history": [
    ["p full diff-version diff-tag", "with -json"],
    ["p full diff-version diff-tag", "with -t"],
  ],
  "job inspect": [
    ["with-vars", "without -hcl"],
    ["json t", "with -hcl"],
  ],
  "job init": [
    ["short connect template", "with -list-templates"],
    ["short connect", "with -template"],
  ],
  "job restart": [
    ["task", "with -reschedule", "refuse"],
    ["no-shutdown-delay", "without -reschedule"],
  ],
  "job rebalance": [
    ["dry-run", "with -cancel", "refuse"],
    ["yes detach", "with -dry-run"],
  ],
  "compose ps": [
    ["services format", "with -json"],
    ["services format", "with -t"],
    ["services format", "with -quiet"],
    ["format", "with -services"],
  ],
  "alloc status": [["short stats", "without an argument"]],
  "alloc logs": [GROUP_OF_JOB],
  "alloc exec": [GROUP_OF_JOB],
  "alloc fs": [GROUP_OF_JOB, ["f tail n c", "with -stat"]],
  "deployment status": [
    ["monitor", "without an argument"],
    ["monitor", "with -json"],
    ["monitor", "with -t"],
    ["filter", "with an argument"],
  ],
  "eval status": [
    ["monitor", "without an argument"],
    ["json t", "with -monitor"],
  ],
  "node status": [
    ["allocs os quiet filter per-page page-token", "with an argument"],
    ["allocs os quiet filter per-page page-token", "with -self"],
    ["json t allocs os", "with -quiet"],
    ["stats", "with -short"],
  ],
  "node drain": [
    ["enable disable", "with -monitor", "refuse"],
    ["deadline no-deadline", "with -force", "refuse"],
    ["deadline", "with -no-deadline"],
    ["deadline no-deadline force ignore-system", "without -enable"],
    ["keep-ineligible", "without -disable"],
    ["detach m meta", "with -monitor"],
  ],
  "node config": [["servers", "with -update-servers"]],
  "var put": [...VARIABLE_OUTPUT, ["check-index", "with -force"]],
  "var get": [...VARIABLE_OUTPUT, ["json t out template", "with -item"]],
  "var list": VARIABLE_OUTPUT,
  "volume status": [
    ["node node-pool plugin_id", "with an argument"],
    ["short", "without an argument"],
  ],
  "plugin status": [["short", "without an argument"]],
  "mesh ca status": [["json t", "with -pem"]],
  "operator raft remove-peer": [["peer-address", "with -peer-id", "refuse"]],
  "tls ca create": [["additional-domain", "without -name-constraint", "refuse"]],
  "monitor export": [["logs-since", "without -service-name"]],
  "setup backup": [
    ["key repository env-file every keep-daily keep-weekly keep-monthly resume", "with -destroy", "refuse"],
    ["yes", "without -destroy"],
  ],
  "backup restore": [["old-node-is-off force", "with -as"]],
  "setup alerts": [
    ["webhook heartbeat format", "with -destroy", "refuse"],
    ["yes", "without -destroy"],
  ],
  "setup ingress": [
    ["email acme-directory acme-ca-file image driver node-pool node-class memory detach", "with -destroy", "refuse"],
    ["yes", "without -destroy"],
  ],
  "setup vault": [
    ["destroy jwks-url jwks-ca-file auth-path kv-path", "with -check"],
    ["json t", "without -check"],
  ],
};

interface IgnoredFlag {
  readonly flag: string;
  readonly why: string;
  readonly isRefused: boolean;
}

/** Returns a warning for each flag that the call ignores. @throws `ignoredFlag` if ignoring one would do harm */
export function checkIgnoredFlags(command: CommandOutline, flags: Flags, argumentCount: number): string[] {
  const specs = { ...CONNECTION_FLAGS, ...command.flags };
  const isGiven = (name: string): boolean =>
    flags.names.includes(name) && (specs[name]?.kind !== "switch" || flags.switch(name));
  const holds = (condition: Condition): boolean => {
    const [word, other] = condition.split(" -");
    return (other === undefined ? argumentCount > 0 : isGiven(other)) !== word?.startsWith("without");
  };
  const given = Object.keys(specs).filter((name) => flags.names.includes(name));
  const ignored = given.flatMap((flag) => candidatesFor(command, flag, holds)).filter(({ flag }) => isGiven(flag));
  // Scripts pass these two to every command, without meaning a limit.
  const namesNoLimit = ["default", "*"].includes(flags.text("namespace") ?? "");
  const refused = ignored.find(({ flag, isRefused }) => isRefused && !(flag === "namespace" && namesNoLimit));
  if (refused !== undefined) throw errors.ignoredFlag({ flag: refused.flag, why: refused.why });
  return ignored
    .filter(({ flag }, at) => ignored[at - 1]?.flag !== flag)
    .map(({ flag, why }) => `Warning: -${flag} has no effect ${why}`);
}

/** Every reason for which the command would ignore this flag. */
function candidatesFor(command: CommandOutline, flag: string, holds: (condition: Condition) => boolean): IgnoredFlag[] {
  const own = command.flags?.[flag];
  const { isIgnored, help = "" } = own ?? CONNECTION_FLAGS[flag] ?? {};
  if (isIgnored) return [{ flag, why: `in Steppe${help.replace(/^[^:]*/, "")}`, isRefused: false }];
  if (own === undefined) {
    const { uses, reason, refusesNamespace = false } = scopeOf(command.name) ?? NAMESPACE;
    return uses.includes(flag) ? [] : [{ flag, why: `on \`${command.name}\`: ${reason}`, isRefused: refusesNamespace }];
  }
  return combinationsOf(command)
    .filter(([names, condition]) => names.split(" ").includes(flag) && holds(condition))
    .map(([, why, outcome]) => ({ flag, why, isRefused: outcome === "refuse" }));
}

/** A template wins over -json, unless the command's own rows say the opposite. */
function combinationsOf({ name, flags = {} }: CommandOutline): readonly Combination[] {
  const own = COMBINATIONS[name] ?? [];
  const prefersJson = VARIABLE_OUTPUT.some((row) => own.includes(row));
  return flags["json"] === OUTPUT_FLAGS["json"] && !prefersJson ? [...own, ["json", "with -t"]] : own;
}
