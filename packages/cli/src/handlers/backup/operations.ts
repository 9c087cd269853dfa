// The commands that start an operation and follow it. The leader carries it out, so Ctrl-C only ends the wait.
import { namespaceFlag, NS_PER_MS, StatusError } from "@steppe/shared";
import type { BackupRequest, BackupSetStatus, BackupStart } from "@steppe/structs";
import { isServing } from "@steppe/structs/outcomes";

import { errors } from "../../errors.js";
import { sizeText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { withProgressLine } from "../../progress-line.js";
import { byId, type NamespacedId } from "../../request.js";
import { readHealth, wait, waitingFor } from "../../waiting/wait.js";
import { HAS_PROBLEMS, methodText, printProblems, readStatus, savedAgeText, volumeText } from "./status.js";

/** For a pull and a database's recovery. */
const START_MS_MAX = 10 * 60_000;

const STEP_TEXTS: Readonly<Record<string, string>> = {
  presave: "Copying the volumes while their tasks run",
  stop: "Stopping the tasks that use the volumes",
  resave: "Copying what has changed",
};

type Request = Partial<BackupRequest>;

const start = ({ api }: Invocation, body: Request): Promise<BackupStart> =>
  api.request("startBackupOperation", { body, timeoutMs: 0 });

/** Resolves when the operation has ended. */
function follow(invocation: Invocation, { ID, Jobs }: BackupStart): Promise<{ set: BackupSetStatus; error: string }> {
  let step: string | undefined;
  return withProgressLine((show) =>
    wait(invocation, async () => {
      const set = (await readStatus(invocation)).Sets.find(({ Operation, Results }) =>
        [Operation, ...Results].some((each) => each?.ID === ID),
      );
      if (!set) throw errors.invalid({ reason: "the servers no longer know the outcome: see `steppe backup status`" });
      const result = set.Results.find((each) => each.ID === ID);
      if (result) return { set, error: result.Error };
      const { Step = "", Progress = "" } = set.Operation ?? {};
      show(Progress);
      // A terminal has the line of progress instead.
      if (step !== Step && STEP_TEXTS[Step] && Jobs.length > 0 && !process.stderr.isTTY)
        invocation.note(STEP_TEXTS[Step]);
      step = Step;
      return waitingFor();
    }),
  );
}

/** Undefined with `-detach`. @throws if the operation fails */
async function finish(
  invocation: Invocation,
  started: BackupStart,
  what: string,
): Promise<BackupSetStatus | undefined> {
  if (invocation.flags.switch("detach")) {
    invocation.out.line(`The ${what} is running: see \`steppe backup status\`.`);
    return undefined;
  }
  const { set, error } = await follow(invocation, started);
  if (error !== "") throw errors.invalid({ reason: `the ${what} has failed: ${error}` });
  return set;
}

async function startBackup(invocation: Invocation, request: Request): Promise<BackupStart> {
  let started = await start(invocation, { ...request, Kind: "backup" });
  // A backup that had begun before the command lacks the latest writes.
  while (started.WasRunning)
    started = await follow(invocation, started).then(() => start(invocation, { ...request, Kind: "backup" }));
  return started;
}

/** Without a name: each set of the namespace, and then the state, if the token may. One failure stops no other. */
export async function backUpNow(invocation: Invocation): Promise<number> {
  const { flags, args, out } = invocation;
  const AcceptSmaller = flags.switch("accept-smaller");
  if (AcceptSmaller && args.length === 0)
    throw errors.usage({ expected: "a name with -accept-smaller", command: "steppe backup now" });
  const sets = args.length > 0 || flags.switch("state") ? [] : (await readStatus(invocation)).Sets;
  const covered = sets.filter(
    ({ Namespace, Volumes }) => Namespace !== "" && Volumes.some(({ Method }) => Method !== "off"),
  );
  const requests: Request[] = [...args, ...covered.map(({ Name }) => Name)].map((Name) => ({ Name, AcceptSmaller }));
  if (flags.switch("state") || sets.some(({ Namespace }) => Namespace === "")) requests.push({ State: true });
  if (requests.length === 0) throw errors.invalid({ reason: "the namespace has no volume to back up" });
  const failures: string[] = [];
  let code = 0;
  for (const request of requests) {
    const started = await startBackup(invocation, request).catch((error: unknown) => {
      if (requests.length === 1 || !(error instanceof StatusError)) throw error;
      failures.push(`the backup of ${request.Name ?? "the state"} has not started: ${error.message}`);
    });
    if (!started) continue;
    const { set, error } = await follow(invocation, started);
    for (const { Last } of set.Volumes)
      if (Last?.BackupID === started.ID)
        out.line(
          `Backup ${started.ID} has ${request.State ? "the cluster's state" : volumeText(Last, set.Volumes)}: ${sizeText(Last.Bytes)}, ${methodText(Last)}`,
        );
    if (error !== "") failures.push(`the backup of ${set.Name} has failed: ${error}`);
    else if (set.Volumes.some(({ Last }) => Last?.ShrunkFromBytes) && printProblems(invocation, [set]))
      code = HAS_PROBLEMS;
  }
  if (failures.length > 0) throw errors.invalid({ reason: failures.join("\n") });
  return code;
}

export async function checkRepository(invocation: Invocation): Promise<number> {
  const set = await finish(
    invocation,
    await start(invocation, { Kind: "check", State: invocation.flags.switch("state") }),
    "check",
  );
  if (set && printProblems(invocation, [set])) return HAS_PROBLEMS;
  if (set) invocation.out.line("All stored data was read, and is intact.");
  return 0;
}

function transferRequest({ flags }: Invocation, Kind: string, Name: string): Request {
  // An unset variable in a script must not turn a look at a backup into a restore.
  const empty = ["as", "at", "node", "volume"].find((name) => flags.list(name).includes(""));
  if (empty !== undefined) throw errors.invalid({ reason: `-${empty} is empty` });
  const [As = "", BackupID = "", Node = ""] = ["as", "at", "node"].map((name) => flags.text(name));
  return {
    Kind,
    Name,
    As,
    BackupID,
    Node,
    Volumes: [...flags.list("volume")],
    OldNodeIsOff: flags.switch("old-node-is-off"),
    Force: flags.switch("force"),
  };
}

function printRestored({ out }: Invocation, { Restored }: BackupStart): void {
  for (const saved of Restored)
    out.line(
      `${volumeText(saved, Restored)}: backup ${saved.BackupID} of ${timeText(saved.TimeMs * NS_PER_MS)} (${savedAgeText(saved)}), ${sizeText(saved.Bytes)}`,
    );
}

export async function verifyBackup(invocation: Invocation): Promise<number> {
  const started = await start(invocation, transferRequest(invocation, "verify", invocation.arg(0)));
  printRestored(invocation, started);
  if (await finish(invocation, started, "trial restore"))
    invocation.out.line(
      `The backup was restored into a scratch directory on ${started.NodeName}, and equals what was saved.`,
    );
  return 0;
}

export async function restoreBackup(invocation: Invocation): Promise<number> {
  const { args, flags, out } = invocation;
  if (args.length > 1 && ["as", "at", "volume"].some((name) => flags.has(name)))
    throw errors.usage({ expected: "one name with -as, -at or -volume", command: "steppe backup restore" });
  const jobs: NamespacedId[] = [];
  for (const name of args) {
    const started = await start(invocation, transferRequest(invocation, "restore", name));
    printRestored(invocation, started);
    const set = await finish(invocation, started, "restore");
    if (!set) continue;
    out.line(`Restored on ${started.NodeName}: ${started.Volumes.join(", ")}`);
    for (const ID of started.Jobs) jobs.push({ ID, Namespace: set.Namespace });
  }
  if (!flags.switch("detach") && !flags.has("as")) out.line(OLD_DATA);
  return await awaitJobs(invocation, jobs);
}

const OLD_DATA = "Volumes that were replaced keep their files: `steppe volume status` lists them as retired.";

export async function moveVolumes(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const started = await start(invocation, transferRequest(invocation, "move", invocation.arg(0)));
  if (started.ID === "") out.line("The volumes are on that node already.");
  const set = started.ID === "" ? undefined : await finish(invocation, started, "move");
  if (!set) return 0;
  out.line(`Moved to ${started.NodeName}: ${started.Volumes.join(", ")}`);
  out.line(OLD_DATA);
  return await awaitJobs(
    invocation,
    started.Jobs.map((ID) => ({ ID, Namespace: set.Namespace })),
  );
}

async function awaitJobs(invocation: Invocation, jobs: readonly NamespacedId[]): Promise<number> {
  let code = 0;
  for (const job of jobs) {
    const health = await wait(invocation, async (state) => {
      const now = await readHealth(invocation, job);
      // A job's health does not wait for `min_healthy_time`, which is the only proof for a database without checks.
      const starting = now?.State === "healthy" ? await findStarting(invocation, job) : undefined;
      if (starting !== undefined)
        return state.hasLasted(START_MS_MAX)
          ? { ...now, Description: `${starting} has not passed its checks`, isSettled: false }
          : waitingFor(`${starting} to become healthy`);
      // Tasks that have failed while their database was away leave the job `crashing` for ten minutes.
      if (now?.Recovered) return { ...now, State: "runs again", isSettled: true };
      const isSettled = !now || ["healthy", "stopped", "complete", "waits for promotion"].includes(now.State);
      return isSettled || state.hasLasted(START_MS_MAX) ? { ...now, isSettled } : waitingFor(`job "${job.ID}"`, job);
    });
    if (health.isSettled) invocation.out.line(`Job "${job.ID}": ${health.State ?? "gone"}`);
    else {
      invocation.note(
        `Job "${job.ID}" has its data, but is not healthy: ${health.Description}. See \`steppe job why${namespaceFlag(job.Namespace)} ${job.ID}\``,
      );
      code = HAS_PROBLEMS;
    }
  }
  return code;
}

/** The name of a copy that runs, and does not serve yet. */
async function findStarting({ api }: Invocation, job: NamespacedId): Promise<string | undefined> {
  const all = await api.request("listJobAllocations", byId(job));
  return all.find((one) => one.DesiredStatus === "run" && one.ClientStatus === "running" && !isServing(one))?.Name;
}

export async function cancelOperation({ api, args, out }: Invocation): Promise<number> {
  await api.request("cancelBackupOperation", { query: { name: args[0] } });
  out.line("It was cancelled. The volumes stay as they were.");
  return 0;
}
