import { type Command, CONFIRM_PREFIX, DETACH, flag, OUTPUT_FLAGS, UNUSED_VERBOSE, VERBOSE } from "../command.js";

const JOB = { job: flag.switch("ALLOC is a job: use one of its allocations") };
const GROUP = { group: flag.text("with -job: only this group") };
const allocation = () => import("../handlers/allocations/allocation.js");
const files = () => import("../handlers/allocations/allocation-files.js");
export const allocationCommands: readonly Command[] = [
  {
    name: "alloc status",
    aliases: ["allocs", "alloc list"],
    arguments: "[ALLOC]",
    summary: "lists allocations, or shows one with its task events",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      short: flag.switch("only the state and last event of each task"),
      stats: flag.switch("show measured usage"),
    },
    run: async (invocation) => (await allocation()).showAllocation(invocation),
  },
  {
    name: "alloc logs",
    aliases: ["logs"],
    arguments: "ALLOC [TASK]",
    summary: "prints a task's output",
    flags: {
      ...JOB,
      ...GROUP,
      ...UNUSED_VERBOSE,
      f: flag.switch("follow new output"),
      stdout: flag.switch("stdout (the default; -f alone follows stderr too)"),
      stderr: flag.switch("stderr"),
      tail: flag.switch("only the last 10 lines"),
      n: flag.number("the last lines"),
      c: flag.number("the last bytes"),
      task: flag.text("the task"),
    },
    run: async (invocation) => (await files()).showLogs(invocation),
  },
  {
    name: "alloc exec",
    aliases: ["exec"],
    arguments: "ALLOC COMMAND [ARGUMENT...]",
    summary: "runs a command in a task, and exits with its code",
    rawArguments: true,
    flags: {
      ...JOB,
      ...GROUP,
      task: flag.text("the task"),
      i: flag.switch("forward stdin (default true)"),
      t: flag.switch("use a terminal (default: if there is one)"),
      e: flag.text("the escape character, or none; at the start of a line, it and a dot end the session (~)"),
    },
    run: async (invocation) => (await import("../handlers/allocations/allocation-exec.js")).execAllocation(invocation),
  },
  {
    name: "alloc fs",
    aliases: ["fs"],
    arguments: "ALLOC [PATH]",
    summary: "lists or prints an allocation's files",
    flags: {
      ...JOB,
      ...GROUP,
      ...UNUSED_VERBOSE,
      json: flag.switch("print the answer as JSON"),
      H: flag.switch("sizes in bytes"),
      bytes: flag.switch("sizes in bytes"),
      stat: flag.switch("show the file's attributes"),
      f: flag.switch("follow new output"),
      tail: flag.switch("only the last 10 lines"),
      c: flag.number("the last bytes"),
      n: flag.number("the last lines"),
    },
    run: async (invocation) => (await files()).showFiles(invocation),
  },
  {
    name: "alloc restart",
    arguments: "ALLOC [TASK]",
    summary: "restarts tasks in place",
    flags: {
      ...VERBOSE,
      ...CONFIRM_PREFIX,
      task: flag.text("only this task"),
      "all-tasks": flag.switch("include finished tasks"),
    },
    run: async (invocation) => (await allocation()).restartAllocation(invocation),
  },
  {
    name: "alloc signal",
    arguments: "ALLOC [TASK]",
    summary: "sends a signal to an allocation's tasks",
    flags: {
      ...UNUSED_VERBOSE,
      ...CONFIRM_PREFIX,
      s: flag.text("the signal (SIGKILL)"),
      task: flag.text("only this task"),
    },
    run: async (invocation) => (await allocation()).signalAllocation(invocation),
  },
  {
    name: "alloc stop",
    arguments: "ALLOC",
    summary: "stops an allocation and replaces it",
    flags: { ...DETACH, ...VERBOSE, ...CONFIRM_PREFIX, "no-shutdown-delay": flag.switch("skip shutdown_delay") },
    run: async (invocation) => (await allocation()).stopAllocation(invocation),
  },
  {
    name: "alloc checks",
    arguments: "ALLOC",
    summary: "shows the health checks of an allocation",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE },
    run: async (invocation) => (await allocation()).showChecks(invocation),
  },
];
