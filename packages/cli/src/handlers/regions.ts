import { NS_PER_MS } from "@steppe/shared";
import type { ReplicationStatus } from "@steppe/structs";

import { errors } from "../errors.js";
import { shortId, spanText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { askForConfirmation, hasYesFlag, prompt } from "../objects/confirmation.js";
import { wait, waitingFor } from "../waiting/wait.js";

/** The servers compare their own clocks more strictly. Beyond this, certificates look invalid to this machine. */
const CLOCK_SKEW_MS_MAX = 240_000;
const FIRST_COPY_MS_MAX = 60_000;
const FEDERATE_TIMEOUT_MS = 120_000;

export async function federate(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const { parseClusterToken, verifyCluster } = await import("../objects/cluster-token.js");
  const token = parseClusterToken(invocation.arg(0) === "-" ? invocation.readFile("-") : invocation.arg(0));
  if (token.role !== "region")
    throw errors.invalid({
      reason: `the token is for a ${token.role}: run \`steppe cluster token create region\` in the other cluster`,
    });
  invocation.note(`Checking the cluster at ${token.servers.join(", ")}`);
  const { region, server, root } = await verifyCluster(token, CLOCK_SKEW_MS_MAX);
  invocation.note(`Checking names, clocks, ports and policies with region ${region}`);
  const body = { Region: region, Server: server, Root: root, Secret: token.secret };
  const { Region, Shared, LocalTokens } = await api.request("federateCluster", {
    body,
    timeoutMs: FEDERATE_TIMEOUT_MS,
  });
  printList(invocation, "These are now shared with all regions:", Shared);
  printList(invocation, `These tokens were global, and stay valid in region ${Region} only:`, LocalTokens);
  const status = await wait<ReplicationStatus>(invocation, async (state) => {
    const now = await api.request("getReplicationStatus");
    if (now.UpToDate) return now;
    if (!state.hasLasted(FIRST_COPY_MS_MAX)) return waitingFor(`the first copy from region ${region}`);
    throw errors.invalid({
      reason: `the regions are federated, but the first copy has not succeeded: ${now.Error || "no response"}. The servers keep trying. If either cluster was restored, repeat this command with a new token`,
    });
  });
  const authority = status.AuthoritativeRegion;
  out.line(`Regions ${Region} and ${region} are federated. Region ${authority} is the authoritative one.`);
  out.line(`For a token that is valid in all regions, run this in region ${authority}:`);
  out.line("\n  steppe cluster invite -global -management NAME");
  printKept(invocation, status);
  return 0;
}

export async function listRegions(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const [stored, Replication, { Members }] = await Promise.all([
    api.request("listClusterRegions"),
    api.request("getReplicationStatus"),
    api.request("listMembers"),
  ]);
  const members = (Members ?? []).filter(({ Status }) => Status !== "left");
  const present = stored.filter(({ Removed }) => !Removed);
  const names = new Set([...present.map(({ Name }) => Name), ...members.map(({ Tags }) => Tags?.["region"] ?? "")]);
  const Regions = [...names].sort().map((Name) => {
    const row = present.find((region) => region.Name === Name);
    const servers = members.filter(({ Tags }) => Tags?.["region"] === Name);
    return {
      Name,
      ClusterID: row?.ClusterID ?? "",
      Authoritative: Name === Replication.AuthoritativeRegion,
      Servers: servers.length || (row?.Servers.length ?? 0),
      Responding: servers.filter(({ Status }) => Status === "alive").length,
      BlockedTokens: row?.BlockedTokens ?? [],
    };
  });
  if (await invocation.printed({ Regions, Replication })) return 0;
  out.table(
    ["Region", "Cluster", "Authoritative", "Servers Responding"],
    Regions.map((row) => [row.Name, shortId(row.ClusterID), row.Authoritative, `${row.Responding} of ${row.Servers}`]),
  );
  const { Region: own, AuthoritativeRegion: authority } = Replication;
  if (authority === "" || authority === own) return 0;
  out.line(`\nThe copy of tokens, policies and namespaces in region ${own} ${copyText(Replication)}`);
  printKept(invocation, Replication);
  return 0;
}

function copyText({ UpToDate, Error: reason, FailingSinceMs }: ReplicationStatus): string {
  if (reason === "") return UpToDate ? "is up to date." : "is being made.";
  return `lags by ${spanText(Math.max(1000, Date.now() - FailingSinceMs) * NS_PER_MS)}: ${reason}`;
}

function printList({ out }: Invocation, heading: string, items: readonly string[]): void {
  if (items.length > 0) out.line([heading, ...items].join("\n  "));
}

function printKept(invocation: Invocation, { Kept, AuthoritativeRegion: authority }: ReplicationStatus): void {
  if (Kept.length === 0) return;
  printList(invocation, `\nRegion ${authority} has never seen these changes, so this region keeps them:`, Kept);
  invocation.out.line(`Repeat those that you want in region ${authority}. Then run: steppe cluster region accept`);
}

export async function promoteRegion(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const { Region: own, AuthoritativeRegion: before } = await api.request("getReplicationStatus");
  const changes = before !== own && before !== "";
  if (changes && !(await askForConfirmation(invocation, `Make region ${own} authoritative, in place of ${before}?`)))
    throw errors.declined({ id: own });
  await api.request("promoteRegion", { query: { force: flags.switch("force") } });
  out.line(`Region ${own} is the authoritative one. The other regions follow it as soon as they reach it.`);
  if (changes) out.line(`If region ${before} is lost for good: steppe cluster region remove ${before}`);
  return 0;
}

export async function removeRegion(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = invocation.arg(0);
  if (!(await askForConfirmation(invocation, `Remove the region ${name}?`))) throw errors.declined({ id: name });
  await api.request("removeRegion", { name, query: { force: flags.switch("force") } });
  out.line(`The region ${name} was removed. Its jobs and its data are untouched.`);
  out.line("Its servers' disks hold the global tokens: erase the disks, or replace the tokens.");
  return 0;
}

export async function acceptReplication(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const { Region: own, AuthoritativeRegion: authority, Kept } = await api.request("getReplicationStatus");
  const isConfirmed = hasYesFlag(invocation);
  if (Kept.length === 0) {
    out.line(`Region ${own} keeps nothing that differs from the authoritative region.`);
    return 0;
  }
  printList(
    invocation,
    `In region ${own}, these will be as in region ${authority}, or deleted if it lacks them:`,
    Kept,
  );
  out.line("A token that was deleted only here will work again.");
  if (!isConfirmed && !(await prompt("Continue?"))) throw errors.declined({ id: own });
  await api.request("acceptReplication");
  out.line("They are replaced with the next copy, which `steppe cluster region list` shows.");
  return 0;
}

export async function blockToken(invocation: Invocation): Promise<number> {
  await invocation.api.request("blockAclToken", { accessor: invocation.arg(0) });
  invocation.out.line("The token is deleted in this region. Each other region deletes it when it reaches this one.");
  return 0;
}
