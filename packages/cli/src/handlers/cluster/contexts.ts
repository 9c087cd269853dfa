import { existsSync } from "node:fs";
import { resolve } from "node:path";

import { connectionSettings, givenSettings, tlsOptions, VARIABLES } from "../../connection-settings.js";
import { Connection } from "../../connection.js";
import { contextServers, refreshContext } from "../../context-refresh.js";
import {
  type Context,
  contextFile,
  contextNames,
  currentContextName,
  deleteContext,
  readContext,
  selectContext,
  writeContext,
} from "../../contexts.js";
import { errors } from "../../errors.js";
import { shellQuoted } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";

/** Certificates are backdated by five minutes. */
const CLOCK_SKEW_MS_MAX = 240_000;
const CONSUL_PORT = "8500";

type NewContext = Omit<Context, "name"> & { readonly authority: string | undefined };

/** Stores a context after it has worked once, and selects it. */
export async function addContext(invocation: Invocation): Promise<number> {
  const { args, flags, out } = invocation;
  const name = invocation.arg(0);
  if (name.startsWith("steppe1.")) throw errors.usage({ expected: "NAME [TOKEN]", command: "steppe context add" });
  const earlier = existsSync(contextFile(name)) && !flags.switch("force") ? readContext(name) : undefined;
  const { authority, ...context } = await (args.length > 1 ? fromToken(invocation) : fromFlags(invocation));
  const isSame =
    earlier?.flags["token"] === context.flags["token"] &&
    context.addresses.some((one) => earlier?.addresses.includes(one));
  if (earlier !== undefined && !isSame)
    throw errors.invalid({ reason: `the context "${name}" exists: choose another name, or replace it with -force` });
  await writeContext({ name, ...context }, authority);
  out.line(`Stored the context "${name}": ${context.addresses.join(", ")}`);
  return useContext(invocation);
}

async function fromToken(invocation: Invocation): Promise<NewContext> {
  const { flags } = invocation;
  const { clusterTokenOf, verifyCluster } = await import("../../objects/cluster-token.js");
  const token = clusterTokenOf(invocation, invocation.arg(1));
  if (token.role !== "user")
    throw errors.invalid({
      reason: `the token adds a ${token.role}: \`steppe cluster invite\` makes one for a workstation`,
    });
  const cluster = await verifyCluster(token, CLOCK_SKEW_MS_MAX);
  const api = cluster.connect(cluster.server, token.secret);
  const authority = await api.request("getClusterAuthority");
  const followsServers = !flags.has("address");
  return {
    addresses: (followsServers ? contextServers(authority) : token.servers).map((server) => `https://${server}`),
    flags: { ...api.settings.values, namespace: flags.text("namespace"), region: flags.text("region") },
    refresh: { addresses: followsServers, lastMs: Date.now() },
    authority: authority.RootCertificates,
  };
}

async function fromFlags({ flags }: Invocation): Promise<NewContext> {
  // With -address, the variables may be those of another cluster.
  const settings = givenSettings(flags, !flags.has("address"));
  if (settings.addresses.length === 0)
    throw errors.invalid({ reason: "give a token from `steppe cluster invite`, or -address with -ca-cert and -token" });
  if (settings.skipVerify) throw errors.invalid({ reason: "a context always verifies the server: give -ca-cert" });
  await new Connection(settings).request("listRegions");
  const { "client-cert": cert, "client-key": key } = settings.values;
  const files = { "ca-path": undefined, "client-cert": cert && resolve(cert), "client-key": key && resolve(key) };
  return {
    addresses: settings.addresses,
    flags: { ...settings.values, ...files },
    authority: tlsOptions(settings).ca?.join("\n"),
  };
}

export async function useContext(invocation: Invocation): Promise<number> {
  const { name } = readContext(invocation.arg(0));
  await selectContext(name);
  invocation.out.line(`The current context is "${name}"`);
  warnOfVariables(invocation);
  return 0;
}

function warnOfVariables(invocation: Invocation): void {
  const names = ["ADDR", ...Object.values(VARIABLES)].flatMap((name) => [`STEPPE_${name}`, `NOMAD_${name}`]);
  const set = [...names, "STEPPE_CONTEXT"].filter((name) => process.env[name]?.trim());
  if (set.length > 0) invocation.note(`Warning: these variables win over the current context: ${set.join(" ")}`);
}

export async function unsetContext({ out }: Invocation): Promise<number> {
  await selectContext(undefined);
  out.line("No context is selected");
  return 0;
}

export async function removeContext(invocation: Invocation): Promise<number> {
  await deleteContext(invocation.arg(0));
  invocation.out.line(
    `Deleted the context "${invocation.arg(0)}". Its token stays valid until \`steppe acl token delete\`.`,
  );
  return 0;
}

export async function listContexts(invocation: Invocation): Promise<number> {
  const contexts = contextNames()
    .map(readContext)
    .map(({ name, addresses, flags }) => ({
      Name: name,
      Current: name === currentContextName(),
      Namespace: flags["namespace"] ?? "default",
      Addresses: addresses,
    }));
  if (await invocation.printed(contexts)) return 0;
  const rows = contexts.map(({ Name, Current, Namespace, Addresses }) => [
    Name,
    Current,
    Namespace,
    Addresses.join(" "),
  ]);
  if (rows.length === 0) invocation.out.line("No contexts found");
  else invocation.out.table(["Name", "Current", "Namespace", "Addresses"], rows);
  if (rows.length > 0) warnOfVariables(invocation);
  return 0;
}

/** Prints a context as shell commands. They also unset what it lacks, so nothing of another cluster stays. */
export async function printVariables({ args, flags, out }: Invocation): Promise<number> {
  const name = args[0] ?? flags.text("context") ?? currentContextName();
  if (name === undefined)
    throw errors.invalid({ reason: "no context is selected: name one, or add one with `steppe context add`" });
  flags.add("context", name);
  const api = new Connection(connectionSettings(flags));
  await refreshContext(api);
  const [address, { values }] = [await api.chooseAddress(), api.settings];
  const consulUrl = Object.assign(new URL(address), { port: CONSUL_PORT });
  const variables: Record<string, string | undefined> = {
    NOMAD_ADDR: address,
    ...Object.fromEntries(
      Object.entries(VARIABLES).map(([flag, variable]) => [
        `NOMAD_${variable}`,
        values[flag as keyof typeof VARIABLES],
      ]),
    ),
    CONSUL_HTTP_ADDR: api.socketPath === undefined ? consulUrl.origin : undefined,
    CONSUL_HTTP_TOKEN: values.token,
    CONSUL_CACERT: values["ca-cert"],
    CONSUL_CLIENT_CERT: values["client-cert"],
    CONSUL_CLIENT_KEY: values["client-key"],
    CONSUL_TLS_SERVER_NAME: values["tls-server-name"],
  };
  for (const [variable, value] of Object.entries(variables))
    if (value !== undefined) out.line(`export ${variable}=${shellQuoted(value)}`);
  out.line(["unset", ...Object.keys(variables).filter((variable) => variables[variable] === undefined)].join(" "));
  return 0;
}
