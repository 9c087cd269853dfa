// The networks, volumes, secrets, configs and models that the active services use.
import { hint, printable, quoted, type Report } from "./problems.js";

import {
  childOf,
  derive,
  deriveMap,
  type Entries,
  entriesOf,
  itemsOf,
  type Node,
  shown,
  textOf,
  withDefaults,
  withEntry,
} from "./tree.js";
import type { Variables } from "./variables.js";

export const RESOURCE_KINDS = ["networks", "volumes", "secrets", "configs", "models"] as const;
type Kind = (typeof RESOURCE_KINDS)[number];

export interface ResourceContext {
  readonly projectName: string;
  readonly variablesOf: (kind: string, name: string) => Variables;
  readonly report: Report;
}

/** The names that a service uses, each with the place that has it. */
function referencesOf(service: Node, kind: Kind): [string, Node][] {
  if (kind === "networks" || kind === "models")
    return [...entriesOf(childOf(service, kind))].filter(([, node]) => node.isOmitted !== true);
  return [...itemsOf(childOf(service, kind)), ...itemsOf(childOf(childOf(service, "build"), kind))]
    .filter((item) => kind !== "volumes" || childOf(item, "type")?.value === "volume")
    .flatMap((item) => childOf(item, "source") ?? [])
    .filter((source) => source.isOmitted !== true)
    .map((source) => [textOf(source), source]);
}

export function usedResources(kind: Kind, declared: Entries, services: Entries, context: ResourceContext): Entries {
  const used: Entries = new Map();
  for (const [serviceName, service] of services) {
    for (const [name, reference] of referencesOf(service, kind)) {
      if (used.has(name)) continue;
      const isImplied = kind === "networks" && name === "default";
      const resource =
        declared.get(name) ??
        (isImplied
          ? deriveMap(reference, {})
          : undeclared(kind, name, reference, serviceName, declared, context.report));
      if (resource === undefined || resource.isOmitted === true) continue;
      // Compose checks the models, but does not print them.
      if (kind !== "models") used.set(name, complete(kind, name, resource, context));
    }
  }
  return used;
}

/** Compose refuses all of these. An undeclared volume or network can only mean one with default settings. */
function undeclared(
  kind: Kind,
  name: string,
  at: Node,
  service: string,
  declared: Entries,
  report: Report,
): Node | undefined {
  const subject = `${printable(service)}: the ${kind.slice(0, -1)} ${shown(at, name)} is not declared under \`${kind}\``;
  if (kind === "volumes" && !/^[\w.-]+$/.test(name)) {
    report.refuse(at, `${subject}. Begin the path of a file or directory with \`./\`.`);
  } else if (kind === "volumes" || kind === "networks") {
    report.warn(at, `${subject}, so it gets the default settings.`);
    return deriveMap(at, {});
  } else {
    report.refuse(at, `${subject}. ${hint(name, declared.keys(), "Declare it there.")}`);
  }
  return undefined;
}

function complete(kind: Kind, key: string, resource: Node, context: ResourceContext): Node {
  const isExternal = childOf(resource, "external")?.value === true;
  const defaultName = isExternal ? key : `${context.projectName}_${key}`;
  const name = childOf(resource, "name") === undefined ? defaultName : undefined;
  const named = withDefaults(resource, { name, ipam: kind === "networks" ? deriveMap(resource, {}) : undefined });
  if (kind === "networks") return named;
  if (kind === "volumes") return withAbsoluteDevice(named, context.variablesOf(kind, key));

  const sources = kind === "configs" ? ["file", "environment", "content"] : ["file", "environment"];
  const given = sources.filter((source) => childOf(resource, source) !== undefined);
  if (given.length > 1 || (given.length === 0 && !isExternal && childOf(resource, "driver") === undefined))
    context.report.refuse(
      resource,
      `${quoted(`${kind}.${key}`)} needs exactly one of ${sources.map(quoted).join(", ")}.`,
    );
  const variable = childOf(resource, "environment");
  const content = variable && context.variablesOf(kind, key).lookUp(textOf(variable));
  if (variable === undefined || content === undefined) return named;
  return withEntry(named, "content", { ...derive(variable, content), isInterpolated: true });
}

/** A local volume with the option `bind` is a directory, which may be relative. */
function withAbsoluteDevice(volume: Node, variables: Variables): Node {
  const options = childOf(volume, "driver_opts");
  const device = childOf(options, "device");
  if (!options || !device || childOf(volume, "driver")?.value !== "local" || childOf(options, "o")?.value !== "bind")
    return volume;
  return withEntry(
    volume,
    "driver_opts",
    withEntry(options, "device", derive(device, variables.absolutePath(textOf(device) || "."))),
  );
}
