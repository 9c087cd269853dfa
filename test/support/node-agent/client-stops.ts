// Groups with `stop_on_client_after` on a `Machine`.
import type { Allocation } from "@steppe/structs";

import { until } from "../until.js";
import { block, isAlive, type Machine } from "./machine.js";

/** Longer than any deadline of these tests, and shorter than the usual patience, so that a missed one fails soon. */
export const DEADLINE_PATIENCE_MS = 90_000;

export const stopAfter = (limit: string): string => block("disconnect", { stop_on_client_after: limit });

/** A task that notes its PID, each second, and each SIGTERM. It then runs `onSignal`. */
export function notingTask(machine: Machine, name: string, more = "", onSignal = "exit 0"): string {
  const [pid, seconds, signals] = ["pid", "seconds", "signals"].map((note) => machine.path(`${name}-${note}`));
  const loop = `while :; do sleep 1 & wait $!; echo >>${seconds}; done`;
  return machine.task(name, more, `trap 'echo TERM >>${signals}; ${onSignal}' TERM; echo $$ >>${pid}; ${loop}`);
}

/** Whether the first start of a `notingTask` still runs. */
export const stillRuns = (machine: Machine, name: string): boolean => isAlive(machine.lines(`${name}-pid`)[0] ?? "");

export async function awaitExit(machine: Machine, name: string): Promise<void> {
  await until(() => !stillRuns(machine, name), `the exit of ${name}`, DEADLINE_PATIENCE_MS);
}

/** Resolves when the first start of a `notingTask` has run for so many more seconds. Throws if it exits before. */
export async function awaitSeconds(machine: Machine, name: string, seconds: number): Promise<void> {
  const wanted = machine.lines(`${name}-seconds`).length + seconds;
  await until(() => {
    if (!stillRuns(machine, name)) throw new Error(`${name} was stopped`);
    return machine.lines(`${name}-seconds`).length >= wanted;
  }, `${seconds} more seconds of ${name}`);
}

/** What the servers know about an allocation once it has ended. */
export async function outcomeOf(machine: Machine, id: string, task: string): Promise<object> {
  const { ClientStatus, ClientDescription, TaskStates } = await until(async () => {
    const row = await machine.send<Allocation>("GET", `/v1/allocation/${id}`);
    return ["complete", "failed"].includes(row.ClientStatus) && row;
  }, `the end of ${task}`);
  const { Failed, Restarts, Events } = TaskStates![task]!;
  const types = Events!.map(({ Type }) => Type);
  return { ClientStatus, ClientDescription, Failed, Restarts, events: types.slice(types.indexOf("Started") + 1) };
}

/** The `outcomeOf` an allocation that its agent has stopped. */
export const STOPPED = {
  ClientStatus: "complete",
  ClientDescription: "All tasks have completed",
  Failed: false,
  Restarts: 0,
  events: ["Killing", "Terminated", "Killed"],
};
