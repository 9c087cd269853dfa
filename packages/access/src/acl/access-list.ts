import { INGRESS_JOB, type NamedRule, type PolicyRules } from "@steppe/structs";

import { Glob } from "@steppe/shared";
import { DENY, expandRule, VARIABLE_CAPABILITIES } from "./capabilities.js";

/** A set of capabilities. Undefined means denied, which no other rule for the same pattern can override. */
type Grant = Set<string> | undefined;

/** The merged rules of all policies for one kind of name, by pattern. */
class PatternRules {
  readonly #exact = new Map<string, Grant>();
  /** Sorted by specificity, because the matching glob with the most literal characters wins. */
  #globs: { readonly glob: Glob; grant: Grant }[] = [];

  add(pattern: string, capabilities: readonly string[]): void {
    if (!pattern.includes("*")) {
      this.#exact.set(pattern, merged(this.#exact.get(pattern), this.#exact.has(pattern), capabilities));
      return;
    }
    const known = this.#globs.find((entry) => entry.glob.text === pattern);
    if (known) known.grant = merged(known.grant, true, capabilities);
    else this.#globs.push({ glob: new Glob(pattern), grant: merged(undefined, false, capabilities) });
    this.#globs.sort((a, b) => moreSpecific([a.glob], [b.glob]));
  }

  /** The capabilities for a name, or undefined if it is denied or no rule matches. */
  find(name: string): Grant {
    if (this.#exact.has(name)) return this.#exact.get(name);
    return this.#globs.find(({ glob }) => glob.matches(name))?.grant;
  }

  /** Whether the most specific rule for the name is a `deny`. */
  denies(name: string): boolean {
    const matches = this.#exact.has(name) || this.#globs.some(({ glob }) => glob.matches(name));
    return matches && this.find(name) === undefined;
  }

  /** The grants of all patterns. */
  *grants(): Iterable<Grant> {
    yield* this.#exact.values();
    for (const { grant } of this.#globs) yield grant;
  }

  /** Whether `*` grants the capability, and no other rule could withhold it from any name. */
  grantsAll(capability: string): boolean {
    const everywhere = this.#globs.find(({ glob }) => glob.text === "*");
    if (!everywhere?.grant?.has(capability)) return false;
    for (const grant of this.grants()) if (!grant?.has(capability)) return false;
    return true;
  }
}

function merged(before: Grant, known: boolean, capabilities: readonly string[]): Grant {
  if (capabilities.includes(DENY) || (known && before === undefined)) return undefined;
  return new Set([...(before ?? []), ...capabilities]);
}

interface VariableRule {
  readonly namespace: Glob;
  readonly path: Glob;
  grant: Grant;
}

type Scope = "node" | "agent" | "operator" | "quota" | "plugin";

/** All that a policy can grant in the namespace of the ingress, whose tasks have the private keys of all teams. */
const INGRESS_CAPABILITIES: ReadonlySet<string> = new Set([
  "list-jobs",
  "read-job",
  "parse-job",
  "list-scaling-policies",
  "read-scaling-policy",
  "read-job-scaling",
  "csi-list-volume",
  "csi-read-volume",
  "host-volume-read",
]);

/** The size limit of each lookup cache. The names come from requests, so it needs one. */
const CACHE_SIZE_MAX = 4096;

/**
 * The compiled permissions of a set of policies: the union of their rules, where `deny` overrides all other rules for
 * the same pattern. It is immutable, and is replaced when a policy changes. A check costs one or two map lookups.
 */
export class AccessList {
  readonly #namespaces = new PatternRules();
  readonly #pools = new PatternRules();
  readonly #volumes = new PatternRules();
  readonly #scopes = new Map<Scope, Grant>();
  readonly #variables: VariableRule[] = [];
  readonly #byNamespace = new Map<string, Grant>();
  readonly #byVariable = new Map<string, Grant>();

  constructor(policies: readonly PolicyRules[]) {
    for (const policy of policies) this.#add(policy);
    this.#variables.sort((a, b) => moreSpecific([a.namespace, a.path], [b.namespace, b.path]));
  }

  /** Whether the capability is granted in the namespace. */
  namespace(capability: string, namespace: string): boolean {
    if (namespace === INGRESS_JOB.Namespace && !INGRESS_CAPABILITIES.has(capability)) return false;
    let grant = this.#byNamespace.get(namespace);
    if (grant === undefined && !this.#byNamespace.has(namespace)) {
      grant = this.#namespaces.find(namespace);
      addToCache(this.#byNamespace, namespace, grant);
    }
    return grant?.has(capability) ?? false;
  }

  /** Whether any namespace rule grants the capability, even one that matches no existing namespace. */
  someNamespace(capability: string): boolean {
    for (const grant of this.#namespaces.grants()) if (grant?.has(capability)) return true;
    return false;
  }

  /** Whether the capability is granted in every namespace. */
  everyNamespace(capability: string): boolean {
    return this.#namespaces.grantsAll(capability);
  }

  /** Whether any capability is granted in the namespace, so that the caller may learn that it exists. */
  knowsNamespace(namespace: string): boolean {
    if ((this.#namespaces.find(namespace)?.size ?? 0) > 0) return true;
    if (this.#namespaces.denies(namespace)) return false;
    return this.#variables.some((rule) => rule.grant !== undefined && rule.namespace.matches(namespace));
  }

  pool(capability: string, pool: string): boolean {
    return this.#pools.find(pool)?.has(capability) ?? false;
  }

  somePool(capability: string): boolean {
    for (const grant of this.#pools.grants()) if (grant?.has(capability)) return true;
    return false;
  }

  hostVolume(capability: string, volume: string): boolean {
    return this.#volumes.find(volume)?.has(capability) ?? false;
  }

  scope(scope: string, capability: string): boolean {
    return this.#scopes.get(scope as Scope)?.has(capability) ?? false;
  }

  /** Whether the operation is allowed on the variable. A denied namespace denies all its variables. */
  variable(operation: string, namespace: string, path: string): boolean {
    const key = `${namespace}\0${path}`;
    let grant = this.#byVariable.get(key);
    if (grant === undefined && !this.#byVariable.has(key)) {
      grant = this.#namespaces.denies(namespace) ? undefined : this.#variableRule(namespace, path)?.grant;
      addToCache(this.#byVariable, key, grant);
    }
    return grant?.has(operation) ?? false;
  }

  /** Whether the most specific rule for the variable is a `deny`, as opposed to one that only grants too little. */
  deniesVariable(namespace: string, path: string): boolean {
    const rule = this.#variableRule(namespace, path);
    return rule !== undefined && rule.grant === undefined;
  }

  /** Whether any rule allows the operation on some path in the namespace, or in any namespace (`*`). */
  someVariable(operation: string, namespace: string): boolean {
    if (namespace !== "*" && this.#namespaces.denies(namespace)) return false;
    const inNamespace = (rule: VariableRule): boolean => namespace === "*" || rule.namespace.matches(namespace);
    return this.#variables.some((rule) => rule.grant?.has(operation) === true && inNamespace(rule));
  }

  /**
   * The most specific rule by namespace and path together, as in Nomad. But a long path in a wide namespace rule does
   * not override what a narrower namespace rule denies.
   */
  #variableRule(namespace: string, path: string): VariableRule | undefined {
    const matching = this.#variables.filter((rule) => rule.path.matches(path) && rule.namespace.matches(namespace));
    const [narrowest] = matching.toSorted((a, b) => moreSpecific([a.namespace], [b.namespace]));
    return narrowest && narrowest.grant === undefined ? narrowest : matching[0];
  }

  #add(policy: PolicyRules): void {
    for (const rule of policy.Namespaces ?? []) {
      // An older release may have stored fewer capabilities for the coarse policy.
      this.#namespaces.add(rule.Name, expandRule("namespace", rule.Policy, rule.Capabilities ?? []));
      for (const { PathSpec, Capabilities } of rule.Variables?.Paths ?? [])
        this.#addVariable(rule.Name, PathSpec, Capabilities);
    }
    addNamed(this.#pools, policy.NodePools);
    addNamed(this.#volumes, policy.HostVolumes);
    this.#addScope("operator", policy.Operator?.Policy, policy.Operator?.Capabilities);
    this.#addScope("node", policy.Node?.Policy);
    this.#addScope("agent", policy.Agent?.Policy);
    this.#addScope("quota", policy.Quota?.Policy);
    this.#addScope("plugin", policy.Plugin?.Policy);
  }

  #addScope(scope: Scope, policy: string | undefined, capabilities?: readonly string[] | null): void {
    if (policy === undefined) return;
    const expanded = expandRule(scope, policy, capabilities ?? []);
    this.#scopes.set(scope, merged(this.#scopes.get(scope), this.#scopes.has(scope), expanded));
  }

  #addVariable(namespace: string, path: string, capabilities: readonly string[]): void {
    const known = this.#variables.find((rule) => rule.namespace.text === namespace && rule.path.text === path);
    const expanded = capabilities.flatMap((capability) => VARIABLE_CAPABILITIES[capability] ?? []);
    if (known) known.grant = merged(known.grant, true, expanded);
    else {
      const grant = merged(undefined, false, expanded);
      this.#variables.push({ namespace: new Glob(namespace), path: new Glob(path), grant });
    }
  }
}

/** Sorts patterns by specificity: more literal characters first, and then fewer stars. */
function moreSpecific(a: readonly Glob[], b: readonly Glob[]): number {
  const sum = (globs: readonly Glob[], of: (glob: Glob) => number): number =>
    globs.reduce((total, glob) => total + of(glob), 0);
  const literal = (glob: Glob): number => glob.literalLength;
  const length = (glob: Glob): number => glob.text.length;
  return sum(b, literal) - sum(a, literal) || sum(a, length) - sum(b, length);
}

function addNamed(rules: PatternRules, named: readonly NamedRule[] | null): void {
  for (const rule of named ?? []) rules.add(rule.Name, rule.Capabilities ?? []);
}

function addToCache(map: Map<string, Grant>, key: string, grant: Grant): void {
  if (map.size >= CACHE_SIZE_MAX) map.clear();
  map.set(key, grant);
}
