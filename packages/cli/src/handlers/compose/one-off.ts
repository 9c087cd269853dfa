// `steppe compose run`. Only the command's own output goes to stdout.
import { randomBytes } from "node:crypto";
import { constants } from "node:os";

import type { RowOf } from "@steppe/api";
import {
  jobsOf,
  missingVolumes,
  NO_NODE,
  nodeOf,
  oneOffJob,
  oneOffPrefix,
  type OneOffRequest,
  type OneOffSource,
  type ProjectJob,
  runsAlone,
  splitCommand,
  withMemoryLimit,
  withTypedWords,
} from "@steppe/compose";
import { errorMessage, NS_PER_MS, StatusError } from "@steppe/shared";
import {
  AllocClientStatus,
  AWAITING_ATTACH,
  canonicalizeJob,
  clientTerminal,
  decodeJob,
  FAILED_ATTACHED_START,
  hardMemoryLimitMB,
  ONE_OFF_META,
} from "@steppe/structs";
import { failureReason } from "@steppe/structs/outcomes";

import { errors } from "../../errors.js";
import { PUBLISH_ADVICE } from "../../foreign-flags.js";
import type { Invocation } from "../../invocation.js";
import { jobsNear, type ProjectJobRow, projectOf } from "../../objects/project-jobs.js";
import { deleteValues } from "../../objects/project-removal.js";
import { readThroughOutage } from "../../outage.js";
import { byId, type NamespacedId } from "../../request.js";
import { commandFor, EXIT, PATIENCE_MS } from "../../waiting/verdict.js";
import { readHealth, wait, waitingFor } from "../../waiting/wait.js";
import { connectTerminal } from "../allocations/allocation-exec.js";
import { buildImages } from "./builds.js";
import { environmentOf, usesTerminal } from "./command-flags.js";
import {
  compareWithFile,
  findFiles,
  findReleased,
  findService,
  type ReleasedProject,
  type ReleasedService,
  requireService,
  servicesOf,
} from "./lookup.js";
import { Observer } from "./observer.js";
import { allowsUnlimitedMemory, loadOptionsOf, Project, withPolicyHint } from "./project.js";
import { readStorageValues, readValues, storeValues } from "./values.js";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const PLACEMENT_PATIENCE_MS = 45_000;
/** Long enough for a restart of the agent, and the default `stop_grace_period`. */
const STOP_PATIENCE_MS = 30_000;
/** Another command stores its variables before it registers its job. */
const LEFTOVER_AGE_MS = 3_600_000;

export async function runOneOff(invocation: Invocation): Promise<number> {
  await refusePublishedPort(invocation);
  const project = await findReleased(invocation);
  const request = requestOf(invocation, project.name);
  const source = await sourceOf(invocation, project).catch((error: unknown) => {
    throw withPolicyHint(invocation.api, error, project.name);
  });
  const { Name: task, Lifecycle } = source.task;
  if (Lifecycle)
    throw errors.invalid({ reason: `${task} shares the network of ${source.group.Name}: use \`steppe compose exec\`` });
  refuseSecondRun(project, source);
  if (!source.isReleased && runsAlone(source)) refuseBesideOldName(invocation, project, source);
  const oneOff = oneOffJob(request, source);
  for (const [place, reason] of oneOff.readOnly)
    invocation.note(`${place} is read-only here, because ${reason}. \`steppe compose exec\` can write to it`);
  await deleteLeftovers(invocation, project);
  const job = { ID: oneOff.job.ID, Namespace: invocation.api.namespace ?? "default" };
  const registered = register(invocation, oneOff);
  let removal: Promise<void> | undefined;
  const cleanUp = (): Promise<void> =>
    (removal ??= registered.catch(() => undefined).then(() => remove(invocation, job)));
  const interrupt = (signal: (typeof SIGNALS)[number]): void => {
    // The signal may also have ended the terminal or the reader of a pipe, which must not prevent the cleanup.
    process.stderr.on("error", () => undefined);
    invocation.note("Interrupted. The command is being stopped, and may have done a part of its work");
    void cleanUp().then(() => process.exit(128 + constants.signals[signal]));
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  let goesOn = false;
  try {
    await registered;
    const code = await attach(invocation, job, task, request, () => (goesOn = true));
    // A node reports 1 in place of the 0 of a command that it has stopped, unless it is of an earlier release.
    if (!request.detaches) return code <= 1 && (await wasStopped(invocation, job)) ? EXIT.failed : code;
    goesOn = true;
    invocation.out.line(job.ID);
    invocation.note(`${commandFor("logs", job)} shows its output`);
    return code;
  } catch (error) {
    const reason = withTypedWords(errorMessage(error), oneOff);
    throw reason === errorMessage(error) ? error : errors.invalid({ reason });
  } finally {
    if (!goesOn) await cleanUp();
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}

/** After `run`, Compose reads `-p` as `--publish`. A number is also a valid name, so a project that has it wins. */
async function refusePublishedPort({ api, flags }: Invocation): Promise<void> {
  const names = flags.list("project-name");
  const port = names.find((name) => /:|^\d+(-\d+)?(\/\w+)?$/.test(name));
  if (port === undefined) return;
  const mayBeProject = names.length === 1 && !/[:/]/.test(port);
  if (mayBeProject && (await jobsNear(api, port)).some((row) => projectOf(row) === port)) return;
  const missing = mayBeProject ? `there is no project "${port}". ` : "";
  throw errors.invalid({ reason: `${missing}-p names the project, and publishes no port: ${PUBLISH_ADVICE}` });
}

/** The servers would hold the command back, and it would then repeat work that its user may not know of. */
function refuseSecondRun({ rows }: ReleasedProject, source: ReleasedService): void {
  const { job, task } = source;
  const isRun = ({ ID, ParentID, Periodic, Meta }: ProjectJobRow): boolean =>
    (ID === job.ID && !Periodic) || ParentID === job.ID || Meta?.[ONE_OFF_META] === task.Name;
  const other = runsAlone(source) ? rows.find((row) => row.Status !== "dead" && isRun(row)) : undefined;
  if (!other) return;
  const advice = `Wait for its end, or stop it with ${commandFor("stop", other)}`;
  throw errors.invalid({ reason: `${task.Name} runs only once at a time, and "${other.ID}" has not ended. ${advice}` });
}

/**
 * A service that only the file has may be the new name of one that the file has removed. The servers know nothing of
 * that before the release, and so would launch the old schedule beside the command.
 */
function refuseBesideOldName(invocation: Invocation, project: ReleasedProject, source: OneOffSource): void {
  const { removed } = compareWithFile(project, loadOptionsOf(invocation.with(findFiles(invocation))));
  for (const old of removed.filter(({ job }) => Boolean(job.Periodic) === Boolean(source.job.Periodic))) {
    refuseSecondRun(project, old);
    if (!old.job.Periodic || old.job.Stop) continue;
    const reason = `${source.task.Name} may be the new name of ${old.task.Name}, whose schedule could launch beside it`;
    throw errors.invalid({ reason: `${reason}. Run \`steppe compose up\` first, or run ${old.task.Name}` });
  }
}

function requestOf(invocation: Invocation, project: string): OneOffRequest {
  const { args, flags } = invocation;
  const [line, detaches] = [flags.text("entrypoint"), flags.switch("detach")];
  const entrypoint = line === undefined ? undefined : splitCommand(line);
  if (line !== undefined && (!entrypoint || entrypoint.operator))
    throw errors.usage({ expected: "-entrypoint with a program and its words", command: "steppe compose run" });
  const value = flags.list("allow").find((risk) => risk !== "shared-data");
  if (value !== undefined) throw errors.flagValue({ flag: "allow", expected: "shared-data", value });
  return {
    project,
    nonce: randomBytes(32).toString("hex"),
    command: args.slice(1),
    entrypoint: entrypoint?.words,
    environment: Object.fromEntries(environmentOf(invocation)),
    user: flags.text("user"),
    workingDirectory: flags.text("workdir"),
    tty: usesTerminal(invocation) && !detaches,
    readsInput: (flags.optionalSwitch("i") ?? true) && !detaches,
    detaches,
    sharesData: flags.list("allow").length > 0,
  };
}

/** The service as it is released. Only one that is not, as in a profile, comes from the file. */
async function sourceOf(invocation: Invocation, project: ReleasedProject): Promise<OneOffSource> {
  const name = invocation.arg(0);
  const main = project.services.find(({ job }) => job.ID === project.name)?.job;
  const running = { main, values: await readStorageValues(invocation, main, []) };
  const written = findService(project.services, name) ? undefined : await sourceInFile(invocation, name);
  if (written) return { ...running, ...written, isReleased: false };
  const { job, group, task } = requireService(project, name);
  const needsLimit = hardMemoryLimitMB(task) !== 0 && !(await allowsUnlimitedMemory(invocation, project.name));
  return {
    ...running,
    isReleased: true,
    job,
    group,
    task: needsLimit ? withMemoryLimit(task) : task,
    variables: await readValues(invocation.api, job.ID, [task]),
  };
}

async function sourceInFile(
  invocation: Invocation,
  name: string,
): Promise<Omit<OneOffSource, "main" | "values" | "isReleased"> | undefined> {
  const files = findFiles(invocation);
  const project = files.length === 0 ? undefined : new Project(invocation.with(files), [name]);
  if (!project?.hasService(name)) return undefined;
  await project.read();
  await buildImages(project, { pushes: true, only: name });
  await Observer.begin(project);
  const translation = project.translate();
  const missing = missingVolumes(project.volumes, translation.storage);
  for (const { job: written, variables } of jobsOf(translation)) {
    const job = canonicalizeJob(decodeJob(written));
    const { group, task } = findService(servicesOf(job), name) ?? {};
    if (!group || !task) continue;
    if (nodeOf(group) === NO_NODE || missing.some((each) => group.Volumes?.[each]))
      throw errors.invalid({
        reason: `the storage of ${name} does not exist yet: run \`steppe compose up\` with that service once`,
      });
    const text = JSON.stringify(task);
    return { job, group, task, variables: variables.filter(({ path }) => text.includes(path)) };
  }
  return undefined;
}

async function register(invocation: Invocation, oneOff: ProjectJob): Promise<void> {
  await storeValues(invocation, oneOff);
  await invocation.api.request("registerJob", { body: { Job: oneOff.job, EnforceIndex: true, JobModifyIndex: 0 } });
}

/** Resolves with the command's exit code. `keepJob` is for a command that may still run, which `ps` has to list. */
async function attach(
  invocation: Invocation,
  job: NamespacedId,
  task: string,
  { tty, readsInput, detaches }: OneOffRequest,
  keepJob: () => void,
): Promise<number> {
  const allocation = await awaitTask(invocation, job, task);
  const request = byId(allocation, { task, attach: true, detach: detaches });
  try {
    return await connectTerminal(invocation.with([], { t: tty, i: readsInput }), "execAllocation", request);
  } catch (error) {
    if (error instanceof StatusError) throw error;
    if (errorMessage(error).includes(FAILED_ATTACHED_START))
      return wait<never>(invocation, async (state) => {
        const now = await state.watch("getAllocation", { id: allocation.ID });
        if (clientTerminal(now) || state.hasLasted(PLACEMENT_PATIENCE_MS)) throw notStarted(task, failureReason(now));
        return waitingFor();
      });
    const hasEnded = await stopAndConfirm(invocation, job, allocation).catch(() => false);
    if (!hasEnded) keepJob();
    const outcome = hasEnded
      ? "The command is stopped, and may have done a part of its work"
      : `The command may still run, because node ${allocation.NodeName} has not confirmed its end. ` +
        "Before you repeat it, see `steppe compose ps -a`";
    throw errors.invalid({ reason: `${errorMessage(error)}. ${outcome}` }, error);
  }
}

/** A container outlives its node's agent, and only the next one stops it. Resolves with whether that has happened. */
async function stopAndConfirm(
  invocation: Invocation,
  job: NamespacedId,
  { ID, NodeName }: RowOf<"listJobAllocations">,
): Promise<boolean> {
  await readThroughOutage(invocation, () => invocation.api.find("deregisterJob", byId(job)));
  return wait(invocation, async (state) => {
    const now = await state.watch("getAllocation", { id: ID });
    if (clientTerminal(now)) return now.ClientStatus !== AllocClientStatus.lost;
    return state.hasLasted(STOP_PATIENCE_MS) ? false : waitingFor(`node ${NodeName} to stop the command`);
  });
}

/** Many programs exit with 0 after SIGTERM, although `down` or a drain has interrupted their work. */
async function wasStopped(invocation: Invocation, job: NamespacedId): Promise<boolean> {
  const all = await readThroughOutage(invocation, () =>
    invocation.api.request("listJobAllocations", byId(job, { all: true })),
  );
  const stopped = all.find(({ DesiredStatus }) => DesiredStatus !== "run");
  if (stopped) invocation.note(`The command was stopped: ${stopped.DesiredDescription}`);
  return stopped !== undefined;
}

const notStarted = (task: string, reason: string): Error =>
  errors.invalid({ reason: `${task} was not started: ${reason}` });

/** Waits until the node has prepared everything but the start. */
function awaitTask(invocation: Invocation, job: NamespacedId, task: string): Promise<RowOf<"listJobAllocations">> {
  return wait(invocation, async (state) => {
    const [allocation] = await state.watch("listJobAllocations", byId(job));
    if (allocation && clientTerminal(allocation)) throw notStarted(task, failureReason(allocation));
    if (allocation?.TaskStates?.[task]?.Events?.some((each) => each.DisplayMessage === AWAITING_ATTACH))
      return allocation;
    if (!allocation && (await invocation.api.find("getJob", byId(job)))?.Stop !== false)
      throw notStarted(task, "its job was stopped");
    if (state.hasLasted(allocation ? 2 * PATIENCE_MS : PLACEMENT_PATIENCE_MS))
      throw notStarted(task, (await readHealth(invocation, job))?.Description ?? "it has found no node");
    return waitingFor(`${task} to start`, job);
  });
}

/** A failure must not replace the command's exit code. */
async function remove(invocation: Invocation, job: NamespacedId): Promise<void> {
  await readThroughOutage(invocation, async () => {
    await invocation.api.find("deregisterJob", byId(job, { purge: true }));
    await deleteValues(invocation, job);
  }).catch((error: unknown) => {
    invocation.note(`Warning: ${errorMessage(error)}. Run ${commandFor("stop -purge", job)}`);
  });
}

/** The servers collect the job of a detached or killed command, but not its variables. */
async function deleteLeftovers({ api }: Invocation, { name, rows }: ReleasedProject): Promise<void> {
  const query = { prefix: `nomad/jobs/${oneOffPrefix(name)}` };
  for (const { Path: path, ModifyTime } of await api.request("listVariables", { query })) {
    const job = rows.find(({ ID }) => ID === path.split("/")[2]);
    if (job ? job.Status === "dead" : Date.now() - ModifyTime / NS_PER_MS > LEFTOVER_AGE_MS)
      await api.request("deleteVariable", { path });
  }
}
