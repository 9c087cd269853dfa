// An allocation collects the task states of all its node's reports, so the limit of one request does not bound them.
import { type Allocation, type AllocClientUpdate, findGroup, MAX_TASK_EVENTS, type TaskState } from "@steppe/structs";

/** In characters of JSON. */
const MAX_STATE_LENGTH = 128 * 1024;
const SHORTENED_TEXT_LENGTH = 2000;

/** Nothing is refused, because the node would repeat its report forever, with its other allocations' states in it. */
export function withBoundedTaskStates(update: AllocClientUpdate, alloc: Allocation): AllocClientUpdate {
  if (!update.TaskStates) return update;
  const tasks = findGroup(alloc.Job, alloc.TaskGroup)?.Tasks ?? [];
  const known = new Set([...tasks.map(({ Name }) => Name), ...Object.keys(alloc.TaskStates ?? {})]);
  const states = Object.entries(update.TaskStates).filter(([name]) => known.has(name));
  return { ...update, TaskStates: Object.fromEntries(states.map(([name, state]) => [name, bounded(state)])) };
}

function bounded(state: TaskState): TaskState {
  const recent = { ...state, Events: state.Events && state.Events.slice(-MAX_TASK_EVENTS) };
  if (JSON.stringify(recent).length <= MAX_STATE_LENGTH) return recent;
  const shortened = JSON.stringify(recent, shortenText);
  const fits = shortened.length <= MAX_STATE_LENGTH;
  return JSON.parse(fits ? shortened : JSON.stringify({ ...recent, Events: [] }, shortenText)) as TaskState;
}

function shortenText(_key: string, value: unknown): unknown {
  const isLong = typeof value === "string" && value.length > SHORTENED_TEXT_LENGTH;
  return isLong ? `${value.slice(0, SHORTENED_TEXT_LENGTH)}...` : value;
}
