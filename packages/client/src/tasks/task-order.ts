import { isMeshSidecar, type Task, type TaskState, TaskStateName } from "@steppe/structs";

/** When a task runs, relative to the group's main tasks. */
export type TaskPhase = "prestart" | "main" | "poststart" | "poststop";

export function taskPhase(task: Task): TaskPhase {
  const hook = task.Lifecycle?.Hook ?? "";
  return hook === "prestart" || hook === "poststart" || hook === "poststop" ? hook : "main";
}

/** Why tasks must be stopped because of a sibling. */
export type StopCause = { kind: "siblingFailed"; task: string } | { kind: "leaderDead" } | { kind: "mainDead" };

/** What has to happen next among an allocation's tasks. */
export interface TaskOrder {
  /** Phases whose tasks may start now (or have done so). */
  open: ReadonlySet<TaskPhase>;
  /** Set when all tasks except the poststop ones must be stopped. */
  end: StopCause | undefined;
}

/** Derives the order from the tasks' states alone, so that it is the same after a restart of the agent. */
export function taskOrder(tasks: readonly Task[], states: ReadonlyMap<string, TaskState>): TaskOrder {
  const stateOf = (task: Task): TaskState | undefined => states.get(task.Name);
  const dead = (task: Task): boolean => stateOf(task)?.State === TaskStateName.dead;
  const started = (task: Task): boolean => (stateOf(task)?.StartedAt ?? null) !== null || dead(task);
  const mains = tasks.filter((task) => taskPhase(task) === "main");
  const open = new Set<TaskPhase>(["prestart"]);
  const prestartDone = tasks
    .filter((task) => taskPhase(task) === "prestart")
    .every((task) => (task.Lifecycle?.Sidecar ? started(task) : dead(task) && stateOf(task)?.Failed === false));
  if (prestartDone) open.add("main");
  if (prestartDone && mains.every(started)) open.add("poststart");
  // A group without main tasks needs its sidecars only while prestart tasks run.
  const prestarts = tasks.filter((task) => taskPhase(task) === "prestart" && !task.Lifecycle?.Sidecar);
  const mainsDead = (mains.length > 0 ? mains : prestarts).every(dead);
  // Poststop tasks start after all other tasks have exited, including the sidecars. Only the mesh's proxies stay.
  if (tasks.filter((task) => taskPhase(task) !== "poststop" && !isMeshSidecar(task)).every(dead)) open.add("poststop");
  return { open, end: endReason(tasks, stateOf, dead, mainsDead) };
}

function endReason(
  tasks: readonly Task[],
  stateOf: (task: Task) => TaskState | undefined,
  dead: (task: Task) => boolean,
  mainsDead: boolean,
): StopCause | undefined {
  const failed = tasks.find((task) => taskPhase(task) !== "poststop" && dead(task) && stateOf(task)?.Failed);
  if (failed) return { kind: "siblingFailed", task: failed.Name };
  if (tasks.some((task) => task.Leader && dead(task))) return { kind: "leaderDead" };
  return mainsDead ? { kind: "mainDead" } : undefined;
}
