import type { Static } from "@sinclair/typebox";
import { always, bool, int, list, omit, secret, str, struct, word } from "../schema/builders.js";

/** The log version from which servers record problems and the settings of alerts. */
export const PROBLEMS_LOG_VERSION = 8;

/**
 * The kinds of problem in the order in which lists show them, each with the capability that a caller needs to see it.
 * A namespace's capability is checked in the problem's namespace.
 */
export const PROBLEM_KINDS = {
  quorum: "read-job|node:read|operator:read",
  server: "node:read|operator:read",
  node: "node:read",
  disk: "node:read",
  files: "node:read",
  clock: "node:read",
  network: "node:read",
  certificate: "node:read",
  snapshot: "operator:read",
  replication: "operator:read",
  loop: "operator:read",
  alerts: "operator:read",
  domain: "read-job",
  backup: "host-volume-read",
  image: "read-job",
  multiregion: "read-job",
  job: "read-job",
} as const;
export type ProblemKind = keyof typeof PROBLEM_KINDS;

export const SEVERITIES = ["warning", "critical"] as const;
export type Severity = (typeof SEVERITIES)[number];

export const isWorse = (severity: Severity | "", than: Severity | ""): boolean =>
  severity !== than && (severity === "critical" || than === "");

export const ProblemSchema = struct("Problem", {
  /** Stays the same for as long as the problem lasts. */
  ID: str(),
  Kind: word(Object.keys(PROBLEM_KINDS)),
  Severity: word(SEVERITIES),
  /** Empty except for jobs, domains, backups and images. */
  Namespace: str(),
  /** The name of the machine, job, domain, region or loop. */
  Subject: str(),
  /** Only names, numbers and Steppe's own words, because alerts contain it. */
  Summary: str(),
  /** The text of an error or of a check, which may hold anything. It is neither stored nor sent. */
  Detail: str(),
  /** The command to run next. */
  Command: str(),
  SinceMs: int(),
});
export interface Problem extends Omit<Static<typeof ProblemSchema>, "Kind" | "Severity"> {
  Kind: ProblemKind;
  Severity: Severity;
}

export const ProblemListSchema = struct("ProblemList", {
  Problems: always(list(ProblemSchema), []),
  /** The caller's token does not allow it to see every kind of problem in every namespace. */
  IsPartial: bool(),
});
export interface ProblemList {
  Problems: Problem[];
  IsPartial: boolean;
}

/** A problem that has lasted. The row carries its start, and what remains to be sent, from one leader to the next. */
export interface ProblemRecord extends Omit<Problem, "Detail"> {
  /** Set if it has been absent since `SinceMs`: when it last returned. Lists show this time, and alerts `SinceMs`. */
  ReturnMs?: number | undefined;
  /** Set while it is absent, and may still return: when it has left the list. */
  AbsentMs?: number | undefined;
  /** The highest severity that has lasted long enough for an alert. */
  Due: Severity | "";
  /** The highest severity that the webhook has accepted. Empty again if it may have got the end since. */
  Sent: Severity | "";
  /** When the webhook has accepted the last alert. 0 while one is due. */
  SentMs: number;
  /** 0 while the problem lasts. The row is deleted when the webhook has accepted the end. */
  EndMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** What an agent knows about itself and the state does not hold. Nodes send it with their heartbeats. */
export const AgentReportSchema = struct("AgentReport", {
  TimeMs: int(),
  /** When the agent's certificate expires, if it should have been renewed by now. */
  CertificateExpiryMs: omit(int()),
});
export type AgentReport = Static<typeof AgentReportSchema>;

export const ALERT_FORMATS = ["slack", "mattermost", "discord", "ntfy"] as const;
export type AlertFormat = (typeof ALERT_FORMATS)[number];

/** A field that is left out keeps its value. */
export const AlertSettingsSchema = struct("AlertSettings", {
  Webhook: secret(omit(str()), { near: "Heartbeat" }),
  Heartbeat: secret(omit(str()), { near: "Webhook" }),
  /** By default it follows from the webhook's URL. */
  Format: omit(word(ALERT_FORMATS)),
  RemoveHeartbeat: omit(bool()),
});

export const AlertStatusSchema = struct("AlertStatus", { Format: word(ALERT_FORMATS), HasHeartbeat: bool() });
export type AlertStatus = Static<typeof AlertStatusSchema>;

export interface AlertTargets {
  readonly Webhook: string;
  /** Empty if there is none. */
  readonly Heartbeat: string;
  readonly Format: AlertFormat;
}

/** The key of the only row of the table `alerts`. It is also the associated data of the row's ciphertext. */
export const ALERTS_KEY = "alerts";

export interface Alerts {
  /** The root key of the keyring that encrypts `Data`. */
  KeyID: string;
  /** The `AlertTargets`, encrypted. */
  Data: string;
  CreateIndex: number;
  ModifyIndex: number;
}
