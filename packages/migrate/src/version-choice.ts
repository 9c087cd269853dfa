// Which version of a job a switch runs. Each side's latest version is compared with the one that the record has seen
// there, as in a three-way merge: a change of one side wins, and changes of both need the operator's choice.
import { must } from "@steppe/shared";
import { isHeld, type Job } from "@steppe/structs";

import { otherSide, type Side, SIDES } from "./clusters.js";
import { errors } from "./errors.js";
import { fingerprintOf, hasSameSpecification, type JobHistory, type Objection } from "./job-history.js";
import { isCurrentVersion } from "./job-runs.js";
import { type Comparison, isUnfinished, type SwitchRecord } from "./switch-record.js";

export type Histories = Readonly<Record<Side, JobHistory>>;

/** What the operator has decided with flags. */
export interface Decisions {
  /** For a job whose latest version is not approved. */
  readonly version: "stable" | "latest" | undefined;
  /** For a job that differs between the sides. */
  readonly preferred: Side | undefined;
}

export interface Choice {
  readonly comparison: Comparison;
  /** The version that must run, and the side that has it. */
  readonly job: Job;
  readonly side: Side;
  /** Whether the side that the job goes to has to be written. */
  readonly needsStart: boolean;
  /** Why the version cannot be started yet. */
  readonly objection?: Objection | undefined;
  /** A change that is not carried, and that the operator must hear of. */
  readonly leftBehind?: string | undefined;
}

export const VERSION_ADVICE =
  "deploy or promote the version that you want, or choose with -use-version=stable or -use-version=latest";

/**
 * The record's comparison, or what takes its place: the copy's origin. `isIntact` says that nobody has changed the copy
 * in Steppe since it was written.
 */
export function baseline(
  { Nomad, Steppe }: Histories,
  record: SwitchRecord | undefined,
  isIntact: boolean,
): Comparison {
  const none = { Idle: null, Chosen: "", Started: null, HasOwnVersions: false };
  if (isIntact) {
    const begun = isUnfinished(record) ? record : undefined;
    const Seen = { Nomad: begun?.Seen.Nomad ?? Nomad.fingerprint, Steppe: Steppe.fingerprint };
    return { ...none, Chosen: begun?.Chosen ?? "", Seen, Ahead: "Nomad" };
  }
  if (record) return record;
  // Somebody has started the copy by hand, or an earlier release has switched it. A copy keeps its original's time.
  const copy = Steppe.versions.find(isHeld);
  const copiedAt = (copy ?? Steppe.versions.at(-1))?.SubmitTime ?? 0;
  const original = Nomad.candidates.find(({ SubmitTime }) => SubmitTime <= copiedAt);
  return { ...none, Seen: { Nomad: fingerprintOf(original), Steppe: fingerprintOf(copy) }, Ahead: null };
}

/** A job that is gone from a side was collected or purged there, which is no change to carry. */
export const hasChanged = (histories: Histories, known: Comparison, side: Side): boolean =>
  histories[side].latest !== undefined &&
  (histories[side].fingerprint !== known.Seen[side] || isRestarted(histories, known, side));

const isRestarted = (histories: Histories, { Idle }: Comparison, side: Side): boolean =>
  Idle === side && histories[side].runs;

/** Takes account of an `auto_revert` after the version that the switch has started. It is nobody's change. */
export function withoutRollback(histories: Histories, known: Comparison): Comparison {
  const { Started: side, Seen } = known;
  if (side === null || !hasChanged(histories, known, side)) return known;
  const { candidates, fingerprint } = histories[side];
  const started = candidates.findIndex((job) => fingerprintOf(job) === Seen[side]);
  const isRollback = started > 0 && candidates.slice(started).some((job) => fingerprintOf(job) === fingerprint);
  return isRollback
    ? { ...known, Seen: { ...Seen, [side]: fingerprint }, Ahead: otherSide(side), Started: null }
    : known;
}

/** The version that a side ran before the switch stopped it there, unless an approved one has followed. */
export async function versionToRestore(histories: Histories, known: Comparison, side: Side): Promise<Job | undefined> {
  const history = histories[side];
  if (hasChanged(histories, known, side) && !(await history.objection())) return history.latest;
  return history.find(known.Chosen) ?? history.find(known.Seen[side]) ?? (await history.stable()) ?? history.latest;
}

/** `isUnderWay` says that a switch of the job has begun. @throws if the operator must choose between the sides */
export async function chooseVersion(
  histories: Histories,
  before: Comparison,
  { to, isUnderWay, decisions }: { to: Side; isUnderWay: boolean; decisions: Decisions },
): Promise<Choice> {
  const known = withoutRollback(histories, before);
  const Seen = { ...known.Seen };
  const changed: Side[] = [];
  let leftBehind: string | undefined;
  for (const side of SIDES.filter((one) => hasChanged(histories, known, one))) {
    // A release that arrived just before the switch stopped the job can no longer be approved there.
    const isLate = isUnderWay && !histories[side].runs && decisions.version === undefined;
    if (isLate && (await histories[side].objection())) {
      leftBehind = `version ${histories[side].latest?.Version} reached ${side} during the switch, and was not approved there`;
      continue;
    }
    changed.push(side);
    Seen[side] = histories[side].fingerprint;
  }
  const { Ahead, isMerged } = await sideAhead(histories, known, changed, { isUnderWay, ...decisions });
  const side = Ahead ?? (histories[to].latest ? to : otherSide(to));
  const history = histories[side];
  // A version that equals the other side's is no change: it is the switch's own, whose record was cut short.
  const isOwnChange = (one: Side): boolean => changed.includes(one) && !(isMerged && Ahead !== one);
  const comparison = {
    Seen,
    Ahead,
    Idle: null,
    Chosen: "",
    Started: known.Started && isOwnChange(known.Started) ? null : known.Started,
    HasOwnVersions: known.HasOwnVersions || isOwnChange("Steppe"),
  };
  const seen = history.find(Seen[side]) ?? (await history.stable()) ?? must(history.latest, "one side has the job");
  const accepted = isOwnChange(side) || decisions.version ? undefined : history.find(known.Chosen);
  const choose = (job: Job, more?: Partial<Choice>): Choice => ({
    comparison: { ...comparison, Chosen: fingerprintOf(job) },
    job,
    side,
    needsStart: true,
    leftBehind,
    ...more,
  });
  if (side === to && history.runs)
    return choose(seen, {
      needsStart: false,
      comparison: { ...comparison, Chosen: changed.length > 0 ? "" : known.Chosen },
    });
  if (accepted || Ahead === null || seen !== history.latest) return choose(accepted ?? seen);
  const objection = await history.objection();
  if (objection === undefined || decisions.version === "latest") return choose(seen);
  if (decisions.version === undefined) return choose(seen, { objection });
  const stable = await history.stable();
  if (stable) return choose(stable);
  throw errors.invalid({ reason: `${objection.text}, and no version is stable: -use-version=latest takes that one` });
}

/**
 * The side whose version counts, or null if both are equivalent. `isMerged` says that both had news, and one has all.
 */
async function sideAhead(
  histories: Histories,
  known: Comparison,
  changed: readonly Side[],
  { isUnderWay, preferred }: Decisions & { isUnderWay: boolean },
): Promise<{ Ahead: Side | null; isMerged?: true }> {
  const present = SIDES.filter((side) => histories[side].latest);
  if (present.length === 1) return { Ahead: present[0] ?? null };
  const [first, second] = SIDES.filter((side) => changed.includes(side) || known.Ahead === side);
  if (first === undefined) return { Ahead: null };
  // Later changes have not been seen by whoever chose, so only a conflict among them follows the choice.
  if (preferred && !isUnderWay && changed.length > 0) return { Ahead: preferred };
  if (second === undefined) {
    // Somebody has deployed a version there and stopped it again, so it may not be wanted.
    const isWithdrawn =
      !isUnderWay &&
      !histories[first].runs &&
      histories[otherSide(first)].runs &&
      !hasSameSpecification(histories[first].fingerprint, known.Seen[first]);
    if (!isWithdrawn) return { Ahead: first };
  } else {
    // A pipeline may have deployed to both sides, or a switch may have been killed before it recorded its write.
    for (const side of SIDES.toSorted((a) => (a === known.Ahead ? -1 : 1))) {
      const other = histories[otherSide(side)];
      for (const [position, job] of histories[side].candidates.entries()) {
        if (!(await isCurrentVersion(other.api, job))) continue;
        if (position === 0) return { Ahead: null, isMerged: true };
        // The chosen version may be an older one. Any other that is older than the last seen one is a deliberate
        // revert.
        const seenAt = histories[side].candidates.findIndex((one) => fingerprintOf(one) === known.Seen[side]);
        const isCarried = fingerprintOf(job) === known.Chosen || known.Ahead === otherSide(side);
        const isRollback = isRestarted(histories, known, otherSide(side));
        if (isCarried || (!isRollback && (seenAt === -1 || position <= seenAt))) return { Ahead: side, isMerged: true };
      }
    }
  }
  if (preferred) return { Ahead: preferred };
  const describe = (side: Side): string =>
    `version ${histories[side].latest?.Version} in ${side}${histories[side].runs ? "" : " (stopped)"}`;
  throw errors.invalid({
    reason:
      `${describe("Nomad")} and ${describe("Steppe")} differ, and ` +
      `${second ? "both sides have changed the job" : "the newer one does not run"}: ` +
      "choose with -prefer=nomad or -prefer=steppe",
  });
}
