// Merges a service with the one that it extends, and a file or a YAML document with those before it.
import { isRecord } from "@steppe/shared";

import { type Budget, DEPTH_MAX } from "./limits.js";
import { hint, printable, type Report } from "./problems.js";
import { distinct } from "./readers.js";
import { childOf, type Entries, type Node, present, shown, textOf, toPlain, withEntry } from "./tree.js";

/** Merges long forms: maps by key, and lists by appending. Any other value replaces the earlier one. */
export function merge(base: Node | undefined, override: Node, budget: Budget): Node {
  if (base === undefined || override.isReplacement === true) return override;
  const merged = mergeValues(base, override, budget);
  return override.afterMerge?.(merged, base) ?? merged;
}

function mergeValues(base: Node, override: Node, budget: Budget): Node {
  const isOmitted = base.isOmitted === true && override.isOmitted === true;
  if (Array.isArray(base.value) && Array.isArray(override.value)) {
    budget.spend(override, base.value.length, 0);
    const added = override.identify ? override.value : newItems(base.value, override.value, budget);
    return { ...override, isOmitted, value: distinct([...base.value, ...added], override.identify) };
  }
  if (!(base.value instanceof Map)) return override;
  if (!(override.value instanceof Map)) return override.value === null ? base : override;
  budget.spend(override, base.value.size, 0);
  const entries = new Map(base.value);
  for (const [key, child] of override.value) entries.set(key, merge(entries.get(key), child, budget));
  return { ...override, isOmitted, value: entries };
}

/** Compose appends no item that the list has already. A second request for a device would reserve a second one. */
function newItems(earlier: readonly Node[], later: readonly Node[], budget: Budget): Node[] {
  const sorted = (_: string, value: unknown): unknown =>
    isRecord(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  const contentOf = (item: Node): string => JSON.stringify(toPlain(item, budget), sorted);
  const seen = new Set(earlier.map(contentOf));
  return later.filter((item) => {
    const content = contentOf(item);
    const isNew = !seen.has(content);
    seen.add(content);
    return isNew;
  });
}

interface ExtendsContext {
  readonly report: Report;
  readonly budget: Budget;
  /** The services of another file: the same map at every call. Undefined after it has reported a problem. */
  readonly servicesIn: (path: Node) => Entries | undefined;
}

/** Replaces each service that extends another by the merged one, which has no `extends` unless that is invalid. */
export function resolveExtends(own: Entries, { report, budget, servicesIn }: ExtendsContext): void {
  const resolve = (services: Entries, name: string, service: Node, chain: readonly Node[]): Node => {
    const reference = present(childOf(service, "extends"));
    if (reference === undefined) return service;
    const [baseName = reference, file] = [childOf(reference, "service"), present(childOf(reference, "file"))];
    const others = file === undefined ? services : servicesIn(file);
    const base = others?.get(textOf(baseName));
    const refuse = (reason: string): void => report.refuse(baseName, `${printable(name)}: \`extends\` ${reason}`);
    let merged: Node | undefined;
    if (others === undefined || base === undefined) {
      const advice = hint(textOf(baseName), others?.keys() ?? [], `Name a service of ${file ? "that" : "this"} file.`);
      if (others) refuse(`names the unknown service ${shown(baseName)}. ${advice}`);
    } else if (chain.includes(base)) refuse("leads back to this service. Remove one `extends` of the cycle.");
    else if (chain.length > DEPTH_MAX) refuse(`leads through more than ${DEPTH_MAX} services.`);
    else merged = merge(resolve(others, textOf(baseName), base, [...chain, base]), service, budget);
    const resolved = withEntry(merged ?? service, "extends", { ...reference, isOmitted: true, isInvalid: !merged });
    services.set(name, resolved);
    return resolved;
  };
  for (const [name, service] of own) resolve(own, name, service, [service]);
}
