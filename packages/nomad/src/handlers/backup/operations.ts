// Records the operation that a user asks for. The leader's loop carries it out.
import {
  afterCancel,
  afterEnd,
  areBackupsSuspended,
  backupSecretsOf,
  backupSetOf,
  backupSetsIn,
  checkMachinesAreOff,
  groupsNeeding,
  isCovered,
  isRunning,
  newOperation,
  nodeNameOf,
  OPERATIONS_MAX,
  savingOf,
  type VolumeSet,
} from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { mutexesOf, SteppeError } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  type BackupOperation,
  type BackupOperationKind,
  type BackupRequest,
  BackupRequestSchema,
  type BackupSet,
  type BackupStart,
  decode,
  deepEqual,
  JobType,
  REPOSITORY_ROW,
  type SavedVolume,
  STATE_SET,
} from "@steppe/structs";

import { errors as nomadErrors } from "../../errors.js";
import { checkNameOwner, checkVolume } from "../volumes/host-volume-rules.js";
import { errors, invalid, refused } from "./errors.js";
import { chooseBackups, isNamed, selectVolumes, storedBackups } from "./selection.js";
import { planTransfers, type TransferPlan } from "./transfer-plan.js";

const VOLUMES_MAX = 100;
const TEXT_CHARACTERS_MAX = 512;
/** Leaves room for the other teams. */
const NAMESPACE_OPERATIONS_MAX = 8;

/** Whoever may replace a volume's data, or get a copy of it, could do so with a job too. @throws 403 */
export function requireMount({ identity }: ParsedRequest, names: readonly string[]): void {
  for (const name of names)
    if (![name, name.replace(/\[\d+\]$/, "")].some((source) => identity.allowsHostVolume("mount-readwrite", source)))
      throw nomadErrors.hostVolumeDenied({ volume: name, policy: "write" });
}

/** The namespace whose repository a request means. @throws 400, 403 */
export function repositoryNamespace(view: ReadView, { identity, namespace }: ParsedRequest, isState: boolean): string {
  if (isState && !identity.management) throw nomadErrors.permissionDenied();
  if (!isState && !view.get("namespaces", namespace)) throw invalid(`there is no namespace "${namespace}"`);
  return isState ? STATE_SET.Namespace : namespace;
}

function checkedRequest(body: unknown): BackupRequest & { Kind: BackupOperationKind } {
  const request = decode(BackupRequestSchema, body ?? {});
  const { Kind, Name, State, Volumes, As, Node, BackupID } = request;
  if (Kind === "") throw invalid("Kind is missing");
  if (State && Kind !== "backup" && Kind !== "check")
    throw invalid("`steppe backup restore-cluster` restores the state");
  if (Name === "" && !State && Kind !== "check") throw invalid("Name is missing");
  if (
    Volumes.length > VOLUMES_MAX ||
    [Name, Node, BackupID, ...Volumes].some(({ length }) => length > TEXT_CHARACTERS_MAX)
  )
    throw invalid(`a request can name ${VOLUMES_MAX} volumes, and a name can have ${TEXT_CHARACTERS_MAX} characters`);
  if (As !== "" && (Kind !== "restore" || !/^[a-z0-9][a-z0-9_-]{0,62}$/.test(As)))
    throw invalid("-as is for a restore, and must be a project's name: lower-case letters, digits, - and _");
  if (Kind === "move" && Node === "") throw invalid("a move needs -node");
  return { ...request, Kind: Kind as BackupOperationKind };
}

/** A repeated request gets the running operation. An empty ID means that the volumes are on the node already. */
export async function startOperation(context: ServerContext, parsed: ParsedRequest): Promise<BackupStart> {
  const { state, clock, random } = context;
  const request = checkedRequest(parsed.body);
  const { Kind } = request;
  const Namespace = repositoryNamespace(state, parsed, request.State);
  backupSecretsOf(context);
  if (areBackupsSuspended(state) && (Kind === "backup" || Kind === "move")) throw errors.backupsSuspended();
  const running = (): BackupStart | undefined => {
    const row = backupSetsIn(state, Namespace)
      .filter(isRunning)
      .find(({ Operation }) => deepEqual(Operation.Request, request));
    return row && describe(state, row, row.Operation, true);
  };
  const begin = async (stored: readonly SavedVolume[]): Promise<BackupStart> => {
    const special = Kind === "check" ? REPOSITORY_ROW : request.State ? STATE_SET.Name : undefined;
    const set =
      special === undefined
        ? selectVolumes(state, Namespace, request)
        : { row: backupSetOf(state, { Namespace, Name: special }), volumes: [] };
    const { transfers, targets } =
      special === undefined ? plan(context, parsed, request, set, stored) : { transfers: [], targets: [] };
    const Operation = newOperation(random, clock.nowMs(), { Kind, Request: request, Transfers: transfers });
    if (Kind === "move" && transfers.length === 0) return { ...describe(state, set.row, Operation, false), ID: "" };
    if (Kind === "backup" && set.row.Operation?.Kind === Kind) return describe(state, set.row, set.row.Operation, true);
    const ended = displaced(state, set.row, Operation, clock.nowMs());
    const row = { ...(ended.find(({ Name }) => Name === set.row.Name) ?? set.row), Operation };
    await context.propose("backupUpdate", {
      sets: [...ended.filter(({ Name }) => Name !== row.Name), row],
      volumes: targets,
    });
    return describe(state, row, Operation, false);
  };
  // It may end while the backups are being listed.
  const known = running();
  if (known) return known;
  if (Kind === "restore" && request.As === "" && !(request.OldNodeIsOff && request.Force))
    await checkMachinesAreOff(context, selectVolumes(state, Namespace, request).volumes);
  const stored = Kind === "restore" || Kind === "verify" ? await storedBackups(context, Namespace, parsed) : [];
  return await withCurrentRows(context, async () => running() ?? (await begin(stored)));
}

/** Decides again if the loop has taken a step meanwhile. */
function withCurrentRows<T>({ state }: ServerContext, decide: () => Promise<T>): Promise<T> {
  const again = (error: unknown): Promise<T> => {
    if (error instanceof SteppeError && error.code === "backupsChanged") return decide();
    throw error;
  };
  return mutexesOf(state).run("backup operations", () => decide().catch(again).catch(again));
}

function plan(
  context: ServerContext,
  parsed: ParsedRequest,
  request: BackupRequest,
  set: VolumeSet,
  stored: readonly SavedVolume[],
): TransferPlan {
  const { Kind, Name, Volumes } = request;
  const unknown = Volumes.find((text) => ![...set.volumes, ...stored].some((each) => isNamed(each, text)));
  if (unknown !== undefined)
    throw invalid(`there is no volume "${unknown}": \`steppe backup status\` has the full names`);
  const choices =
    Kind === "backup" || Kind === "move"
      ? set.volumes.map((volume) => ({ name: volume.Name, volume, saved: undefined }))
      : chooseBackups(context.state, set, request, stored);
  if (choices.length === 0) throw errors.noSuchSet({ name: Name });
  requireMount(
    parsed,
    choices.map(({ name }) => name),
  );
  if (Kind === "backup") {
    if (!set.volumes.some(isCovered))
      throw invalid(`the method of each volume of "${Name}" is off: see \`steppe backup set\``);
    return { transfers: set.volumes.filter(isCovered).map(savingOf), targets: [] };
  }
  const planned = planTransfers(context, set.row.Namespace, request, choices);
  for (const [at, target] of planned.targets.entries()) {
    const named = { ...target, Name: planned.transfers[at]?.Name ?? "" };
    checkVolume(named, "create");
    checkNameOwner(context.state, parsed, named);
  }
  return planned;
}

/** Ends the backups and checks that are in the new operation's way. @throws 409 for any other operation */
function displaced(view: ReadView, row: BackupSet, { Kind, Transfers }: BackupOperation, nowMs: number): BackupSet[] {
  const running = backupSetsIn(view, row.Namespace).filter(isRunning);
  if (
    running.length >= NAMESPACE_OPERATIONS_MAX ||
    [...view.scan("backupSets")].filter(isRunning).length >= OPERATIONS_MAX
  )
    throw refused("too many operations are running: wait until one has ended");
  const sources = new Set(Transfers.map(({ SourceID }) => SourceID).filter(Boolean));
  const isUrgent = Kind === "restore" || Kind === "move";
  return running
    .filter(
      ({ Name, Operation }) =>
        [Name, row.Name].includes(REPOSITORY_ROW) ||
        Name === row.Name ||
        Operation.Transfers.some(({ SourceID }) => sources.has(SourceID)),
    )
    .flatMap((other) => {
      const { Kind: kind, Request } = other.Operation;
      if ((kind === "backup" || kind === "check") && (isUrgent || Request === null))
        return afterCancel(view, other, `a ${Kind} has taken its place`, nowMs).sets;
      throw refused(
        `a ${kind}${other.Name && ` of ${other.Name}`} is running: wait for it, or run \`steppe backup cancel ${other.Name}\``,
      );
    });
}

function describe(
  view: ReadView,
  { Name, Namespace }: BackupSet,
  { ID, Kind, Transfers }: BackupOperation,
  WasRunning: boolean,
): BackupStart {
  const targets = Transfers.flatMap((each) => {
    const target = view.get("hostVolumes", each.TargetID);
    return target ? { ...target, Namespace, Name: each.Name } : [];
  });
  const services =
    Kind === "verify" ? [] : groupsNeeding(view, targets).filter(({ job }) => job.Type !== JobType.batch);
  return {
    ID,
    SetName: Name,
    WasRunning,
    NodeName: [...new Set(targets.map(({ NodeID }) => nodeNameOf(view, NodeID)))].join(", "),
    Restored: Kind === "restore" || Kind === "verify" ? Transfers.flatMap(({ Saved }) => Saved ?? []) : [],
    Volumes: Transfers.map((each) => each.Name),
    Jobs: [...new Set(services.map(({ job }) => job.ID))],
  };
}

export function cancelOperation(context: ServerContext, request: ParsedRequest): Promise<{ index: number }> {
  const { state, clock } = context;
  const [Namespace, Name] = [repositoryNamespace(state, request, false), request.query.get("name") ?? ""];
  return withCurrentRows(context, async () => {
    const { row } = selectVolumes(state, Namespace, { Name, Volumes: [] });
    if (!isRunning(row)) throw refused(`nothing is running for "${Name}": see \`steppe backup status\``);
    const { Kind, Step, Transfers, Request } = row.Operation;
    requireMount(
      request,
      Transfers.map((each) => each.Saved?.Name ?? each.Name),
    );
    if (Step === "activate") throw refused(`the ${Kind} has already switched the volumes`);
    // Without a failure, the schedule would start its work again at once.
    const end = Request === null ? afterEnd : afterCancel;
    return await context.propose("backupUpdate", end(state, row, "it was cancelled", clock.nowMs()));
  });
}
