// Imports of Consul's objects for `steppe migrate`. Each value is the object as Consul returns it.
import { admitAuthMethod, copiedToken } from "@steppe/access";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import {
  importErrors,
  type Importers,
  importObjects,
  type ImportScope,
  isOwnObject,
  requireAuthoritative,
  type ServerContext,
} from "@steppe/server-context";
import { caselessName, type ImportValue, type ReadView } from "@steppe/state";
import { type ConsulGrants, type KeyValue, taskRoleName, TokenType } from "@steppe/structs";

import { admitGrants, admitPolicy, admitRole } from "../access/admission.js";
import { admitBindingRule, methodRequest } from "../access/auth-methods.js";
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID } from "../access/grants.js";
import { parseRules, type Resource } from "../access/rules.js";
import { isManaged } from "../catalog-names.js";
import { checkRow, limitChecks, nodeRow, serviceRow } from "../catalog-rows.js";
import { errors } from "../errors.js";
import { Fields } from "../fields.js";
import { flagsOf, VALUE_BYTES_MAX } from "./keys/kv.js";
import { parseConfigEntry, warningOf } from "./mesh/config-entries.js";
import { parseQuery } from "./services/prepared-queries.js";

const INDEXES = { CreateIndex: 0, ModifyIndex: 0 };
const SHARED = { acl: true, replicated: true } as const;

/** What a rule of Consul allows here beyond Consul's data, because both APIs have the same tokens and servers. */
const SHARED_RIGHTS: Partial<Record<Resource, string>> = {
  acl: "manages the tokens of Nomad's API",
  operator: "manages the servers that run the jobs",
  keyring: "manages the gossip keys of the servers that run the jobs",
};

const refuse = (reason: string): Error => importErrors.importRefused({ reason });

const IMPORTERS: Importers = {
  consulPolicy: {
    ...SHARED,
    admit: (value, { context, note }) => {
      const fields = new Fields(value);
      const row = admitPolicy(fields, fields.text("ID"));
      for (const { resource, access } of parseRules(row.Rules)) {
        const right = access === "write" ? SHARED_RIGHTS[resource] : undefined;
        if (right !== undefined) note("right", `${resource} = "write" here also ${right}`);
      }
      requireFreeName(context.state, "consulPolicy", row);
      return { row };
    },
  },

  consulRole: {
    ...SHARED,
    admit: (value, { context, note }) => {
      const fields = new Fields(value);
      const admitted = admitRole(context.state, withoutPolicies(value), fields.text("ID"));
      const row = { ...admitted, Policies: linksOf(fields, "Policies") };
      requireFreeName(context.state, "consulRole", row);
      if (row.Name.startsWith(taskRoleName(""))) note("right", "every task in the namespace of that name gets it");
      if (row.Policies.includes(GLOBAL_MANAGEMENT_ID))
        note("right", "global-management here also manages the tokens of Nomad's API");
      return { row };
    },
  },

  consulToken: { acl: true, admit: admitToken },

  consulAuthMethod: {
    ...SHARED,
    admit: (value, { context }) => {
      const fields = new Fields(value);
      const request = methodRequest(fields, fields.text("Name"));
      const extras = {
        DisplayName: fields.text("DisplayName"),
        Description: fields.text("Description"),
        allowsNoExpiry: fields.text("Type").toLowerCase() === "jwt",
      };
      return { row: admitAuthMethod(request, undefined, context.acl, context.clock.nowMs(), extras) };
    },
  },

  consulBindingRule: {
    ...SHARED,
    admit: (value, { context, note }) => {
      const fields = new Fields(value);
      const row = admitBindingRule(fields, fields.text("ID"), undefined);
      if (isOwnObject(context.state, "consulAuthMethod", row.AuthMethod))
        throw refuse(`it would apply to another auth method named "${row.AuthMethod}"`);
      if (row.BindType === "role" || row.BindType === "policy")
        note("right", `it gets any ${row.BindType} here whose name matches "${row.BindName}"`);
      return { row };
    },
  },

  key: { admit: (value, scope) => ({ row: admitKey(new Fields(value), scope) }) },
  externalService: { admit: admitExternalService },

  query: {
    admit: (value) => {
      const fields = new Fields(value);
      if (fields.text("Session") !== "") throw refuse("it belongs to a session, and sessions cannot be copied");
      return { row: parseQuery(fields, fields.text("ID")) };
    },
  },

  configEntry: {
    admit: (value, { note }) => {
      // Refusing the whole entry would also drop the denials in it.
      const row = parseConfigEntry(value, (source) =>
        note("loss", `the HTTP rules for "${source}" cannot be checked here, so all its connections are denied`),
      );
      const warning = row.Kind.endsWith("-defaults") ? undefined : warningOf(row);
      if (warning !== undefined) note("warning", warning);
      return { row };
    },
  },
};

export const importConsulObjects = (context: ServerContext, request: ParsedRequest): Promise<WriteResult> =>
  importObjects(context, request, IMPORTERS);

function requireFreeName(view: ReadView, kind: "consulPolicy" | "consulRole", row: { ID: string; Name: string }): void {
  const [holder] = view.byIndex(kind === "consulPolicy" ? "consulPolicies" : "consulRoles", "byName", row.Name);
  if (holder && holder.ID !== row.ID && isOwnObject(view, kind, holder.ID))
    throw refuse("this cluster has its own with that name");
}

/** Links stay IDs, and are not resolved by name: one to an object that was not copied grants nothing. */
const linksOf = (fields: Fields, list: string): string[] => [
  ...new Set(fields.objects(list).map((link) => link.text("ID"))),
];

const withoutPolicies = (value: unknown): Fields => new Fields({ ...(value as object), Policies: null });

function admitToken(value: unknown, { context, note }: ImportScope): ImportValue<"consulToken"> {
  const fields = new Fields(value);
  if (fields.text("Rules") !== "") throw refuse("it is a legacy token: upgrade it in Consul, and copy again");
  const AccessorID = fields.text("AccessorID");
  const identities: ConsulGrants = admitGrants(context.state, withoutPolicies(value));
  const method = fields.text("AuthMethod");
  const links = { Policies: linksOf(fields, "Policies"), Roles: linksOf(fields, "Roles") };
  const row = { ...identities, ...links, AccessorID, ...(method !== "" && { AuthMethod: method }), ...INDEXES };
  const isManagement = row.Policies.includes(GLOBAL_MANAGEMENT_ID);
  if (!fields.bool("Local")) requireAuthoritative(context);
  if (AccessorID === ANONYMOUS_ACCESSOR) {
    if (isManagement) throw refuse("the anonymous token cannot have global-management");
    if (row.Policies.length + row.Roles.length > 0) note("right", "every request without a token gets it");
    return { row, token: null };
  }
  if (isManagement) note("right", "a token with global-management here also manages jobs, variables and nodes");
  const token = copiedToken(context.state, {
    AccessorID,
    SecretID: fields.text("SecretID"),
    Name: fields.text("Description"),
    Type: isManagement ? TokenType.management : TokenType.client,
    Policies: null,
    Roles: null,
    Global: !fields.bool("Local"),
    CreateTime: fields.text("CreateTime"),
    ExpirationTTL: "",
    // Go's zero time means that the token does not expire.
    ExpirationTime: Date.parse(fields.text("ExpirationTime")) > 0 ? fields.text("ExpirationTime") : null,
  });
  return { row, token };
}

/** `Flags` is a text, because JavaScript's numbers have too few bits. */
function admitKey(fields: Fields, { note }: ImportScope): KeyValue {
  const bytes = Buffer.from(fields.text("Value"), "base64");
  if (bytes.length > VALUE_BYTES_MAX) throw errors.valueTooLarge({ limit: VALUE_BYTES_MAX, size: bytes.length });
  if (fields.text("Session") !== "") note("loss", "its lock is held there and is free here: stop the holder first");
  const [Value, Flags] = [bytes.toString("base64"), flagsOf(fields.text("Flags"))];
  return { Key: fields.text("Key"), Value, Flags, Session: "", LockIndex: 0, ...INDEXES };
}

/** The value is an entry of `/v1/health/service/NAME`. */
function admitExternalService(value: unknown, { context }: ImportScope): ImportValue<"externalService"> {
  const fields = new Fields(value);
  const node = nodeRow(new Fields(fields.raw("Node"), "Node"), context.config.region);
  if (node.Node === "" || node.Address === "") throw errors.missingRegistration();
  const [known] = context.state.byIndex("catalogNodes", "byName", caselessName(node.Node));
  if (known && (isManaged(known) || known.Node !== node.Node))
    throw refuse(`this cluster has its own node named "${known.Node}"`);
  const row = serviceRow(new Fields(fields.raw("Service"), "Service"), node.Node);
  const checks = fields.objects("Checks").map((check) => checkRow(check, node.Node));
  if (checks.some(({ ServiceID }) => ServiceID !== "" && ServiceID !== row.ServiceID))
    throw refuse("a check belongs to another service");
  limitChecks(context.state, [row], checks);
  return { row, node, checks };
}
