import { renderConsulRules } from "@steppe/access";
import { consulDatacenterOf } from "@steppe/peers";
import type { ReadView } from "@steppe/state";
import {
  CONSUL_ANONYMOUS_ACCESSOR,
  CONSUL_MANAGEMENT_POLICY,
  type ConsulGrants,
  type ConsulPolicy,
  type ConsulTokenGrants,
  type TemplatedPolicy,
} from "@steppe/structs";

import { parseRules, type Rule } from "./rules.js";

/** The policy that allows everything. A token that has it is a management token in every API. */
export const GLOBAL_MANAGEMENT_ID = CONSUL_MANAGEMENT_POLICY.ID;
const GLOBAL_READ_ONLY_ID = "00000000-0000-0000-0000-000000000002";
/** The accessor ID of the token that is assumed for requests without a token. */
export const ANONYMOUS_ACCESSOR = CONSUL_ANONYMOUS_ACCESSOR;

const BUILT_IN_DEFAULTS = { CreateIndex: 0, ModifyIndex: 0, Datacenters: null, Hash: "" };
const GLOBAL_RULES = (access: string): string =>
  [
    ...["acl", "keyring", "mesh", "operator", "peering"].map((name) => `${name} = "${access}"`),
    ...["agent", "event", "key", "node", "query", "service", "session"].map(
      (name) => `${name}_prefix "" { policy = "${access}" }`,
    ),
  ].join("\n");

/** Policies that always exist and cannot be changed. */
export const BUILT_IN_POLICIES = [
  {
    ...CONSUL_MANAGEMENT_POLICY,
    Rules: GLOBAL_RULES("write"),
    ...BUILT_IN_DEFAULTS,
    Description: "A policy that grants unlimited access",
  },
  {
    ID: GLOBAL_READ_ONLY_ID,
    Name: "builtin/global-read-only",
    Rules: GLOBAL_RULES("read"),
    ...BUILT_IN_DEFAULTS,
    Description: "A policy that grants unlimited read-only access to all components",
  },
];

export const builtInPolicy = (idOrName: string) =>
  BUILT_IN_POLICIES.find(({ ID, Name }) => ID === idOrName || Name === idOrName);

/** A source of permissions: a stored policy, or the synthetic policy of a service or node identity. */
export type GrantingPolicy = Pick<ConsulPolicy, "ID" | "Name" | "Description" | "Rules">;

/** All policies of a token, including those of its roles. Deleted policies and those of other regions are omitted. */
export function policiesOf(view: ReadView, grants: ConsulTokenGrants, region: string): GrantingPolicy[] {
  const roles = grants.Roles.flatMap((id) => view.get("consulRoles", id) ?? []);
  return [grants, ...roles].flatMap((one) => directPolicies(view, one, region));
}

/** The policies that `grants` links directly, and the synthetic policies of its identities. */
export function directPolicies(view: ReadView, grants: ConsulGrants, region: string): GrantingPolicy[] {
  const secondName = consulDatacenterOf(view);
  const isHere = (name: string): boolean => name === region || (name !== "" && name === secondName);
  const appliesHere = (datacenters: readonly string[] | null): boolean =>
    !datacenters?.length || datacenters.some(isHere);
  const policies = grants.Policies.flatMap((id) => builtInPolicy(id) ?? view.get("consulPolicies", id) ?? []);
  return [
    ...policies.filter((policy) => appliesHere(policy.Datacenters)),
    ...grants.ServiceIdentities.filter((one) => appliesHere(one.Datacenters)).map((one) =>
      serviceIdentityPolicy(one.ServiceName),
    ),
    ...grants.NodeIdentities.filter((one) => isHere(one.Datacenter)).map((one) => nodeIdentityPolicy(one.NodeName)),
    ...(grants.TemplatedPolicies ?? [])
      .filter((one) => appliesHere(one.Datacenters))
      .map((one) => TEMPLATES[one.TemplateName](one.TemplateVariables.Name)),
  ];
}

/**
 * The rules for this API in the named policies of Nomad's API. They come from what was parsed when a policy was
 * written, never from its text, so a policy that an earlier version stored grants nothing here.
 */
export function sharedPolicies(view: ReadView, names: readonly string[]): GrantingPolicy[] {
  return names.flatMap((Name) => {
    const policy = view.get("aclPolicies", Name);
    const rules = policy?.RulesJSON?.Consul;
    if (policy === undefined || rules === undefined) return [];
    return [{ ID: `shared-policy-${Name}`, Name, Description: policy.Description, Rules: renderConsulRules(rules) }];
  });
}

export const rulesOf = (policies: readonly GrantingPolicy[]): Rule[] =>
  policies.flatMap((policy) => {
    const rules = parseRules(policy.Rules);
    return isNativePolicy(policy) ? rules.map((rule) => ({ ...rule, access: "read" as const })) : rules;
  });

/** Rules by resource and name. They are rendered as JSON, which can express any name. */
type RulesByName = Readonly<Record<string, Readonly<Record<string, "read" | "write">>>>;

function synthetic(what: string, name: string, rules: RulesByName): GrantingPolicy {
  const blocks = (named: RulesByName[string]) =>
    Object.fromEntries(Object.entries(named).map(([of, policy]) => [of, { policy }]));
  const Rules = JSON.stringify(Object.fromEntries(Object.entries(rules).map(([kind, named]) => [kind, blocks(named)])));
  const Name = `synthetic-policy-${what}-${name}`;
  return { ID: Name, Name, Description: `What a ${what} identity grants`, Rules };
}

/**
 * What a task gets for a native service: it may read the service, and speak for it in the mesh. The rule says `write`,
 * which node agents of release `71f135ec` need in order to authorize its callers. `rulesOf` reduces that to `read`.
 */
export const nativeServicePolicy = (name: string): GrantingPolicy =>
  synthetic("native", name, { service: { [name]: "write" } });

export const isNativePolicy = ({ ID }: GrantingPolicy): boolean => ID.startsWith("synthetic-policy-native-");

const serviceIdentityPolicy = (name: string): GrantingPolicy =>
  synthetic("service", name, {
    service: { [name]: "write", [`${name}-sidecar-proxy`]: "write" },
    service_prefix: { "": "read" },
    node_prefix: { "": "read" },
  });

const nodeIdentityPolicy = (name: string): GrantingPolicy =>
  synthetic("node", name, { node: { [name]: "write" }, service_prefix: { "": "read" } });

const TEMPLATES: Readonly<Record<TemplatedPolicy["TemplateName"], (name: string) => GrantingPolicy>> = {
  "builtin/service": serviceIdentityPolicy,
  "builtin/node": nodeIdentityPolicy,
};

export const isTemplate = (name: string): name is TemplatedPolicy["TemplateName"] => Object.hasOwn(TEMPLATES, name);
