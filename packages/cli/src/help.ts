import { appendTo } from "@steppe/shared";

import { capabilitiesOf } from "./command-rights.js";
import type { Command } from "./command.js";
import type { FlagSpecs } from "./flags.js";
import { generalFlagsOf } from "./ignored-flags.js";
import { commands } from "./table.js";

const FIRST_STEPS = `Where to begin:

  steppe agent -dev        starts a cluster of one machine, for trials
  steppe cluster init      makes this machine the first of a real cluster
  steppe job init          writes an example job file
  steppe job run FILE      runs a job file or a Compose file
  steppe job status        shows what runs, and what has failed
  steppe ui                opens the web interface
`;

/** What the groups are about whose names do not say it. */
const GROUPS: Readonly<Record<string, string>> = {
  acl: "tokens and their permissions",
  alloc: "an allocation: one copy of a job's group on a node",
  cluster: "the machines of a cluster, and their certificates",
  compose: "the Compose project of this directory",
  context: "the clusters that this command knows",
  deployment: "the release of a job's new version",
  eval: "an evaluation: one run of the scheduler for a job",
  image: "your own images, which the servers store",
  job: "a job: what you want to run, and how many copies",
  node: "a machine that runs jobs",
  operator: "the servers' state, backups and keys",
  registry: "logins for pulling images",
  var: "variables: secrets and settings for jobs",
};

/** The top-level help: one entry for each command group and each standalone command. */
export function overview(): string {
  const groups = Map.groupBy(commands, ({ name }) => name.split(" ")[0] ?? "");
  const lines = [...groups]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, members]) => {
      const own = members.filter((command) => command.name === name).map(({ summary }) => summary);
      const others = members.filter((command) => command.name !== name);
      const about = GROUPS[name] === undefined ? "" : `${GROUPS[name]}\n${" ".repeat(15)}`;
      return `  ${name.padEnd(12)} ${about}${wrapped([...own, ...verbs(name, others)])}`;
    });
  return `Usage: steppe COMMAND [arguments]\n\n  ${"agent".padEnd(12)} starts an agent: a server, a client (node agent), or both\n${lines.join("\n")}\n\nrun, plan, stop, status, validate, inspect, init, logs, exec and fs work without\ntheir first word. \`steppe COMMAND -help\` describes a command and its flags.\n\n${FIRST_STEPS}`;
}

/** The subcommands of a group. Those with the same leading words are merged: `policy list|info`. */
function verbs(group: string, members: readonly Command[]): string[] {
  const byWords = new Map<string, string[]>();
  for (const { name } of members) {
    const words = name.slice(group.length + 1).split(" ");
    const last = words.pop() ?? "";
    appendTo(byWords, words.join(" "), last);
  }
  return [...byWords].flatMap(([words, last]) => (words === "" ? last : [`${words} ${last.join("|")}`]));
}

const TEXT_COLUMNS = 63;

/** Joins the items with commas, and wraps them into indented lines. */
function wrapped(items: readonly string[]): string {
  const lines = [""];
  for (const item of items) {
    const last = lines.at(-1) ?? "";
    if (last !== "" && last.length + item.length + 2 > TEXT_COLUMNS) lines.push(item);
    else lines[lines.length - 1] = last === "" ? item : `${last}, ${item}`;
  }
  return lines.join(`,\n${" ".repeat(15)}`);
}

/** The commands that start with these words. */
export function groupHelp(words: string): string {
  const members = commands.filter((command) => command.name.startsWith(`${words} `));
  const longest = Math.max(...members.map((command) => command.name.length));
  const lines = members.map((command) => `  ${command.name.padEnd(longest)}  ${command.summary}`);
  return `Usage: steppe ${words} COMMAND [arguments]\n\n${lines.join("\n")}\n`;
}

export function commandHelp(command: Command): string {
  const also = command.aliases?.length ? `\nAlso: ${command.aliases.map((name) => `steppe ${name}`).join(", ")}\n` : "";
  const needed = capabilitiesOf(command.name)?.join(" and ");
  const own = flagLines(command.flags ?? {});
  return [
    `Usage: steppe ${command.name} [flags]${command.arguments === undefined ? "" : ` ${command.arguments}`}\n`,
    `${sentence(command.summary)}`,
    also,
    ...(needed === undefined ? [] : [`With ACLs, the token needs ${needed}.\n`]),
    ...(own.length > 0 ? ["Flags:\n", ...own, ""] : []),
    "General flags:\n",
    ...flagLines(generalFlagsOf(command)),
    "",
  ].join("\n");
}

const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** The words that fit between the flag's name and column 80. */
const FLAG_TEXT_LINE = /\S(.{0,45}\S)?(?= |$)|\S+/g;

function flagLines(specs: FlagSpecs): string[] {
  return Object.entries(specs).map(([name, { kind, help }]) => {
    const left = `-${name}${kind === "switch" ? "" : `=${kind === "list" ? "VALUE" : kind.toUpperCase()}`}`;
    const text = `${help}${kind === "list" ? "; may be repeated" : ""}`;
    return `  ${left.padEnd(30)} ${text.match(FLAG_TEXT_LINE)?.join(`\n${" ".repeat(33)}`) ?? ""}`;
  });
}
