import { formatDuration, NS_PER_MS } from "@steppe/shared";
import type { BackupSetStatus, BackupStatus, SavedVolume } from "@steppe/structs";

import { errors } from "../../errors.js";
import { ageText, idText, sizeText, spanText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { wrapped } from "../../text-table.js";

type Named = Pick<SavedVolume, "ID" | "Name">;

/** As in `cluster health`. */
export const HAS_PROBLEMS = 2;

export async function readStatus({ api }: Invocation): Promise<BackupStatus> {
  const status = await api.find("getBackupStatus", {});
  if (!status) throw errors.invalid({ reason: "backups need newer servers: upgrade all servers of the region first" });
  return status;
}

export function printSettings({ out }: Invocation, { Schedule, Location, IsSuspended }: BackupStatus): void {
  if (!Schedule) return out.line("Backups are not set up: run `steppe setup backup -repository URL`.");
  const { IntervalMs, KeepDaily, KeepWeekly, KeepMonthly } = Schedule;
  out.pairs([
    ...(Location === "" ? [] : [["Repository", Location] as const]),
    ["Every", spanText(IntervalMs * NS_PER_MS)],
    ["Kept", `the last 24 hours, ${KeepDaily} daily, ${KeepWeekly} weekly, ${KeepMonthly} monthly`],
  ]);
  if (IsSuspended) out.line("No backups are made until you run `steppe setup backup -resume`.");
}

export const methodText = ({ Method, PauseMs }: SavedVolume): string =>
  PauseMs > 0 ? `${Method} ${(PauseMs / 1000).toFixed(1)}s` : Method;

/** The copies of a job can have volumes of one name, which then need their IDs. */
export function volumeText({ ID, Name }: Named, all: readonly Named[]): string {
  return all.some((other) => other.Name === Name && other.ID !== ID) ? `${Name} ${idText(ID, false)}` : Name;
}

export const savedAgeText = ({ TimeMs }: SavedVolume): string => ageText(TimeMs * NS_PER_MS);

export function printProblems({ out }: Invocation, sets: readonly BackupSetStatus[]): boolean {
  const problems = sets.flatMap(({ Problems }) => Problems);
  for (const line of problems.flatMap((text) => wrapped(text, out.width))) out.line(out.colour("red", line));
  return problems.length > 0;
}

export async function showStatus(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const status = await readStatus(invocation);
  const { Sets, NotCovered, Schedule, IsSuspended } = status;
  const code = Schedule && !IsSuspended && Sets.every(({ Problems }) => Problems.length === 0) ? 0 : HAS_PROBLEMS;
  if (await invocation.printed(status)) return code;
  const nameOf = (Namespace: string, Name: string): string =>
    Namespace === "" ? "(cluster)" : Namespace === "default" ? Name : `${Namespace}/${Name}`;
  printSettings(invocation, status);
  out.line();
  out.table(
    ["Name", "Volume", "Node", "Last Backup", "Size", "Method"],
    Sets.flatMap((set) =>
      set.Volumes.map(({ ID, Name, NodeName, Method, Last }) => [
        nameOf(set.Namespace, set.Name),
        volumeText({ ID, Name }, set.Volumes),
        NodeName || "-",
        ...(Last ? [savedAgeText(Last), sizeText(Last.Bytes)] : ["none", "-"]),
        Last && Method !== "off" ? methodText(Last) : Method || "-",
      ]),
    ),
  );
  const notes = Sets.flatMap(({ Namespace, Name, Operation, Volumes }) => [
    ...(Operation
      ? [`A ${Operation.Kind} of ${nameOf(Namespace, Name || "the repository")} is running. ${Operation.Progress}`]
      : []),
    ...Volumes.flatMap(({ Last }) => (Last?.Note ? `The files of ${Last.Name} were copied, because ${Last.Note}` : [])),
  ]);
  if (notes.length > 0 || (Schedule && code !== 0)) out.line();
  for (const line of notes.flatMap((text) => wrapped(text, out.width))) out.line(line);
  printProblems(invocation, Sets);
  if (NotCovered.length === 0) return code;
  out.line();
  out.heading("Not covered");
  out.table(
    ["Name", "Data", "Reason"],
    NotCovered.map(({ Namespace, Job, Place, Reason }) => [nameOf(Namespace, Job), Place, Reason]),
  );
  return code;
}

export async function listBackups(invocation: Invocation): Promise<number> {
  const { api, flags, out, args, verbose } = invocation;
  const saved = await api.request("listBackups", {
    query: { name: args[0], state: flags.switch("state") || undefined },
    timeoutMs: 0,
  });
  if (await invocation.printed(saved)) return 0;
  const byBackup = Map.groupBy(saved, ({ BackupID }) => BackupID);
  if (saved.length === 0) out.line("No backups");
  else
    out.table(
      ["ID", "Time", "Name", "Volume", "Size", "Method", ...(verbose ? ["Volume ID", "Snapshots"] : [])],
      saved.map((each) => [
        each.BackupID,
        timeText(each.TimeMs * NS_PER_MS),
        each.SetName,
        volumeText(each, byBackup.get(each.BackupID) ?? []),
        `${sizeText(each.Bytes)}${each.ShrunkFromBytes > 0 ? " (shrunk)" : ""}`,
        methodText(each),
        ...(verbose
          ? [idText(each.ID, false), [each.Snapshot, each.PostgresSnapshot].map((id) => idText(id, false)).join(" ")]
          : []),
      ]),
    );
  return 0;
}

export async function setMethod(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const [text, Method, pauseNs] = [invocation.arg(0), flags.text("method"), flags.duration("max-pause")];
  if ((!Method && pauseNs === undefined) || (pauseNs ?? 1) <= 0)
    throw errors.usage({ expected: "-method, or a -max-pause above 0", command: "steppe backup set" });
  const volumes = (await api.request("listVolumes", { query: { type: "host" } })).filter(({ ID, Name }) =>
    [Name, ID, idText(ID, false)].includes(text),
  );
  if (volumes.length === 0)
    throw errors.invalid({ reason: `there is no volume "${text}": see \`steppe backup status\`` });
  for (const { ID: id, Name } of volumes) {
    const now = await api.request("setVolumeBackup", {
      id,
      body: { Method, MaxPauseMs: Math.ceil((pauseNs ?? 0) / NS_PER_MS) },
    });
    out.line(
      `${Name} has the method ${now.Method}, and is paused for at most ${formatDuration(now.MaxPauseMs * NS_PER_MS)}.`,
    );
  }
  return 0;
}
