// The commands that need only the key file and the repository.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";

import { findSavedState, repositoryOf } from "@steppe/agent";
import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import type { BackupSecrets } from "@steppe/structs";

import { errors } from "../../errors.js";
import { refuseDash } from "../../file.js";
import { shellQuoted, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { withProgressLine } from "../../progress-line.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { givenPlace, type KeyFile, keyPathOf, readKeyFile, seedOf } from "./key-file.js";
import { requireReplaceable, restoreFile, writeAtomically } from "./snapshots.js";
import { savedAgeText } from "./status.js";

const NODES_MS_MAX = 60_000;

function secretsOf({ flags }: Invocation): KeyFile & BackupSecrets {
  const file = readKeyFile(keyPathOf(flags));
  return { ...file, ...givenPlace(flags), Seed: seedOf(file.key) };
}

export function printEnvironment(invocation: Invocation): number {
  const { flags, out } = invocation;
  const namespace = flags.switch("state") ? "" : flags.text("namespace") || "default";
  const { Location, Password, Environment } = repositoryOf(secretsOf(invocation), namespace);
  for (const [name, value] of Object.entries({
    RESTIC_REPOSITORY: Location,
    RESTIC_PASSWORD: Password,
    ...Environment,
  }))
    if (/^\w+$/.test(name)) out.line(`export ${name}=${shellQuoted(value)}`);
  return 0;
}

/** Prints the backup's age, and returns the function that writes it to a file. */
async function findState(invocation: Invocation, secrets: BackupSecrets): Promise<(path: string) => Promise<void>> {
  const stopped = new AbortController();
  const { saved, download } = await findSavedState(secrets, invocation.flags.text("at"), stopped.signal);
  invocation.out.line(
    `The cluster's state: backup ${saved.BackupID} of ${timeText(saved.TimeMs * NS_PER_MS)} (${savedAgeText(saved)})`,
  );
  return async (path) => {
    const stream = new PassThrough();
    const downloaded = download(stream).then(
      () => stream.end(),
      (error: unknown) => stream.destroy(error as Error),
    );
    await withProgressLine((show) => writeAtomically(path, stream, show)).finally(() => stopped.abort());
    await downloaded;
  };
}

export async function fetchState(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  refuseDash(path, "the file for the state");
  await requireReplaceable(path);
  await (
    await findState(invocation, secretsOf(invocation))
  )(path);
  invocation.out.line(`State file written to ${path}`);
  return 0;
}

const isReady = ({ Status }: { Status: string }): boolean => Status === "ready";

/** The restored state lacks the new nodes until their next heartbeats. */
function awaitNodes(invocation: Invocation, ids: readonly string[]): Promise<unknown> {
  return wait(invocation, async (state) => {
    const nodes = await invocation.api.request("listNodes").catch(() => undefined);
    const areBack = ids.every((id) => nodes?.some((node) => node.ID === id && isReady(node)));
    return areBack || state.hasLasted(NODES_MS_MAX) || waitingFor("the nodes to register again");
  });
}

export async function restoreCluster(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const secrets = secretsOf(invocation);
  const [isForced, isOldOff] = [flags.switch("force"), flags.switch("old-cluster-is-off")];
  const isDrill = flags.switch("drill");
  const jobs = await api.request("listJobs", { query: { namespace: "*", per_page: 1 } });
  // For a drill the leader decides, because it knows whether the jobs are those of an earlier drill.
  if (jobs.length > 0 && !isForced && !isDrill)
    throw errors.invalid({
      reason:
        "this cluster has jobs. If it is restored already, go on with `steppe backup restore`. To replace its whole state, add -force",
    });
  const download = await findState(invocation, secrets);
  if (!isOldOff && !isDrill)
    throw errors.invalid({
      reason:
        "this cluster would run all jobs of the old one, with their secrets. If the old servers are off, add -old-cluster-is-off. For a trial, add -drill",
    });
  const nodeIDs = (await api.request("listNodes")).filter(isReady).map(({ ID }) => ID);
  const directory = await mkdtemp(join(tmpdir(), "steppe-state-"));
  try {
    await download(join(directory, "state.snap"));
    await restoreFile(invocation, join(directory, "state.snap"), [secrets.key]);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  await awaitNodes(invocation, nodeIDs);
  out.line("The old cluster's tokens are valid again. Next, for the volumes whose nodes are lost:");
  // Only the token of a server's root outlasts the restore.
  const { Sets = [] } =
    (await api.request("getBackupStatus", { query: { namespace: "*" } }).catch(() => undefined)) ?? {};
  const sets = Map.groupBy(
    Sets.filter(({ Namespace, Volumes }) => Namespace !== "" && Volumes.length > 0),
    ({ Namespace }) => Namespace,
  );
  for (const [namespace, own] of sets.size > 0 ? sets : new Map([["default", [{ Name: "NAME" }]]])) {
    const names = own.map(({ Name }) => (/^\w[\w.@-]*$/.test(Name) ? Name : shellQuoted(Name)));
    out.line(`  steppe backup restore${namespaceFlag(namespace)} ${names.join(" ")} -node NODE -old-node-is-off`);
  }
  if (!isDrill) out.line("  steppe setup backup -resume");
  return 0;
}
