import type { ReadView } from "@steppe/state";
import {
  type AuthMethod,
  CONSUL_MANAGEMENT_POLICY,
  type ConsulTokenGrants,
  type TemplatedPolicy,
} from "@steppe/structs";

import { interpolate, type MappedClaims, bindingRuleMatches } from "./claims.js";

/** The permissions that a login receives in the Consul-compatible API. */
export interface ConsulBindings {
  readonly management: boolean;
  readonly grants: Pick<
    ConsulTokenGrants,
    "Policies" | "Roles" | "ServiceIdentities" | "NodeIdentities" | "TemplatedPolicies"
  >;
}

/** Valid names of service and node identities. Source: Consul's documentation, "ACL Binding Rules". */
const IDENTITY_NAME = /^[a-z0-9]([a-z0-9_-]{0,254}[a-z0-9])?$/;

/** Evaluates a method's Consul binding rules. Unknown policies and roles, and invalid names, are skipped. */
export function consulBindingsOf(
  view: ReadView,
  method: AuthMethod,
  claims: MappedClaims,
  region: string,
): ConsulBindings {
  const names = {
    service: new Set<string>(),
    node: new Set<string>(),
    role: new Set<string>(),
    policy: new Set<string>(),
  };
  const templated = new Map<string, TemplatedPolicy>();
  for (const rule of view.byIndex("consulBindingRules", "byMethod", method.Name)) {
    if (!bindingRuleMatches(rule, claims)) continue;
    const name = interpolate(rule.BindVars?.Name ?? rule.BindName, claims.value);
    if (name === undefined) continue;
    if (rule.BindType !== "templated-policy") names[rule.BindType as keyof typeof names].add(name);
    else if (IDENTITY_NAME.test(name)) {
      const TemplateName = rule.BindName as TemplatedPolicy["TemplateName"];
      templated.set(`${TemplateName} ${name}`, { TemplateName, TemplateVariables: { Name: name }, Datacenters: null });
    }
  }
  const identities = (kind: "service" | "node"): string[] =>
    [...names[kind]].filter((name) => IDENTITY_NAME.test(name));
  const idsOf = (table: "consulPolicies" | "consulRoles", wanted: ReadonlySet<string>): string[] =>
    [...wanted].flatMap((name) => view.byIndex(table, "byName", name).map(({ ID }) => ID));
  return {
    management: names.policy.has(CONSUL_MANAGEMENT_POLICY.Name),
    grants: {
      Policies: idsOf("consulPolicies", names.policy),
      Roles: idsOf("consulRoles", names.role),
      ServiceIdentities: identities("service").map((ServiceName) => ({ ServiceName, Datacenters: null })),
      NodeIdentities: identities("node").map((NodeName) => ({ NodeName, Datacenter: region })),
      ...(templated.size > 0 && { TemplatedPolicies: [...templated.values()] }),
    },
  };
}
