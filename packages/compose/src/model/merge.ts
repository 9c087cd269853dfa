// Merging within one file: a service with the one that it extends, and a YAML document with the one before it.
import { type Budget, DEPTH_MAX } from "./limits.js";
import { hint, printable, type Report } from "./problems.js";
import { distinct } from "./readers.js";
import { childOf, type Entries, type Node, shown, textOf, withEntry } from "./tree.js";

/** Merges long forms: maps by key, and lists by appending. Any other value replaces the earlier one. */
export function merge(base: Node | undefined, override: Node, budget: Budget): Node {
  if (base === undefined || override.isReplacement === true) return override;
  const isOmitted = base.isOmitted === true && override.isOmitted === true;
  if (Array.isArray(base.value) && Array.isArray(override.value)) {
    budget.spend(override, base.value.length, 0);
    return { ...override, isOmitted, value: distinct([...base.value, ...override.value], override.identify) };
  }
  if (!(base.value instanceof Map)) return override;
  if (!(override.value instanceof Map)) return override.value === null ? base : override;
  budget.spend(override, base.value.size, 0);
  const entries = new Map(base.value);
  for (const [key, child] of override.value) entries.set(key, merge(entries.get(key), child, budget));
  return { ...override, isOmitted, value: entries };
}

/** Replaces each service that extends another by the merged one. */
export function resolveExtends(services: Entries, report: Report, budget: Budget): void {
  const visited = new Set<string>();
  const resolve = (name: string, service: Node, chain: readonly string[]): Node => {
    const reference = childOf(service, "extends");
    if (typeof reference?.value !== "string" || visited.has(name)) return service;
    const baseName = textOf(reference);
    const base = services.get(baseName);
    const refuse = (reason: string): void => report.refuse(reference, `${printable(name)}: \`extends\` ${reason}`);
    let resolved = service;
    if (base === undefined) {
      const advice = hint(baseName, services.keys(), "Name a service of this file.");
      refuse(`names the unknown service ${shown(reference)}. ${advice}`);
    } else if (chain.includes(baseName)) refuse("leads back to this service. Remove one `extends` of the cycle.");
    else if (chain.length > DEPTH_MAX) refuse(`leads through more than ${DEPTH_MAX} services.`);
    else resolved = merge(resolve(baseName, base, [...chain, baseName]), service, budget);
    if (resolved === service) resolved = withEntry(service, "extends", { ...reference, isInvalid: true });
    visited.add(name);
    services.set(name, resolved);
    return resolved;
  };
  for (const [name, service] of services) resolve(name, service, [name]);
}
