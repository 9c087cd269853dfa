/** Policies, roles and grants of the Consul-compatible API. The tokens themselves are the ones of all APIs: see `AclToken`. */

/** Lets a service be registered under its name, and find others. */
export interface ServiceIdentity {
  ServiceName: string;
  Datacenters: string[] | null;
}

/** Lets an agent register itself as its node, and find services. */
export interface NodeIdentity {
  NodeName: string;
  Datacenter: string;
}

/** The same as one of these identities, under the name of the template that Consul makes them of. */
export interface TemplatedPolicy {
  TemplateName: "builtin/service" | "builtin/node";
  TemplateVariables: { Name: string };
  Datacenters: string[] | null;
}

/** What a token or a role has; policies and roles by their IDs, of which those count that exist. */
export interface ConsulGrants {
  Policies: string[];
  ServiceIdentities: ServiceIdentity[];
  NodeIdentities: NodeIdentity[];
  /** Left out where there are none. */
  TemplatedPolicies?: TemplatedPolicy[];
}

export interface ConsulPolicy {
  ID: string;
  Name: string;
  Description: string;
  /** HCL or JSON, as it was written. */
  Rules: string;
  /** Where it counts; null: everywhere. */
  Datacenters: string[] | null;
  Hash: string;
  CreateIndex: number;
  ModifyIndex: number;
}

export interface ConsulRole extends ConsulGrants {
  ID: string;
  Name: string;
  Description: string;
  Hash: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** What a token may do in the Consul-compatible API; beside the token, by its accessor. */
export interface ConsulTokenGrants extends ConsulGrants {
  AccessorID: string;
  Roles: string[];
  /** The auth method by which somebody got the token; absent where an operator made it. */
  AuthMethod?: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** What a login by a method gives in the Consul-compatible API, to those whom the selector matches. */
export interface ConsulBindingRule {
  ID: string;
  Description: string;
  AuthMethod: string;
  Selector: string;
  /** `service` and `node` (identities), `role`, `policy`. */
  BindType: string;
  /** May have `${value.NAME}` in it. */
  BindName: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** The policy that grants everything there: whoever has it is a management token, in every API. */
export const CONSUL_MANAGEMENT_POLICY = {
  ID: "00000000-0000-0000-0000-000000000001",
  Name: "global-management",
} as const;
/** The accessor of the token that those have there who show none. */
export const CONSUL_ANONYMOUS_ACCESSOR = "00000000-0000-0000-0000-000000000002";
