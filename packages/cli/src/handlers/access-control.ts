import { nameFields } from "@steppe/structs/fields";

import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import { applyResource, pathOfFirst, printObject } from "./resources.js";
import { apiBody, parseRow, type Row } from "./specification.js";

async function show(invocation: Invocation, row: Row): Promise<number> {
  if (!(await invocation.printed(row))) printObject(invocation, row);
  return 0;
}

export async function bootstrapAcl(invocation: Invocation): Promise<number> {
  const [file] = invocation.args;
  const body = file === undefined ? undefined : { BootstrapSecret: invocation.readFile(file).trim() };
  return show(invocation, await invocation.api.put<Row>("/v1/acl/bootstrap", body));
}

export async function applyPolicy(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  const Name = invocation.arg(0);
  const Rules = invocation.readFile(invocation.arg(1));
  const jobId = flags.text("job");
  const JobACL = {
    JobID: jobId,
    Namespace: flags.text("namespace") ?? "default",
    Group: flags.text("group") ?? "",
    Task: flags.text("task") ?? "",
  };
  const body = { Name, Description: flags.text("description") ?? "", Rules, ...(jobId !== undefined && { JobACL }) };
  return applyResource(invocation, "policy", body, Name);
}

function tokenBody({ flags }: Invocation): Row {
  const links = flags
    .list("role-id")
    .map((ID) => ({ ID }))
    .concat(flags.list("role-name").map((Name) => ({ Name })) as never);
  return {
    ...(flags.has("name") && { Name: flags.text("name") }),
    ...(flags.has("type") && { Type: flags.text("type") }),
    ...(flags.has("policy") && { Policies: flags.list("policy") }),
    ...(links.length > 0 && { Roles: links }),
    ...(flags.has("global") && { Global: flags.switch("global") }),
    ...(flags.has("ttl") && { ExpirationTTL: flags.text("ttl") }),
  };
}

/** A new token, or with -accessor one that was made elsewhere and keeps its IDs: its secret is in a file, or comes by the standard input. */
export async function createToken(invocation: Invocation): Promise<number> {
  const { api, flags, args } = invocation;
  const body = { Type: "client", ...tokenBody(invocation) };
  const AccessorID = flags.text("accessor");
  if ((AccessorID === undefined) !== (args.length === 0))
    throw errors.usage({
      expected: "-accessor and a file with the secret, or neither",
      command: "steppe acl token create",
    });
  if (AccessorID === undefined) return show(invocation, await api.put<Row>("/v1/acl/token", body));
  const SecretID = invocation.readFile(invocation.arg(0)).trim();
  const path = `/v1/acl/token/${encodeURIComponent(AccessorID)}`;
  return show(invocation, await api.put<Row>(path, { ...body, AccessorID, SecretID }));
}

export async function updateToken(invocation: Invocation): Promise<number> {
  const accessor = invocation.arg(0);
  const before = await invocation.api.get<Row>(`/v1/acl/token/${accessor}`);
  const body = { ...before, ...tokenBody(invocation) };
  return show(invocation, await invocation.api.put<Row>(`/v1/acl/token/${accessor}`, body));
}

export async function ownToken(invocation: Invocation): Promise<number> {
  return show(invocation, await invocation.api.get<Row>("/v1/acl/token/self"));
}

export async function ownPolicies(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const rows = await api.get<{ Name: string; Description: string }[]>("/v1/acl/policy/self");
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) out.line("No policies found");
  else
    out.table(
      ["Name", "Description"],
      rows.map((row) => [row.Name, row.Description]),
    );
  return 0;
}

export async function writeRole(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const changes: Row = {
    ...(flags.has("name") && { Name: flags.text("name") }),
    ...(flags.has("description") && { Description: flags.text("description") }),
    ...(flags.has("policy") && { Policies: flags.list("policy").map((Name) => ({ Name })) }),
  };
  if (invocation.args.length === 0) return show(invocation, await api.put<Row>("/v1/acl/role", changes));
  const path = await pathOfFirst(invocation, "role");
  const before = await api.get<Row>(path);
  const kept = flags.switch("no-merge") ? { ID: before["ID"] } : before;
  return show(invocation, await api.put<Row>(path, { ...kept, ...changes }));
}

export async function writeAuthMethod(invocation: Invocation): Promise<number> {
  const { api, flags, command } = invocation;
  const Name = flags.text("name") ?? invocation.args[0];
  if (Name === undefined) throw errors.flagMissing({ flag: "name" });
  const config = flags.text("config");
  const body: Row = {
    Name,
    ...(flags.has("type") && { Type: flags.text("type")?.toUpperCase() }),
    ...(flags.has("token-locality") && { TokenLocality: flags.text("token-locality") }),
    ...(flags.has("max-token-ttl") && { MaxTokenTTL: flags.text("max-token-ttl") }),
    ...(flags.has("token-name-format") && { TokenNameFormat: flags.text("token-name-format") }),
    ...(flags.has("default") && { Default: flags.switch("default") }),
    ...(config !== undefined && { Config: await methodConfiguration(invocation, config) }),
  };
  const create = command.name.endsWith("create");
  const path = create ? "/v1/acl/auth-method" : `/v1/acl/auth-method/${encodeURIComponent(Name)}`;
  const before = create ? {} : await api.get<Row>(path);
  return show(invocation, await api.put<Row>(path, { ...before, ...body }));
}

/** JSON, or a file of it with an @ before its name. */
async function methodConfiguration(invocation: Invocation, given: string): Promise<Row> {
  const { AuthMethodConfigSchema } = await import("@steppe/structs");
  const names = Object.keys(AuthMethodConfigSchema.properties);
  const path = given.startsWith("@") ? given.slice(1) : "-config";
  const text = given.startsWith("@") ? invocation.readFile(path) : given;
  return apiBody(await parseRow(path, text), nameFields(Object.fromEntries(names.map((name) => [name, name]))), path);
}

export async function writeBindingRule(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const [ruleId] = invocation.args;
  const changes: Row = {
    ...(flags.has("auth-method") && { AuthMethod: flags.text("auth-method") }),
    ...(flags.has("description") && { Description: flags.text("description") }),
    ...(flags.has("selector") && { Selector: flags.text("selector") }),
    ...(flags.has("bind-type") && { BindType: flags.text("bind-type") }),
    ...(flags.has("bind-name") && { BindName: flags.text("bind-name") }),
  };
  if (ruleId === undefined) return show(invocation, await api.put<Row>("/v1/acl/binding-rule", changes));
  const before = await api.get<Row>(`/v1/acl/binding-rule/${ruleId}`);
  return show(invocation, await api.put<Row>(`/v1/acl/binding-rule/${ruleId}`, { ...before, ...changes }));
}
