import type { Intention, MeshAuthority, MeshRoots } from "@steppe/structs";
import { StatusError } from "@steppe/shared";

import { readBody } from "../connection.js";
import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import { askForConfirmation } from "../objects/confirmation.js";
import type { Query } from "../request.js";

/** Calls `/v1/connect/PATH` of Consul's API, which every agent also serves on its main port. */
async function call<T>({ api }: Invocation, line: string, query: Query = {}, body?: unknown): Promise<T> {
  const [method = "", path = ""] = line.split(" ");
  const incoming = await api.open(method, `/consul/v1/connect/${path}`, {
    query: { ...query, dc: api.region },
    headers: api.token ? { "x-consul-token": api.token } : {},
    body,
  });
  return JSON.parse((await readBody(incoming)) || "null") as T;
}

/** Consul's catalog accepts other names too, so those get only a warning. */
const SERVICE_NAME = /^([\w.-]+|\*)$/;

const pairOf = (invocation: Invocation) => ({ source: invocation.arg(0), destination: invocation.arg(1) });
const describe = (one: Intention): string => `${one.Action} ${one.SourceName} -> ${one.DestinationName}`;

async function intentionsTo(invocation: Invocation, name: string): Promise<Intention[]> {
  const query = { by: "destination", name };
  return Object.values(await call<Record<string, Intention[]>>(invocation, "GET intentions/match", query)).flat();
}

function findIntention(invocation: Invocation): Promise<Intention | undefined> {
  return call<Intention>(invocation, "GET intentions/exact", pairOf(invocation)).catch((error: unknown) => {
    if (error instanceof StatusError && error.statusCode === 404) return undefined;
    throw error;
  });
}

export async function listIntentions(invocation: Invocation): Promise<number> {
  const { out, flags } = invocation;
  const service = flags.text("service");
  const intentions = await (service
    ? intentionsTo(invocation, service)
    : call<Intention[]>(invocation, "GET intentions"));
  if (await invocation.printed(intentions)) return 0;
  if (intentions.length === 0)
    out.line("No intentions. With ACLs every call is then denied, and without them allowed.");
  else
    out.table(
      ["Source", "Destination", "Action", "Precedence", "Description"],
      intentions.map((one) => [one.SourceName, one.DestinationName, one.Action, one.Precedence, one.Description]),
    );
  return 0;
}

export async function setIntention(invocation: Invocation, Action: Intention["Action"]): Promise<number> {
  const pair = pairOf(invocation);
  const before = await findIntention(invocation);
  const Description = invocation.flags.text("description") ?? before?.Description;
  await call(invocation, "PUT intentions/exact", pair, { Action, Description, Meta: before?.Meta });
  invocation.out.line(
    `${before ? "Changed" : "Created"} the intention: ${Action} ${pair.source} -> ${pair.destination}`,
  );
  for (const name of [pair.source, pair.destination].filter((one) => !SERVICE_NAME.test(one)))
    invocation.note(
      `Warning: "${name}" is taken as the name of one service, so the intention probably matches none. ` +
        "Each side is one whole name, or '*'",
    );
  if (Action === "deny") invocation.note("Connections that are already open stay open.");
  return 0;
}

export async function createIntention(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  if (flags.switch("allow") && flags.switch("deny")) throw errors.invalid({ reason: "give either -allow or -deny" });
  const before = flags.switch("replace") ? undefined : await findIntention(invocation);
  if (before !== undefined)
    throw errors.invalid({ reason: `the intention exists already: ${describe(before)}; -replace replaces it` });
  return setIntention(invocation, flags.switch("deny") ? "deny" : "allow");
}

export async function deleteIntention(invocation: Invocation): Promise<number> {
  const pair = pairOf(invocation);
  const before = await findIntention(invocation);
  if (before === undefined)
    throw errors.invalid({ reason: `there is no intention from "${pair.source}" to "${pair.destination}"` });
  await call(invocation, "DELETE intentions/exact", pair);
  invocation.out.line(`Deleted the intention: ${describe(before)}`);
  return 0;
}

export async function checkIntention(invocation: Invocation): Promise<number> {
  const pair = pairOf(invocation);
  const { Allowed } = await call<{ Allowed: boolean }>(invocation, "GET intentions/check", pair);
  const intentions = await intentionsTo(invocation, pair.destination);
  const match = intentions.find(({ SourceName }) => SourceName === pair.source || SourceName === "*");
  if (!(await invocation.printed({ Allowed, Intention: match ?? null }))) {
    const reason = match
      ? `by the intention: ${describe(match)}`
      : `because no intention matches, and ACLs are ${Allowed ? "off" : "on"}`;
    invocation.out.line(`${Allowed ? "Allowed" : "Denied"} ${reason}`);
  }
  return Allowed ? 0 : 2;
}

const readSettings = (invocation: Invocation) =>
  call<Pick<MeshAuthority, "Config">>(invocation, "GET ca/configuration");

/** The first bytes of a fingerprint are enough to tell roots apart. */
const shortRootID = (id: string): string => id.replaceAll(":", "").slice(0, 8);

export async function showAuthority(invocation: Invocation): Promise<number> {
  const { out, flags } = invocation;
  await call(invocation, "PUT ca/create");
  const roots = await call<MeshRoots>(invocation, "GET ca/roots");
  if (flags.switch("pem")) {
    for (const { RootCert } of roots.Roots) out.line(RootCert.trimEnd());
    return 0;
  }
  const { Config } = await readSettings(invocation);
  if (await invocation.printed({ ...roots, Config })) return 0;
  out.pairs([
    ["Trust Domain", roots.TrustDomain],
    ["Leaf TTL", Config["LeafCertTTL"] ?? "72h"],
    ["Rotation Period", Config["RotationPeriod"] ?? "2160h"],
  ]);
  out.line();
  out.heading("Roots");
  out.table(
    ["ID", "State", "Valid From", "Valid Until"],
    roots.Roots.map((root) => [
      shortRootID(root.ID),
      root.Active ? "active" : "retired",
      root.NotBefore,
      root.NotAfter,
    ]),
  );
  return 0;
}

export async function rotateRoot(invocation: Invocation): Promise<number> {
  const revoke = invocation.flags.switch("revoke");
  const question = "Calls will fail until both of their ends have renewed their certificates. Revoke all roots?";
  if (revoke && !(await askForConfirmation(invocation, question))) return 1;
  const { ActiveRootID } = await call<MeshRoots>(invocation, "PUT ca/rotate", { revoke: revoke || undefined });
  invocation.out.line(`Root ${shortRootID(ActiveRootID)} now signs the certificates of services.`);
  invocation.out.line(
    revoke ? "No earlier root is trusted." : "The previous root is trusted until its certificates have expired.",
  );
  return 0;
}

export async function configureAuthority(invocation: Invocation): Promise<number> {
  const [leafTtl, period] = [invocation.flags.text("leaf-ttl"), invocation.flags.text("rotation-period")];
  if (!leafTtl && !period) throw errors.invalid({ reason: "give -leaf-ttl, -rotation-period or both" });
  const { Config: before } = await readSettings(invocation);
  const Config = { ...before, ...(leafTtl && { LeafCertTTL: leafTtl }), ...(period && { RotationPeriod: period }) };
  await call(invocation, "PUT ca/configuration", {}, { Provider: "consul", Config });
  invocation.out.line("Changed. Services keep their certificates until those are due for renewal.");
  return 0;
}
