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

/** Stands for "may do everything": tokens that have it are management tokens in every API. */
export const GLOBAL_MANAGEMENT_ID = CONSUL_MANAGEMENT_POLICY.ID;
const GLOBAL_READ_ONLY_ID = "00000000-0000-0000-0000-000000000002";
/** The accessor of the token that those have who show none. */
export const ANONYMOUS_ACCESSOR = CONSUL_ANONYMOUS_ACCESSOR;

const NOTHING = { CreateIndex: 0, ModifyIndex: 0, Datacenters: null, Hash: "" };
const GLOBAL_RULES = (access: string): string =>
  [
    ...["acl", "keyring", "mesh", "operator", "peering"].map((name) => `${name} = "${access}"`),
    ...["agent", "event", "key", "node", "query", "service", "session"].map(
      (name) => `${name}_prefix "" { policy = "${access}" }`,
    ),
  ].join("\n");

/** Policies that are there from the start and cannot be changed. */
export const BUILT_IN_POLICIES = [
  {
    ...CONSUL_MANAGEMENT_POLICY,
    Rules: GLOBAL_RULES("write"),
    ...NOTHING,
    Description: "A policy that grants unlimited access",
  },
  {
    ID: GLOBAL_READ_ONLY_ID,
    Name: "builtin/global-read-only",
    Rules: GLOBAL_RULES("read"),
    ...NOTHING,
    Description: "A policy that grants unlimited read-only access to all components",
  },
];

export const builtInPolicy = (idOrName: string) =>
  BUILT_IN_POLICIES.find(({ ID, Name }) => ID === idOrName || Name === idOrName);

/** Something that grants rights: a policy, or what stands for an identity. */
export type GrantingPolicy = Pick<ConsulPolicy, "ID" | "Name" | "Description" | "Rules">;

/** All that grants rights to a token; what does not exist, or counts elsewhere, grants nothing. */
export function policiesOf(view: ReadView, grants: ConsulTokenGrants, region: string): GrantingPolicy[] {
  const roles = grants.Roles.flatMap((id) => view.get("consulRoles", id) ?? []);
  return [grants, ...roles].flatMap((one) => ownPolicies(view, one, region));
}

/** The role that the tasks of a namespace have. Source of the name: Nomad's tutorial "Configure Consul ACL with Nomad Workload Identities". */
export const taskRoleName = (namespace: string): string => `nomad-tasks-${namespace}`;

/** The policies that are named, and those that identities stand for. */
export function ownPolicies(view: ReadView, grants: ConsulGrants, region: string): GrantingPolicy[] {
  const here = (datacenters: readonly string[] | null): boolean => !datacenters?.length || datacenters.includes(region);
  const policies = grants.Policies.flatMap((id) => builtInPolicy(id) ?? view.get("consulPolicies", id) ?? []);
  return [
    ...policies.filter((policy) => here(policy.Datacenters)),
    ...grants.ServiceIdentities.filter((one) => here(one.Datacenters)).map((one) => ofService(one.ServiceName)),
    ...grants.NodeIdentities.filter((one) => one.Datacenter === region).map((one) => ofNode(one.NodeName)),
    ...(grants.TemplatedPolicies ?? [])
      .filter((one) => here(one.Datacenters))
      .map((one) => TEMPLATES[one.TemplateName](one.TemplateVariables.Name)),
  ];
}

export const rulesOf = (policies: readonly GrantingPolicy[]): Rule[] =>
  policies.flatMap(({ Rules }) => parseRules(Rules));

/** The rules by kind and name; as JSON, in which any name can be written. */
type RulesByName = Readonly<Record<string, Readonly<Record<string, "read" | "write">>>>;

function synthetic(what: string, name: string, rules: RulesByName): GrantingPolicy {
  const blocks = (named: RulesByName[string]) =>
    Object.fromEntries(Object.entries(named).map(([of, policy]) => [of, { policy }]));
  const Rules = JSON.stringify(Object.fromEntries(Object.entries(rules).map(([kind, named]) => [kind, blocks(named)])));
  const Name = `synthetic-policy-${what}-${name}`;
  return { ID: Name, Name, Description: `What a ${what} identity grants`, Rules };
}

const ofService = (name: string): GrantingPolicy =>
  synthetic("service", name, {
    service: { [name]: "write", [`${name}-sidecar-proxy`]: "write" },
    service_prefix: { "": "read" },
    node_prefix: { "": "read" },
  });

const ofNode = (name: string): GrantingPolicy =>
  synthetic("node", name, { node: { [name]: "write" }, service_prefix: { "": "read" } });

const TEMPLATES: Readonly<Record<TemplatedPolicy["TemplateName"], (name: string) => GrantingPolicy>> = {
  "builtin/service": ofService,
  "builtin/node": ofNode,
};

export const isTemplate = (name: string): name is TemplatedPolicy["TemplateName"] => Object.hasOwn(TEMPLATES, name);
