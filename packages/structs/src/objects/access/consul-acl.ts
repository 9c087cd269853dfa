/** Policies, roles and grants of the Consul-compatible API. Tokens are shared by all APIs: see `AclToken`. */

/** Grants permission to register the named service and to discover other services. */
export interface ServiceIdentity {
  ServiceName: string;
  Datacenters: string[] | null;
}

/** Grants an agent permission to register the named node and to discover services. */
export interface NodeIdentity {
  NodeName: string;
  Datacenter: string;
}

/** A service or node identity, expressed as the built-in Consul policy template that it corresponds to. */
export interface TemplatedPolicy {
  TemplateName: "builtin/service" | "builtin/node";
  TemplateVariables: { Name: string };
  Datacenters: string[] | null;
}

/** The grants of a token or role. Policies and roles are listed by ID, and deleted ones are ignored. */
export interface ConsulGrants {
  Policies: string[];
  ServiceIdentities: ServiceIdentity[];
  NodeIdentities: NodeIdentity[];
  /** Omitted if there are none. */
  TemplatedPolicies?: TemplatedPolicy[];
}

export interface ConsulPolicy {
  ID: string;
  Name: string;
  Description: string;
  /** HCL or JSON, as it was written. */
  Rules: string;
  /** The datacenters in which the policy applies. Null means all. */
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

/** A token's permissions in the Consul-compatible API. They are stored apart from the token, by its accessor ID. */
export interface ConsulTokenGrants extends ConsulGrants {
  AccessorID: string;
  Roles: string[];
  /** The auth method that issued the token. Absent if an operator created it. */
  AuthMethod?: string;
  /** The description of the anonymous token, which has no row of its own. */
  Description?: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Grants permissions in the Consul-compatible API to users who log in through the method and match the selector. */
export interface ConsulBindingRule {
  ID: string;
  Description: string;
  AuthMethod: string;
  Selector: string;
  /** `service` and `node` (identities), `role`, `policy`, `templated-policy`. */
  BindType: string;
  /** May contain `${value.NAME}`. */
  BindName: string;
  /** The variables of a templated policy. They may contain `${value.NAME}` too. */
  BindVars?: { Name: string };
  CreateIndex: number;
  ModifyIndex: number;
}

/** Consul's built-in policy that grants everything. A token with this policy is a management token in every API. */
export const CONSUL_MANAGEMENT_POLICY = {
  ID: "00000000-0000-0000-0000-000000000001",
  Name: "global-management",
} as const;
/** The accessor ID of the token that the Consul-compatible API uses for requests without one. */
export const CONSUL_ANONYMOUS_ACCESSOR = "00000000-0000-0000-0000-000000000002";

/**
 * The role that the tasks of a namespace have. Source of the name: Nomad's tutorial "Configure Consul ACL with Nomad
 * Workload Identities".
 */
export const taskRoleName = (namespace: string): string => `nomad-tasks-${namespace}`;
