// The commands of `steppe compose` that only translate their words for the handler of another command.
import { errorMessage } from "@steppe/shared";
import { EXEC_ENVIRONMENT_HEADER } from "@steppe/structs";
import { dependencyDepths } from "@steppe/structs/outcomes";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { byId } from "../../request.js";
import { commandFor, EXIT, worseCode } from "../../waiting/verdict.js";
import { connectTerminal } from "../allocations/allocation-exec.js";
import { isTypedByUser } from "../allocations/terminal-choice.js";
import { stopJob } from "../jobs/job-actions.js";
import { showJobLogs } from "../jobs/job-logs.js";
import { restartCopies } from "../jobs/job-restart.js";
import { environmentOf, usesTerminal } from "./command-flags.js";
import { runJob } from "./commands.js";
import {
  copyNumber,
  findReleased,
  noProject,
  readProject,
  type ReleasedProject,
  type ReleasedService,
  requireFiles,
  requireService,
} from "./lookup.js";

/** All headers of a request may have 16 KiB. */
const ENVIRONMENT_BYTES_MAX = 8 * 1024;

export function up(invocation: Invocation): Promise<number> {
  const value = invocation.flags.text("pull") ?? "policy";
  if (value === "missing")
    throw errors.invalid({
      reason: "leave out -pull missing: that is the default, unless a service has a `pull_policy`",
    });
  if (!["always", "policy"].includes(value))
    throw errors.flagValue({ flag: "pull", expected: "always or policy", value });
  const selection = { services: invocation.args, withDependencies: !invocation.flags.switch("no-deps") };
  const run = invocation.with(requireFiles(invocation), { pull: value === "always", detach: false, wait: false });
  return runJob(run, selection.services.length > 0 ? selection : undefined);
}

export async function down(invocation: Invocation): Promise<number> {
  const { name } = await readProject(invocation, { changes: "all" });
  return stopJob(invocation.with([name]), () => Promise.reject(noProject(invocation, name)));
}

export async function logs(invocation: Invocation): Promise<number> {
  const { args, flags } = invocation;
  const value = flags.text("tail") ?? "all";
  if (!/^(all|\d+)$/.test(value)) throw errors.flagValue({ flag: "tail", expected: "a number, or all", value });
  const options = { n: value === "all" ? undefined : value, raw: flags.switch("no-log-prefix") };
  const project = await findReleased(invocation);
  // Each service has its own last lines, so that a busy one does not hide the others.
  const names = args.length === 0 && value !== "all" ? project.services.map(({ task }) => task.Name) : args;
  const named = [...new Set(names)].map((name) => requireService(project, name));
  // The main job comes last, because it usually has the newest lines.
  const all = [...new Set(project.services.map(({ job }) => job.ID))].reverse();
  const calls =
    named.length > 0
      ? named.map(({ job, task }) => ({
          call: invocation.with([job.ID], { ...options, task: task.Name }),
          subject: `The service ${task.Name}`,
        }))
      : all.map((id) => ({ call: invocation.with([id], options), subject: subjectOf(project, id) }));
  if (flags.switch("f")) return followAll(calls);
  const codes: number[] = [];
  for (const { call, subject } of calls) codes.push(await showJobLogs(call, { subject }));
  // A job without logs, such as a schedule that has not run yet, is no failure beside others.
  return [EXIT.unfinished, EXIT.done].find((code) => codes.includes(code)) ?? EXIT.failed;
}

function subjectOf({ services }: ReleasedProject, jobID: string): string {
  const names = services.filter(({ job }) => job.ID === jobID).map(({ task }) => task.Name);
  return `${names.length > 1 ? "The job of" : "The service"} ${names.join(", ")}`;
}

/** Only an error ends one of them, and it ends the others too. */
async function followAll(calls: readonly { call: Invocation; subject: string }[]): Promise<number> {
  const failed = new AbortController();
  await Promise.all(calls.map(({ call, subject }) => showJobLogs(call, { signal: failed.signal, subject }))).finally(
    () => failed.abort(),
  );
  return EXIT.failed;
}

function requireLasting(project: ReleasedProject, name: string): ReleasedService {
  const service = requireService(project, name);
  if (service.job.Type === "service") return service;
  throw errors.invalid({ reason: `${name} does not keep running: use \`steppe compose run ${name}\`` });
}

export async function exec(invocation: Invocation): Promise<number> {
  const { api, args, flags } = invocation;
  const { job, task } = requireLasting(await findReleased(invocation), invocation.arg(0));
  const index = flags.number("index");
  const [copy] = (await api.request("listJobAllocations", byId(job)))
    .filter((each) => each.ClientStatus === "running" && each.TaskStates?.[task.Name]?.State === "running")
    .filter((each) => each.DesiredStatus === "run" && (index === undefined || index === copyNumber(each)))
    .sort((a, b) => copyNumber(a) - copyNumber(b) || a.CreateIndex - b.CreateIndex);
  if (copy === undefined) {
    const which = index === undefined ? task.Name : `copy ${index} of ${task.Name}`;
    throw errors.invalid({ reason: `${which} does not run. See \`steppe compose ps\` and ${commandFor("why", job)}` });
  }
  const [user, directory] = [flags.text("user"), flags.text("workdir")];
  const command = [
    ...(directory === undefined ? [] : ["sh", "-c", 'cd -- "$0" && exec "$@"', directory]),
    ...args.slice(1),
  ];
  const environment = environmentOf(invocation).map((pair) => pair.join("="));
  const variables = Buffer.from(JSON.stringify(environment));
  if (variables.length > ENVIRONMENT_BYTES_MAX)
    throw errors.invalid({ reason: "the values of -env have more than 8 KiB: pass them on stdin" });
  const hasOptions = user !== undefined || environment.length > 0;
  const request = byId(copy, { task: task.Name, [hasOptions ? "argv" : "command"]: JSON.stringify(command), user });
  const headers = { [EXEC_ENVIRONMENT_HEADER]: variables.toString("base64") };
  try {
    return await connectTerminal(
      // As in Docker Compose, a pipe gets no terminal either. The input of a cron job is an empty pipe.
      invocation.with([], { t: usesTerminal(invocation, isTypedByUser) }),
      "execAllocation",
      request,
      headers,
    );
  } catch (error) {
    if (!hasOptions || !command[0] || !errorMessage(error).includes("command must be a JSON list")) throw error;
    throw errors.invalid({ reason: `-env and -user need an upgrade of the node ${copy.NodeName}` }, error);
  }
}

export async function restart(invocation: Invocation): Promise<number> {
  const project = await findReleased(invocation, { changes: invocation.args.length > 0 ? "some" : "all" });
  const named = [...new Set(invocation.args)].map((name) => requireLasting(project, name));
  const depthOf = ({ job, group }: ReleasedService): number => dependencyDepths(job)(group.Name);
  const tasks = named.sort((a, b) => depthOf(a) - depthOf(b)).map(({ task }) => task.Name);
  if (!project.rows.some(({ ID }) => ID === project.name))
    throw errors.invalid({ reason: `no service of "${project.name}" keeps running: use \`steppe compose run\`` });
  let worst: number = EXIT.done;
  for (const [at, task] of (tasks.length > 0 ? tasks : [undefined]).entries()) {
    const { code, isComplete } = await restartCopies(invocation.with([project.name], { task, yes: true }));
    worst = worseCode(worst, code);
    if (isComplete) continue;
    const rest = tasks.slice(at + 1);
    if (rest.length > 0) invocation.note(`Not restarted either: ${rest.join(", ")}`);
    break;
  }
  return worst;
}
