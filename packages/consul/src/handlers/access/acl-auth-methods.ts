import { admitAuthMethod } from "@steppe/access";
import { revokeTokens } from "@steppe/leader";
import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { WriteResult } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import type { AuthMethod, ConsulBindingRule } from "@steppe/structs";

import { admitBindingRule, methodRequest, methodStub, methodView, writtenForm } from "../../access/auth-methods.js";
import type { aclEndpoints } from "../../endpoints/access.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { requireAcl } from "./acl-tokens.js";

type Names =
  | ("listConsulAuthMethods" | "createConsulAuthMethod" | "readConsulAuthMethod" | "updateConsulAuthMethod")
  | ("deleteConsulAuthMethod" | "listConsulBindingRules" | "createConsulBindingRule" | "readConsulBindingRule")
  | ("updateConsulBindingRule" | "deleteConsulBindingRule");

/** Auth methods, which all APIs share, and the binding rules that give a login its Consul permissions. */
export const aclAuthMethodHandlers: Pick<HandlersOf<typeof aclEndpoints>, Names> = {
  listConsulAuthMethods: (view, _request, context) => {
    requireAcl(context);
    return { data: [...view.scan("authMethods")].map(methodStub), index: view.tableIndex("authMethods") };
  },

  createConsulAuthMethod: (context, { body }) => {
    requireAcl(context);
    const fields = new Fields(body);
    const name = fields.text("Name");
    if (context.state.get("authMethods", name) !== undefined)
      throw errors.invalidAcl({ kind: "Auth Method", reason: `${JSON.stringify(name)} exists already` });
    return putMethod(context, fields, name, undefined);
  },

  readConsulAuthMethod: (view, { params }, context) => {
    requireAcl(context);
    return { data: methodView(knownMethod(view, params.name)), index: view.tableIndex("authMethods") };
  },

  updateConsulAuthMethod: (context, { body, params }) => {
    requireAcl(context);
    const fields = new Fields(body).matching("Name", params.name);
    return putMethod(context, fields, params.name, knownMethod(context.state, params.name));
  },

  deleteConsulAuthMethod: async (context, { params }) => {
    requireAcl(context);
    const { Name: name } = knownMethod(context.state, params.name);
    const logins = context.state.byIndex("consulTokenGrants", "byMethod", name).map(({ AccessorID }) => AccessorID);
    // The command deletes them too, but tells no other region.
    if (logins.length > 0 && context.state.count("regions") > 0) await revokeTokens(context, logins);
    await context.propose("consulAuthMethodDelete", { name });
    return { data: true };
  },

  listConsulBindingRules: (view, { query }, context) => {
    requireAcl(context);
    const method = query.get("authmethod") ?? "";
    const rows =
      method === "" ? [...view.scan("consulBindingRules")] : view.byIndex("consulBindingRules", "byMethod", method);
    return { data: rows, index: view.tableIndex("consulBindingRules") };
  },

  createConsulBindingRule: (context, { body }) => {
    requireAcl(context);
    return putRule(context, admitBindingRule(new Fields(body), context.random.uuid(), undefined));
  },

  readConsulBindingRule: (view, { params }, context) => {
    requireAcl(context);
    return { data: knownRule(view, params.id), index: view.tableIndex("consulBindingRules") };
  },

  updateConsulBindingRule: (context, { body, params }) => {
    requireAcl(context);
    const fields = new Fields(body).matching("ID", params.id);
    return putRule(context, admitBindingRule(fields, params.id, knownRule(context.state, params.id)));
  },

  deleteConsulBindingRule: async (context, { params }) => {
    requireAcl(context);
    await context.propose("consulBindingRuleDelete", { id: knownRule(context.state, params.id).ID });
    return { data: true };
  },
};

/** @throws `aclMissing` */
function knownMethod(view: ReadView, name: string): AuthMethod {
  const method = view.get("authMethods", name);
  if (method === undefined) throw errors.aclMissing({ kind: "auth method", name });
  return method;
}

/** @throws `aclMissing` */
function knownRule(view: ReadView, id: string): ConsulBindingRule {
  const rule = view.get("consulBindingRules", id);
  if (rule === undefined) throw errors.aclMissing({ kind: "binding rule", name: id });
  return rule;
}

async function putMethod(
  context: ServerContext,
  fields: Fields,
  name: string,
  existing: AuthMethod | undefined,
): Promise<WriteResult> {
  const described = { DisplayName: fields.text("DisplayName"), Description: fields.text("Description") };
  // JWT logins are for machines, whose tokens need not expire. Tokens of people (OIDC) must.
  const allowsNoExpiry = fields.text("Type").toLowerCase() === "jwt";
  const { acl, clock } = context;
  const request = methodRequest(fields, name);
  const method = admitAuthMethod(request, existing, acl, clock.nowMs(), {
    ...described,
    ConsulForm: writtenForm(fields),
    allowsNoExpiry,
  });
  const { result } = await context.propose("authMethodUpsert", { methods: [method] });
  return { data: methodView(result.rows[0] ?? method) };
}

async function putRule(context: ServerContext, rule: ConsulBindingRule): Promise<WriteResult> {
  const { result } = await context.propose("consulBindingRuleSet", { rule });
  return { data: result.rows[0] };
}
