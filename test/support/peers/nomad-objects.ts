// Every object that clients such as Terraform write to Nomad's API and then compare with what they read.
import { generateKeyPairSync } from "node:crypto";

import type { Target } from "./target.js";

type Json = Record<string, unknown>;

export interface ApiObject {
  /** The rows of the endpoint table that write it. */
  readonly endpoints: readonly string[];
  /** The path that creates it. */
  readonly create: string;
  /** The path of the object, given the response that created it. */
  readonly path: (created: Json) => string;
  /** The fields that every write has. */
  readonly required: Json;
  /** The other fields, with `text` in each free-form value. */
  readonly optional: (text: string) => Json;
  /** Where the response to a read has the object. */
  readonly inside?: string;
  /** It always exists. */
  readonly permanent?: true;
}

const { publicKey, privateKey } = generateKeyPairSync("rsa", {
  modulusLength: 2048,
  publicKeyEncoding: { type: "spki", format: "pem" },
  privateKeyEncoding: { type: "pkcs1", format: "pem" },
});
const RULES = 'node { policy = "read" }';
const method = (Name: string, Type: string, Config: Json) => ({
  Name,
  Type,
  TokenLocality: "local",
  MaxTokenTTL: "10m0s",
  Config,
});
const OIDC = { OIDCDiscoveryURL: "http://127.0.0.1:1", OIDCClientID: "c", AllowedRedirectURIs: ["http://127.0.0.1:2"] };
const named = (path: string) => ({ create: path, path: () => path });
const authMethod = (name: string) => ({
  endpoints: ["createAuthMethod", "updateAuthMethod"],
  create: "/v1/acl/auth-method",
  path: () => `/v1/acl/auth-method/${name}`,
});

export const NOMAD_OBJECTS: Readonly<Record<string, ApiObject>> = {
  namespace: {
    endpoints: ["putNamespace", "createNamespace"],
    ...named("/v1/namespace/one"),
    required: { Name: "one" },
    optional: (text) => ({
      Description: text,
      Meta: { key: text },
      Capabilities: {
        EnabledTaskDrivers: ["docker"],
        DisabledTaskDrivers: ["raw_exec"],
        EnabledNetworkModes: ["host"],
      },
    }),
  },
  "node pool": {
    endpoints: ["putNodePool", "createNodePool"],
    ...named("/v1/node/pool/one"),
    required: { Name: "one" },
    optional: (text) => ({ Description: text, Meta: { key: text }, NodeIdentityTTL: 7200e9 }),
  },
  variable: {
    endpoints: ["putVariable"],
    ...named("/v1/var/some/path"),
    required: { Namespace: "default", Path: "some/path", Items: { always: "1" } },
    optional: (text) => ({ Items: { always: "1", key: text } }),
  },
  policy: {
    endpoints: ["putAclPolicy"],
    ...named("/v1/acl/policy/one"),
    required: { Name: "one", Rules: RULES },
    optional: (text) => ({ Description: text, JobACL: { Namespace: "default", JobID: "j", Group: "g", Task: "t" } }),
  },
  "policy of a namespace's workloads": {
    endpoints: ["putAclPolicy"],
    ...named("/v1/acl/policy/two"),
    required: { Name: "two", Rules: RULES },
    optional: () => ({ JobACL: { Namespace: "default", JobID: "", Group: "", Task: "" } }),
  },
  role: {
    endpoints: ["createAclRole", "updateAclRole"],
    create: "/v1/acl/role",
    path: ({ ID }) => `/v1/acl/role/${ID}`,
    required: { Name: "one", Policies: [{ Name: "base" }] },
    optional: (text) => ({ Description: text }),
  },
  token: {
    endpoints: ["createAclToken", "updateAclToken"],
    create: "/v1/acl/token",
    path: ({ AccessorID }) => `/v1/acl/token/${AccessorID}`,
    required: { Type: "client", Policies: ["base"] },
    optional: (text) => ({ Name: text, Roles: [{ Name: "base" }] }),
  },
  "JWT auth method": {
    ...authMethod("jwt"),
    required: method("jwt", "JWT", { JWTValidationPubKeys: [publicKey] }),
    optional: (text) => ({
      Default: true,
      Config: {
        JWTValidationPubKeys: [publicKey],
        BoundAudiences: [text],
        BoundIssuer: [text],
        SigningAlgs: ["RS256"],
        ExpirationLeeway: "1m0s",
        ClaimMappings: { claim: text },
        ListClaimMappings: { claims: text },
      },
    }),
  },
  "OIDC auth method": {
    ...authMethod("oidc"),
    required: method("oidc", "OIDC", OIDC),
    optional: (text) => ({
      Config: {
        ...OIDC,
        OIDCScopes: [text],
        OIDCEnablePKCE: true,
        VerboseLogging: true,
        OIDCClientAssertion: { KeySource: "private_key", PrivateKey: { PemKey: privateKey, KeyID: "k" } },
      },
    }),
  },
  "binding rule": {
    endpoints: ["createBindingRule", "updateBindingRule"],
    create: "/v1/acl/binding-rule",
    path: ({ ID }) => `/v1/acl/binding-rule/${ID}`,
    required: { AuthMethod: "base", Description: "", Selector: "", BindType: "policy", BindName: "base" },
    optional: (text) => ({ Description: text, Selector: "engineering in list.roles", BindType: "role", BindName: "x" }),
  },
  "scheduler configuration": {
    endpoints: ["setSchedulerConfiguration"],
    ...named("/v1/operator/scheduler/configuration"),
    inside: "SchedulerConfig",
    permanent: true,
    required: { SchedulerAlgorithm: "binpack" },
    optional: () => ({
      SchedulerAlgorithm: "spread",
      MemoryOversubscriptionEnabled: true,
      PreemptionConfig: { BatchSchedulerEnabled: true },
    }),
  },
};

/** Creates the objects that others refer to. */
export async function createBase(target: Target): Promise<void> {
  await write(target, "/v1/acl/policy/base", { Name: "base", Rules: RULES });
  await write(target, "/v1/acl/role", { Name: "base", Policies: [{ Name: "base" }] });
  await write(target, "/v1/acl/auth-method", method("base", "JWT", { JWTValidationPubKeys: [publicKey] }));
}

async function write(target: Target, path: string, body: Json): Promise<Json> {
  const response = await target.request(`PUT ${path}`, body);
  const text = await response.text();
  if (!response.ok) throw new Error(`PUT ${path}: ${response.status} ${text}`);
  return text === "" ? {} : JSON.parse(text);
}

const VOLATILE = /^((Create|Modify)(Index|Time)|Hash|(Accessor|Secret)?ID|ClientSecret)$/;
const withoutVolatile = (value: unknown): Json =>
  JSON.parse(JSON.stringify(value, (key, inner) => (VOLATILE.test(key) ? undefined : inner)));

/** Takes an object through its life, and returns what each step reads back. */
export async function readBack(target: Target, object: ApiObject, text: string) {
  const { create, required, inside, permanent } = object;
  const created = await write(target, create, required);
  const path = object.path(created);
  const ids = { ID: created["ID"], AccessorID: created["AccessorID"] };
  const read = async (): Promise<Json> => {
    const response = await target.json<Json>(`GET ${path}`);
    return inside === undefined ? response : (response[inside] as Json);
  };
  const update = async (body: Json) => withoutVolatile(await write(target, path, { ...ids, ...body }).then(read));
  const minimal = withoutVolatile(await read());
  const full = await update({ ...required, ...object.optional(text) });
  const emptied = await update(required);
  const rewritten = await update(await read());
  if (!permanent) await target.text(`DELETE ${path}`);
  const missing = permanent ? "" : await target.text(`GET ${path}`);
  return { minimal, full, emptied, rewritten, missing };
}
