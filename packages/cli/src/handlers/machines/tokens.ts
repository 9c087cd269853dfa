import type { BodyOf } from "@steppe/api";
import { NS_PER_MS } from "@steppe/shared";
import type { JoinToken } from "@steppe/structs";
import { joinTokenID } from "@steppe/agent/machine-setup";

import type { Connection } from "../../connection.js";
import { contextServers } from "../../context-refresh.js";
import { errors } from "../../errors.js";
import { idText, shortId, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { formatClusterToken, parseClusterToken } from "../../objects/cluster-token.js";

export const OUTDATED_INVITATIONS =
  "Note: stored invitations, as in a pipeline, name only the servers of their day, unless they have the cluster's DNS name. Replace them with `steppe cluster invite`";

/** The authority is read first, so that a cluster without one is left without a useless secret. */
async function withClusterToken(api: Connection, role: string, createSecret: () => Promise<string>): Promise<string> {
  const authority = await api.request("getClusterAuthority");
  // A machine chooses its own address by the route to a server, and the DNS name may lead to a public address.
  const servers = role === "user" ? contextServers(authority) : authority.Servers;
  return formatClusterToken({ role, servers, rootID: authority.ActiveRootID, secret: await createSecret() });
}

export const newJoinToken = (api: Connection, body: BodyOf<"createJoinToken"> & { Role: string }): Promise<string> =>
  withClusterToken(api, body.Role, async () => (await api.request("createJoinToken", { body })).Secret);

export async function createJoinToken(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const [uses, isReusable] = [flags.number("uses") ?? 1, flags.switch("reusable")];
  if (isReusable && flags.has("uses")) throw errors.invalid({ reason: "give either -uses or -reusable" });
  if (!Number.isSafeInteger(uses) || uses < 1)
    throw errors.flagValue({ flag: "uses", expected: "1 or more", value: uses });
  if (flags.duration("ttl") === 0) throw errors.flagValue({ flag: "ttl", expected: "1s to 8760h", value: 0 });
  const token = await newJoinToken(api, {
    Role: invocation.arg(0),
    UsesMax: isReusable ? 0 : uses,
    TTL: flags.duration("ttl") ?? 0,
    NodePool: flags.text("node-pool") ?? "",
    Ephemeral: flags.switch("ephemeral"),
  });
  const pool = flags.text("node-pool");
  if (pool && (await api.find("getNodePool", { name: pool })) === undefined)
    invocation.note(`Warning: there is no node pool "${pool}" yet. The first machine creates it`);
  out.line(
    flags.switch("quiet") ? token : `steppe cluster ${invocation.arg(0) === "region" ? "federate" : "join"} ${token}`,
  );
  return 0;
}

export async function listJoinTokens(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const tokens = (await api.request("listJoinTokens")).sort((a, b) => a.CreateIndex - b.CreateIndex);
  if (await invocation.printed(tokens)) return 0;
  const rows = tokens.map((token) => [
    idText(token.ID, verbose),
    token.Role,
    token.NodePool || "default",
    `${token.Uses} of ${token.UsesMax || "any"}`,
    timeText(token.ExpiryTimeMs * NS_PER_MS),
    statusOf(token),
  ]);
  if (rows.length === 0) out.line("No join tokens found");
  else out.table(["ID", "Role", "Node Pool", "Uses", "Expires", "Status"], rows);
  return 0;
}

function statusOf({ Revoked, ExpiryTimeMs, Uses, UsesMax }: JoinToken): string {
  if (Revoked) return "revoked";
  if (UsesMax > 0 && Uses >= UsesMax) return "used";
  return ExpiryTimeMs <= Date.now() ? "expired" : "valid";
}

export async function revokeJoinToken(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const argument = invocation.arg(0);
  const given = argument.startsWith("steppe1.") ? joinTokenID(parseClusterToken(argument).secret) : argument;
  const token = (await api.request("listJoinTokens")).find(({ ID }) => ID === given || shortId(ID) === given);
  if (token === undefined)
    throw errors.invalid({ reason: "no such join token: `steppe cluster token list` shows their IDs" });
  await api.request("revokeJoinToken", { id: token.ID });
  out.line(`Join token ${shortId(token.ID)} is revoked. The machines that have joined with it stay.`);
  return 0;
}

/** Creates an ACL token, and prints the command that stores it on another machine. */
export async function invite(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const [Policies, isManagement] = [[...flags.list("policy")], flags.switch("management")];
  if (isManagement === Policies.length > 0) throw errors.invalid({ reason: "give either -policy NAME or -management" });
  if (flags.switch("quiet") && flags.has("namespace"))
    throw errors.invalid({ reason: "the token names no namespace: give -namespace to `steppe context add` instead" });
  for (const name of Policies)
    if ((await api.find("getAclPolicy", { name })) === undefined)
      throw errors.invalid({ reason: `there is no policy "${name}"` });
  const Type = isManagement ? "management" : "client";
  const body = {
    Name: invocation.arg(0),
    Type,
    Policies,
    Global: flags.switch("global"),
    ExpirationTTL: flags.text("ttl") ?? "",
  };
  const token = await withClusterToken(
    api,
    "user",
    async () => (await api.request("createAclToken", { body })).SecretID,
  );
  const namespace = flags.has("namespace") ? `-namespace ${flags.text("namespace")} ` : "";
  out.line(flags.switch("quiet") ? token : `steppe context add ${namespace}default ${token}`);
  return 0;
}
