import { createPublicKey, diffieHellman, generateKeyPairSync } from "node:crypto";

import { awaitActiveKey, hasRootKey } from "@steppe/access";
import {
  isDrillCopy,
  listSnapshots,
  probeRepository,
  repositoryForNode,
  repositoryOf,
  savedVolumesIn,
} from "@steppe/backup";
import { backupSecretsOf, backupSettingsOf, backupStorageOf, isNodeSilent, workOnNode } from "@steppe/leader";
import { clusterOf, originOf, requiredLogVersion } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import {
  BACKUP_SETTINGS_KEY,
  BACKUPS_LOG_VERSION,
  type BackupSchedule,
  type BackupSecrets,
  BackupSetupSchema,
  decode,
  type Node,
  STATE_SET,
} from "@steppe/structs";

import { errors, invalid } from "./errors.js";

const DEFAULT_SCHEDULE: BackupSchedule = { IntervalMs: 86_400_000, KeepDaily: 7, KeepWeekly: 4, KeepMonthly: 6 };
const INTERVAL_MS = { least: 60_000, most: 31 * 86_400_000 };
const KEPT_MAX = 1000;
const VALUE = /^[^\p{Cc}]{0,4096}$/u;
const PROBED_NODES_MAX = 16;
const PROBE_GRANT_MS = 600_000;
const PROBE_SILENCE_MS = 5000;
/** Other variables of restic would run commands or read files on the machines. */
const VARIABLES = [
  ...["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN", "DEFAULT_REGION"].map((name) => `AWS_${name}`),
  "RESTIC_REST_USERNAME",
  "RESTIC_REST_PASSWORD",
];

type Setup = ReturnType<typeof decode<typeof BackupSetupSchema>>;

/** Stores the settings if the repository works. Resolves with the names of the nodes that have written to it. */
export async function setUpBackups(context: ServerContext, body: unknown): Promise<{ index: number; nodes: string[] }> {
  const { state, keyring } = context;
  const given = decode(BackupSetupSchema, body ?? {});
  if (requiredLogVersion(state) < BACKUPS_LOG_VERSION) throw errors.backupsNeedUpgrade();
  if (isDrillCopy(state))
    throw invalid(
      "this cluster is a drill, and writes no backups. To replace the original, restore again without -drill",
    );
  const row = backupSettingsOf(state);
  const secrets = checkedSecrets(given, row && hasRootKey(state, row) ? backupSecretsOf(context) : undefined);
  const PublicKey = checkedKey(given.Seed ? given.PublicKey : row?.PublicKey);
  const Schedule = checkedSchedule(given, row?.Schedule ?? DEFAULT_SCHEDULE);
  const Location = secrets.Repository.replace(/\/\/[^/]*@/, "//");
  const isSamePlace = row?.Location === Location;
  await awaitActiveKey(context);
  const nodes = await testRepository(context, secrets, isSamePlace).catch((error: unknown) => {
    throw errors.backupTestFailed({ reason: errorMessage(error).replace(/\.$/, "") });
  });
  const { KeyID } = keyring.active();
  const Data = keyring.encrypt(KeyID, JSON.stringify(secrets), BACKUP_SETTINGS_KEY);
  const ClusterID = row && isSamePlace && !given.Resume ? row.ClusterID : clusterOf(state);
  const SinceMs = row && isSamePlace ? row.SinceMs : Math.round(context.clock.nowMs());
  const settings = {
    SinceMs,
    KeyID,
    Data,
    Location,
    PublicKey,
    ClusterID,
    Schedule,
    CreateIndex: 0,
    ModifyIndex: row?.ModifyIndex ?? 0,
  };
  return { index: (await context.propose("backupSettingsSet", { settings })).index, nodes };
}

/** No error repeats a value, which may be a secret. */
function checkedSecrets(given: Setup, stored: BackupSecrets | undefined): BackupSecrets {
  const { Repository: written = stored?.Repository ?? "", Seed = stored?.Seed ?? "" } = given;
  const Environment = given.Environment ?? stored?.Environment ?? {};
  if (![written, Seed, ...Object.values(Environment)].every((value) => VALUE.test(value)))
    throw invalid("the repository and each variable can have 4,096 characters, and no control character");
  const Repository = written.replace(/\/+$/, "");
  const isUrl = /^(s3:(https?:\/\/)?[^\s/@:][^\s/@]*(?<!:)\/[^\s/]\S*|rest:https?:\/\/\S+)$/.test(Repository);
  if (!isUrl && !(Repository.startsWith("/") && !Repository.split("/").includes("..")))
    throw invalid(
      "-repository must be s3:URL/BUCKET, rest:URL, or the absolute path of a directory that all machines mount",
    );
  if (Object.keys(Environment).some((name) => !VARIABLES.includes(name)))
    throw invalid(`-env-file can set only ${VARIABLES.join(", ")}`);
  if (Repository.startsWith("s3:") && !(Environment["AWS_ACCESS_KEY_ID"] && Environment["AWS_SECRET_ACCESS_KEY"]))
    throw invalid("S3 needs -env-file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  if (Seed.length < 32) throw invalid("the cluster has no key for backups: give the key file with -key");
  return { Repository, Environment, Seed };
}

/** A key for which nothing can be sealed would stop the keyring. */
function checkedKey(text = ""): string {
  try {
    const publicKey = createPublicKey({ key: Buffer.from(text, "base64"), type: "spki", format: "der" });
    diffieHellman({ publicKey, privateKey: generateKeyPairSync("x25519").privateKey });
    return publicKey.export({ type: "spki", format: "der" }).toString("base64");
  } catch {
    throw invalid("PublicKey must be an X25519 key, in SPKI and base64");
  }
}

function checkedSchedule(given: Setup, stored: BackupSchedule): BackupSchedule {
  const schedule = { ...stored };
  for (const name of Object.keys(stored) as (keyof BackupSchedule)[]) schedule[name] = given[name] ?? stored[name];
  const { IntervalMs, ...kept } = schedule;
  if (IntervalMs < INTERVAL_MS.least || IntervalMs > INTERVAL_MS.most) throw invalid("-every must be from 1m to 744h");
  if (Object.values(kept).some((count) => count < 0 || count > KEPT_MAX))
    throw invalid(`-keep-daily, -keep-weekly and -keep-monthly must be from 0 to ${KEPT_MAX}`);
  return schedule;
}

async function testRepository(context: ServerContext, secrets: BackupSecrets, isInUse: boolean): Promise<string[]> {
  const { state, random } = context;
  const { signal } = new AbortController();
  const ofProbe = probeRepository(secrets);
  const ofState = backupStorageOf(context).open(repositoryOf(secrets, STATE_SET.Namespace), signal);
  const stored = savedVolumesIn(await listSnapshots(ofState, secrets));
  // The state of a new cluster would become the newest backup of the one that is to be restored.
  if (stored.some(({ FirstID }) => FirstID !== originOf(state)))
    throw invalid(
      "the repository has another cluster's backups: run `steppe backup restore-cluster`, or choose another path",
    );
  if (
    isInUse &&
    stored.length === 0 &&
    state.get("backupSets", jobKey(STATE_SET.Namespace, STATE_SET.Name))?.Saved.length
  )
    throw invalid("the repository has lost its backups: bring it back, or first run `steppe setup backup -destroy`");
  for (const repository of [backupStorageOf(context).open(ofProbe, signal), ofState])
    if (!(await repository.unlock())) await repository.create();
  const volumes = ({ ID }: Node): number => state.byIndex("hostVolumes", "byNode", ID).length;
  const nodes = [...state.scan("nodes")]
    .filter(({ ID, HTTPAddr }) => HTTPAddr !== "" && !isNodeSilent(state, ID))
    .sort((a, b) => volumes(b) - volumes(a))
    .slice(0, PROBED_NODES_MAX);
  const probe = async ({ ID, Name }: Node): Promise<string> => {
    const until = { timeMs: context.clock.nowMs() + PROBE_GRANT_MS };
    const Repository = repositoryForNode(context, ID, ofProbe, { canAdd: true, until });
    const work = { Slot: random.uuid(), Index: 0, Repository, Task: { Kind: "probe" } } as const;
    const [error] = (await workOnNode(context, ID, work, { signal, silenceMsMax: PROBE_SILENCE_MS })).Errors;
    if (error !== undefined) throw invalid(error);
    return Name;
  };
  return (await Promise.all(nodes.map(probe))).sort();
}
