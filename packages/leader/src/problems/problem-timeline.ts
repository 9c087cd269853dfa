// Decides what is recorded and sent, from how long each problem has lasted. Pure data: time is passed in.
import { isWorse, type Problem, type ProblemRecord } from "@steppe/structs";

/** Longer than a reboot or the restart of an agent. Shorter holds have reported slow pulls and busy servers. */
export const ALERT_AFTER_MS = 120_000;
/** A shorter problem costs no write, and an election restarts its time. */
const RECORD_AFTER_MS = 20_000;
const REMINDER_AFTER_MS = 86_400_000;
const WORSE_AFTER_MS = 30_000;
/** A problem that returns within this time is the same one, so that one that comes and goes is sent once. */
const END_AFTER_MS = 60_000;
/** A new leader needs this long to see every problem itself. The slowest is a region that does not respond. */
const NEW_LEADER_MS = 90_000;
/** The time between two looks counts only up to this, because the problem may have been absent in between. */
const GAP_MS_MAX = 30_000;

export interface Finding extends Omit<Problem, "SinceMs"> {
  /** Given if the state or a server knows the start. Otherwise the start is when the problem was first found. */
  readonly SinceMs?: number;
  /** The problem may be over, and is only listed until that is certain. No alert begins for it. */
  readonly isFading?: boolean;
}

export interface Times {
  readonly nowMs: number;
  readonly monotonicMs: number;
}

interface Look extends Times {
  /** Whether nothing is known of the problem's subject, so that its absence from the findings proves no end. */
  readonly isUnknown: (problem: Pick<Problem, "Kind" | "Subject">) => boolean;
}

interface Sighting {
  finding: Finding;
  readonly sinceMs: number;
  /** When it was last found after an absence. */
  returnMs: number | undefined;
  isPresent: boolean;
  /** It has certainly been absent since it was last found. */
  wasAbsent: boolean;
  last: Times;
  /** The sum of the times in which the problem was present. */
  lastedMs: number;
  /** For how long it has had its severity without a break. */
  severityMs: number;
  /** It has been critical, and then a warning. */
  hasImproved: boolean;
}

export interface RecordChanges {
  readonly records: ProblemRecord[];
  readonly removed: string[];
}

interface RecordFacts extends Look {
  readonly hasAlerts: boolean;
}

type RecordOf = (id: string) => ProblemRecord | undefined;

export class ProblemTimeline {
  readonly #sightings = new Map<string, Sighting>();
  readonly #startedMs: number;
  #lookedMs = -Infinity;
  /** When nothing was last known of a record's subject, by the monotonic clock. */
  readonly #unknownMs = new Map<string, number>();

  constructor(monotonicMs: number) {
    this.#startedMs = monotonicMs;
  }

  /** Takes all present problems, and returns each with the time since which it has been present without a break. */
  note(findings: readonly Finding[], { isUnknown, ...times }: Look, recordOf: RecordOf): Problem[] {
    const ids = new Set(findings.map(({ ID }) => ID));
    const hasJustLooked = times.monotonicMs - this.#lookedMs < END_AFTER_MS;
    this.#lookedMs = times.monotonicMs;
    for (const [id, sighting] of this.#sightings) {
      // A follower looks only when it has no leader, so what it saw the last time may have been another outage.
      if (ids.has(id) && !hasJustLooked) this.#sightings.delete(id);
      if (!ids.has(id)) {
        sighting.isPresent = false;
        sighting.wasAbsent ||= !isUnknown(sighting.finding);
      }
      // A recorded problem keeps its sighting, which has the time of its end.
      if (isOver(sighting, times) && (recordOf(id)?.EndMs ?? 1) > 0) this.#sightings.delete(id);
    }
    return findings.map((finding) => {
      const sighting = this.#sightings.get(finding.ID) ?? firstSighting(finding, times, recordOf(finding.ID));
      if (sighting.wasAbsent) sighting.returnMs = startOf(finding, times);
      const passedMs = sighting.isPresent ? Math.min(times.monotonicMs - sighting.last.monotonicMs, GAP_MS_MAX) : 0;
      const keepsSeverity = finding.Severity === sighting.finding.Severity;
      sighting.lastedMs += passedMs;
      sighting.severityMs = keepsSeverity && sighting.isPresent ? sighting.severityMs + passedMs : 0;
      sighting.hasImproved ||= isImprovement(sighting, recordOf(finding.ID));
      Object.assign(sighting, { finding, isPresent: true, wasAbsent: false, last: times });
      this.#sightings.set(finding.ID, sighting);
      const { isFading: _, ...problem } = finding;
      return { ...problem, SinceMs: sighting.returnMs ?? sighting.sinceMs };
    });
  }

  /** The writes that bring the stored records into line with the last call of `note`. */
  changes(stored: readonly ProblemRecord[], facts: RecordFacts): RecordChanges {
    const changes: RecordChanges = { records: [], removed: [] };
    const byId = new Map(stored.map((record) => [record.ID, record]));
    for (const [id, sighting] of this.#sightings) {
      const record = sighting.isPresent ? changedRecord(sighting, byId.get(id)) : undefined;
      if (record) changes.records.push(record);
    }
    for (const record of stored) {
      if (this.#sightings.get(record.ID)?.isPresent) continue;
      const next = record.EndMs > 0 ? record : this.#absentRecord(record, facts);
      if (next.EndMs > 0 && (record.Due === "" || !facts.hasAlerts)) changes.removed.push(record.ID);
      else if (next.EndMs !== record.EndMs || next.AbsentMs !== record.AbsentMs) changes.records.push(next);
    }
    for (const id of this.#unknownMs.keys()) if (!byId.has(id)) this.#unknownMs.delete(id);
    return changes;
  }

  /** The record of a problem that was not found. It has an end once the problem has certainly ended. */
  #absentRecord(record: ProblemRecord, facts: RecordFacts): ProblemRecord {
    const { nowMs, monotonicMs } = facts;
    if (facts.isUnknown(record)) {
      this.#unknownMs.set(record.ID, monotonicMs);
      return record;
    }
    const sighting = this.#sightings.get(record.ID);
    const isNewLeader = monotonicMs - this.#startedMs < NEW_LEADER_MS;
    const isFoundLate = !sighting && takesTimeToFind(record);
    if (isFoundLate && isNewLeader) return record;
    const AbsentMs = Math.round(sighting?.last.nowMs ?? record.AbsentMs ?? nowMs - (isFoundLate ? NEW_LEADER_MS : 0));
    // A machine that has just started may not have measured anything yet.
    const knownMs = monotonicMs - (this.#unknownMs.get(record.ID) ?? -Infinity);
    const hasEnded = (sighting ? isOver(sighting, facts) : !isNewLeader) && knownMs >= END_AFTER_MS;
    return { ...record, AbsentMs, EndMs: hasEnded ? AbsentMs : 0 };
  }
}

const isOver = ({ isPresent, last }: Sighting, { monotonicMs }: Times): boolean =>
  !isPresent && monotonicMs - last.monotonicMs >= END_AFTER_MS;

const startOf = ({ SinceMs = Infinity }: Finding, { nowMs }: Times): number => Math.round(Math.min(SinceMs, nowMs));

/** A new leader finds these only after its own attempts have failed, or a server has lagged for a while. */
const takesTimeToFind = ({ Kind, Severity }: ProblemRecord): boolean =>
  ["replication", "loop", "alerts"].includes(Kind) || (Kind === "server" && Severity === "warning");

function firstSighting(finding: Finding, times: Times, record: ProblemRecord | undefined): Sighting {
  const [sinceMs, returnMs] = [record?.SinceMs ?? startOf(finding, times), record?.ReturnMs];
  const wasAbsent = record !== undefined && (record.EndMs > 0 || record.AbsentMs !== undefined);
  // The time under earlier leaders counts, but not all of it: the whole cluster may have been off since the record.
  const inheritedMs = Math.min(Math.max(0, times.nowMs - (returnMs ?? sinceMs)), ALERT_AFTER_MS - RECORD_AFTER_MS);
  const lastedMs = record && !wasAbsent ? inheritedMs : 0;
  const progress = { isPresent: false, last: times, lastedMs, severityMs: 0, hasImproved: false };
  return { finding, sinceMs, returnMs, wasAbsent, ...progress };
}

/** The end of an outage is sent although a warning remains. Otherwise that warning would hide the next outage. */
const isImprovement = ({ finding, severityMs }: Sighting, stored: ProblemRecord | undefined): boolean =>
  stored?.Due === "critical" &&
  stored.Sent === "critical" &&
  finding.Severity === "warning" &&
  severityMs >= END_AFTER_MS;

/** The record of a present problem, if it has to be written. Its text is that of the last alert that was due. */
function changedRecord(sighting: Sighting, stored: ProblemRecord | undefined): ProblemRecord | undefined {
  const { finding, sinceMs: SinceMs, returnMs: ReturnMs, lastedMs, severityMs, hasImproved } = sighting;
  if (!stored && lastedMs < RECORD_AFTER_MS) return undefined;
  const { Due = "", SentMs = 0, EndMs = 0 } = stored ?? {};
  // The receiver may have got the end although the request has failed. The return is then sent like a new problem.
  const Sent = EndMs > 0 ? "" : (stored?.Sent ?? "");
  const known = Sent === "" && SentMs > 0 ? "" : Due;
  // A service that crashes every few minutes, and is back at once, must not send two alerts each time.
  const worseAfterMs = hasImproved ? ALERT_AFTER_MS : WORSE_AFTER_MS;
  const hasLasted = known === "" ? lastedMs >= ALERT_AFTER_MS : severityMs >= worseAfterMs;
  const isDue = (hasLasted && !finding.isFading && isWorse(finding.Severity, known)) || isImprovement(sighting, stored);
  const reminds = stored !== undefined && !finding.isFading && needsReminder(stored, sighting.last.nowMs);
  const isCurrent = stored?.EndMs === 0 && stored.AbsentMs === undefined && stored.ReturnMs === ReturnMs;
  if (stored && !isDue && !reminds)
    return isCurrent ? undefined : { ...stored, Sent, ReturnMs, AbsentMs: undefined, EndMs: 0 };
  const { ID, Kind, Severity, Namespace, Subject, Summary, Command } = finding;
  const progress = { Due: isDue ? Severity : Due, Sent, SentMs: 0, EndMs: 0, CreateIndex: 0, ModifyIndex: 0 };
  return { ID, Kind, Severity, Namespace, Subject, Summary, Command, SinceMs, ReturnMs, ...progress };
}

/** A time far in the future was written by a wrong clock. */
export const needsReminder = ({ SentMs }: Pick<ProblemRecord, "SentMs">, nowMs: number): boolean =>
  SentMs > 0 && Math.abs(nowMs - SentMs) >= REMINDER_AFTER_MS;

export const awaitsAlert = ({ Due, SentMs, EndMs }: Pick<ProblemRecord, "Due" | "SentMs" | "EndMs">): boolean =>
  EndMs > 0 || (Due !== "" && !SentMs);

/** The writes after the webhook has accepted a message with these records. */
export const afterAlert = (sent: readonly ProblemRecord[], nowMs: number): RecordChanges => ({
  records: sent
    .filter(({ EndMs }) => EndMs === 0)
    .map((record) => ({ ...record, Sent: record.Due, SentMs: Math.round(nowMs) })),
  removed: sent.filter(({ EndMs }) => EndMs > 0).map(({ ID }) => ID),
});
