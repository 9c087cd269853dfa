import type { HandlersOf } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import type { ConsulPolicy, ConsulRole } from "@steppe/structs";

import { admitPolicy, admitRole, policyOf, roleOf } from "../../access/admission.js";
import { BUILT_IN_POLICIES, builtInPolicy } from "../../access/grants.js";
import type { aclEndpoints } from "../../endpoints/access.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { link, requireAcl, serviceIdentityView } from "./acl-tokens.js";

type Names =
  | ("listConsulPolicies" | "createConsulPolicy" | "readConsulPolicyByName" | "readConsulPolicy")
  | ("updateConsulPolicy" | "deleteConsulPolicy" | "listConsulRoles" | "createConsulRole")
  | ("readConsulRoleByName" | "readConsulRole" | "updateConsulRole" | "deleteConsulRole");

export const aclPolicyHandlers: Pick<HandlersOf<typeof aclEndpoints>, Names> = {
  listConsulPolicies: (view, _request, context) => {
    requireAcl(context);
    const rows = [...BUILT_IN_POLICIES, ...view.scan("consulPolicies")];
    return { data: rows.map(policyStub), index: view.tableIndex("consulPolicies") };
  },

  createConsulPolicy: async (context, request) => {
    requireAcl(context);
    const policy = admitPolicy(new Fields(request.body), context.random.uuid());
    const { result } = await context.propose("consulPolicySet", { policy });
    return { data: result.rows[0] };
  },

  readConsulPolicyByName: (view, { params }, context) => {
    requireAcl(context);
    return { data: knownPolicy(view, params.name), index: view.tableIndex("consulPolicies") };
  },

  readConsulPolicy: (view, { params }, context) => {
    requireAcl(context);
    return { data: knownPolicy(view, params.id), index: view.tableIndex("consulPolicies") };
  },

  updateConsulPolicy: async (context, request) => {
    requireAcl(context);
    const { id } = request.params;
    assertMutable(knownPolicy(context.state, id));
    const policy = admitPolicy(new Fields(request.body).matching("ID", id), id);
    const { result } = await context.propose("consulPolicySet", { policy });
    return { data: result.rows[0] };
  },

  deleteConsulPolicy: async (context, { params }) => {
    requireAcl(context);
    assertMutable(knownPolicy(context.state, params.id));
    await context.propose("consulPolicyDelete", { id: params.id });
    return { data: true };
  },

  listConsulRoles: (view, { query }, context) => {
    requireAcl(context);
    const policy = query.get("policy") ?? "";
    const rows = [...view.scan("consulRoles")].filter((role) => policy === "" || role.Policies.includes(policy));
    return { data: rows.map((role) => roleView(view, role)), index: view.tableIndex("consulRoles", "consulPolicies") };
  },

  createConsulRole: async (context, request) => {
    requireAcl(context);
    const role = admitRole(context.state, new Fields(request.body), context.random.uuid());
    const { result } = await context.propose("consulRoleSet", { role });
    return { data: roleView(context.state, result.rows[0] ?? role) };
  },

  readConsulRoleByName: (view, { params }, context) => {
    requireAcl(context);
    return { data: roleView(view, knownRole(view, params.name)), index: view.tableIndex("consulRoles") };
  },

  readConsulRole: (view, { params }, context) => {
    requireAcl(context);
    return { data: roleView(view, knownRole(view, params.id)), index: view.tableIndex("consulRoles") };
  },

  updateConsulRole: async (context, request) => {
    requireAcl(context);
    const { ID } = knownRole(context.state, request.params.id);
    const role = admitRole(context.state, new Fields(request.body).matching("ID", ID), ID);
    const { result } = await context.propose("consulRoleSet", { role });
    return { data: roleView(context.state, result.rows[0] ?? role) };
  },

  deleteConsulRole: async (context, { params }) => {
    requireAcl(context);
    const { ID } = knownRole(context.state, params.id);
    await context.propose("consulRoleDelete", { id: ID });
    return { data: true };
  },
};

/** @throws `aclMissing` */
function knownPolicy(view: ReadView, idOrName: string): ConsulPolicy {
  const policy = policyOf(view, idOrName);
  if (policy === undefined) throw errors.aclMissing({ kind: "policy", name: idOrName });
  return policy;
}

/** @throws `aclMissing` */
function knownRole(view: ReadView, idOrName: string): ConsulRole {
  const role = roleOf(view, idOrName);
  if (role === undefined) throw errors.aclMissing({ kind: "role", name: idOrName });
  return role;
}

/** @throws `aclImmutable` */
function assertMutable(policy: ConsulPolicy): void {
  if (builtInPolicy(policy.ID)) throw errors.aclImmutable({ kind: "policy", name: policy.Name });
}

function policyStub({ Rules: _rules, ...rest }: ConsulPolicy): Omit<ConsulPolicy, "Rules"> {
  return rest;
}

function roleView(view: ReadView, role: ConsulRole): Record<string, unknown> {
  const { Policies, ...rest } = role;
  const ServiceIdentities = role.ServiceIdentities.map(serviceIdentityView);
  return { ...rest, ServiceIdentities, Policies: Policies.flatMap((id) => link(policyOf(view, id))) };
}
