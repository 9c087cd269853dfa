import { type AclToken, jobValuesPrefix } from "@steppe/structs";

import { ANONYMOUS_ACCESSOR_ID, type Identity, placeholderToken, type WorkloadClaims } from "@steppe/pipeline";
import { AccessList } from "./access-list.js";
import { parsePolicyRules } from "./policy-rules.js";
import { type Capability, requirementOf } from "./requirement.js";

/** The token of callers that send none. */
export const ANONYMOUS_TOKEN = placeholderToken({
  AccessorID: ANONYMOUS_ACCESSOR_ID,
  SecretID: "",
  Name: "Anonymous Token",
  Policies: Object.freeze(["anonymous"]) as string[],
});

/** The variables in which `steppe migrate` describes the jobs of all namespaces. They need a management token. */
const MIGRATION_RECORDS = "steppe/migrate/";

/** The compiled permissions of a set of policies. `key` is never reused for other rules. */
export interface CompiledPolicies {
  readonly key: string;
  readonly list: AccessList;
  readonly policies: readonly string[];
}

/** A caller whose permissions come from policies: a token's holder, or the anonymous caller. */
export class PolicyIdentity implements Identity {
  readonly key: string;
  readonly management = false;
  readonly policies: readonly string[];
  readonly #list: AccessList;

  constructor(
    granted: CompiledPolicies,
    readonly token: AclToken | undefined,
    readonly caller: string,
  ) {
    this.key = granted.key;
    this.policies = granted.policies;
    this.#list = granted.list;
  }

  allows(capability: string, namespace?: string): boolean {
    return requirementOf(capability).some((all) => all.every((one) => this.has(one, namespace)));
  }

  allowsEverywhere(capability: string): boolean {
    return requirementOf(capability).some((all) =>
      all.every((one) => (one.scope === "namespace" ? this.#list.everyNamespace(one.name) : this.has(one, undefined))),
    );
  }

  allowsVariable(operation: string, namespace: string, path?: string): boolean {
    if (namespace === "default" && path?.startsWith(MIGRATION_RECORDS) === true) return false;
    return path === undefined
      ? this.#list.someVariable(operation, namespace)
      : this.#list.variable(operation, namespace, path);
  }

  allowsPool(operation: string, pool: string): boolean {
    return this.#list.pool(operation, pool);
  }

  allowsHostVolume(capability: string, volume: string): boolean {
    return this.#list.hostVolume(capability, volume);
  }

  knowsNamespace(namespace: string): boolean {
    return this.#list.knowsNamespace(namespace);
  }

  protected has({ scope, name }: Capability, namespace: string | undefined): boolean {
    switch (scope) {
      // The handler checks these itself, for each row.
      case "none":
      case "any":
      case "variables":
      case "any-namespace":
        return true;
      case "management":
        return false;
      case "namespace":
        return namespace === undefined ? this.#list.someNamespace(name) : this.#list.namespace(name, namespace);
      case "nodepool":
        return this.#list.somePool(name);
      default:
        return this.#list.scope(scope, name);
    }
  }
}

/**
 * A workload. It has the policies that are attached to its job, and may read the services of its namespace and, unless
 * a policy denies them, the variables of its task, group and job (Nomad's documentation, "Workload identity"). Paths
 * are compared literally, because a star in a job's name is not a pattern.
 */
export class WorkloadIdentity extends PolicyIdentity {
  override readonly key: string;
  readonly #paths: ReadonlySet<string>;
  readonly #isJobValue: (path: string) => boolean;

  constructor(
    granted: CompiledPolicies,
    readonly workload: WorkloadClaims,
  ) {
    const { namespace, jobID, group, task, allocationID } = workload;
    super(granted, undefined, `workload\0${allocationID}\0${task}`);
    const job = `nomad/jobs/${jobID}`;
    const own = ["nomad/jobs", job, `${job}/${group}`, `${job}/${group}/${task}`];
    this.#paths = new Set(own.filter((path) => !granted.list.deniesVariable(namespace, path)));
    const values = jobValuesPrefix(jobID);
    this.#isJobValue = (path) =>
      path.startsWith(values) && !path.includes("/", values.length) && !granted.list.deniesVariable(namespace, path);
    this.key = [granted.key, namespace, jobID, group, task].join("\0");
  }

  override allowsVariable(operation: string, namespace: string, path?: string): boolean {
    const own =
      namespace === this.workload.namespace && (path === undefined || this.#paths.has(path) || this.#isJobValue(path));
    return (own && IMPLIED_OPERATIONS.has(operation)) || super.allowsVariable(operation, namespace, path);
  }

  override knowsNamespace(namespace: string): boolean {
    return namespace === this.workload.namespace || super.knowsNamespace(namespace);
  }
}

const IMPLIED_OPERATIONS: ReadonlySet<string> = new Set(["read", "list"]);

/** The servers of a federated region. They read jobs, list variables, and call endpoints with `regions`. */
export class RegionIdentity extends PolicyIdentity {
  constructor(region: string) {
    const list = new AccessList([parsePolicyRules(REGION_RULES)]);
    super({ key: "region", list, policies: [] }, undefined, `region\0${region}`);
  }
}

const REGION_RULES = `namespace "*" {
  capabilities = ["list-jobs", "read-job"]
  variables {
    path "*" { capabilities = ["list"] }
  }
}`;
