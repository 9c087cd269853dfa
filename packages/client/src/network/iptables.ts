import { isIPv6 } from "node:net";

import { runProgram } from "./run-program.js";

export const FAMILIES = ["iptables", "ip6tables"] as const;
export type Family = (typeof FAMILIES)[number];

/** Where operators close the published ports of containers, as Docker's manual tells them to. */
export const DOCKER_USER_CHAIN = "DOCKER-USER";

export interface Rule {
  readonly family: Family;
  readonly table: "filter" | "nat" | "raw";
  readonly chain: string;
  /** The matches and the target. */
  readonly words: readonly string[];
}

export const familyOf = (address: string): Family => (isIPv6(address) ? "ip6tables" : "iptables");

/** All rules of a family, as `iptables-save` prints them. @throws `networkFailed` */
export const saveRules = (family: Family): Promise<string> => runProgram(`${family}-save`, []);

/** One table of the output of `saveRules`. */
export const tableOf = (saved: string, name: string): string =>
  saved.split(/^\*/m).find((section) => section.startsWith(`${name}\n`)) ?? "";

/** The chains of one table of that output, also the empty ones. A rule is a line without `-A CHAIN`. */
export function rulesByChain(table: string): Map<string, string[]> {
  const chains = new Map([...table.matchAll(/^:(\S+)/gm)].map(([, name = ""]): [string, string[]] => [name, []]));
  for (const [, chain = "", rule = ""] of table.matchAll(/^-A (\S+) (.*)$/gm)) chains.get(chain)?.push(rule);
  return chains;
}

export const hasRule = (rule: Rule): Promise<boolean> => succeeds(run("--check", rule));

/** Appends the rule to its chain, unless it is there. @throws `networkFailed` */
export async function ensureRule(rule: Rule): Promise<void> {
  if (!(await hasRule(rule))) await run("--append", rule);
}

/** Deletes the rule, if it is there. @throws `networkFailed` */
export async function deleteRule(rule: Rule): Promise<void> {
  if (await hasRule(rule)) await run("--delete", rule);
}

/** Creates the chain of the rule, unless it exists. @throws `networkFailed` */
export async function ensureChain(rule: Rule): Promise<void> {
  const chain = { ...rule, words: [] };
  const exists = (): Promise<boolean> => succeeds(run("--list-rules", chain));
  if (await exists()) return;
  await run("--new-chain", chain).catch(async (error: unknown) => {
    // Another allocation, or Docker, may have created it meanwhile.
    if (!(await exists())) throw error;
  });
}

/** Deletes and adds rules in one transaction. Rules are lines of `iptables-save`. @throws `networkFailed` */
export async function replaceNatRules(
  family: Family,
  isOld: (rule: string) => boolean,
  added: readonly string[],
): Promise<void> {
  const saved = (await runProgram(`${family}-save`, ["--table", "nat"])).split("\n");
  const deleted = saved.filter((line) => line.startsWith("-A ") && isOld(line)).map((rule) => rule.replace("-A", "-D"));
  await changeRules(family, { nat: [...deleted, ...added] });
}

/** Runs commands of `iptables-restore`, by table. Each table changes in one transaction. @throws `networkFailed` */
export async function changeRules(
  family: Family,
  commands: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const lines = Object.entries(commands).flatMap(([table, own]) => [`*${table}`, ...own, "COMMIT\n"]);
  await runProgram(`${family}-restore`, ["--wait", "--noflush"], lines.join("\n"));
}

function run(command: string, { family, table, chain, words }: Rule): Promise<string> {
  return runProgram(family, ["--wait", "--table", table, command, chain, ...words]);
}

function succeeds(command: Promise<string>): Promise<boolean> {
  return command.then(
    () => true,
    () => false,
  );
}
