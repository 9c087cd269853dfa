import type { Finding } from "@steppe/leader";
import type { ProblemKind } from "@steppe/structs";

const DETAIL_CHARACTERS_MAX = 500;

type Parts = Pick<Finding, "Severity" | "Summary" | "Command"> &
  Partial<Pick<Finding, "Namespace" | "Detail" | "SinceMs" | "isFading">>;

export function finding(Kind: ProblemKind, Subject: string, parts: Parts): Finding {
  const { Namespace = "", Detail = "" } = parts;
  const ID = [Kind, Namespace, Subject].filter((part) => part !== "").join("/");
  return { ID, Kind, Subject, ...parts, Namespace, Detail: Detail.slice(0, DETAIL_CHARACTERS_MAX) };
}

/** A name as one word of a command that is safe to paste into a shell. */
export const shellWord = (name: string): string =>
  /^\w[\w./@:-]*$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`;

/** A command for the machine's own shell. The comment keeps it safe to paste. */
export const onMachine = (name: string, command: string): string => `${command}  # on ${name.replace(/\s/g, " ")}`;

export const agentLog = (name: string): string => onMachine(name, "journalctl -u steppe -n 50");

const UNITS = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
] as const;

/** A duration in its largest unit that gives at least two. */
export function roughSpan(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, size]) => ms >= 2 * size) ?? ["second", 1000];
  return `${Math.round(ms / unitMs)} ${unit}s`;
}

/** A server's name without the region that gossip appends. */
export const machineName = (name: string, region: string): string =>
  name.endsWith(`.${region}`) ? name.slice(0, -region.length - 1) : name;
