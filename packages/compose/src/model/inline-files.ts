// The templates of Coolify give the text of a mounted file as `content`, which Compose has only for a config.
import { printable, type Report } from "./problems.js";
import { childOf, derive, deriveMap, entriesOf, itemsOf, type Node, textOf, withEntry } from "./tree.js";

/** Coolify makes these files executable. */
const MODE = "0755";

/** The source and the target of a mount in its long or its short form. */
function pathsOf(mount: Node): string[] {
  if (typeof mount.value === "string") return mount.value.split(":");
  return [textOf(childOf(mount, "source")), textOf(childOf(mount, "target"))];
}

/** Turns each mount of such a file into a config. It runs before interpolation, which must not change the text. */
export function inlineFilesAsConfigs(document: Node, report: Report, taken: Set<string>): Node {
  const services = new Map(entriesOf(childOf(document, "services")));
  const configs = new Map(entriesOf(childOf(document, "configs")));
  /** The configs by their mount, and by its source, since other mounts of that source get the file too. */
  const names = new Map<Node | string, string>();
  let counter = taken.size;
  for (const [serviceName, service] of services) {
    for (const mount of itemsOf(childOf(service, "volumes"))) {
      const content = childOf(mount, "content");
      const [source = ""] = pathsOf(mount);
      if (content?.written === undefined || source === "") continue;
      while (configs.has(`content-${++counter}`) || taken.has(`content-${counter}`));
      const name = `content-${counter}`;
      taken.add(name);
      configs.set(name, deriveMap(content, { content: content.written.split("$").join("$$") }));
      names.set(mount, name).set(source, name);
      const message = "Compose has no `content` in a mount. Steppe reads it as a config, which cannot keep changes.";
      report.warn(content, `${printable(serviceName)}: ${message}`);
    }
  }
  if (names.size === 0) return document;

  for (const [serviceName, service] of services) {
    const mounts: Node[] = [];
    const references = [...itemsOf(childOf(service, "configs"))];
    for (const mount of itemsOf(childOf(service, "volumes"))) {
      const [source = "", target] = pathsOf(mount);
      const name = names.get(mount) ?? names.get(source);
      if (name === undefined || !target) mounts.push(mount);
      else references.push(deriveMap(mount, { source: name, target, mode: childOf(mount, "mode") ?? MODE }));
    }
    const volumes = childOf(service, "volumes");
    if (volumes === undefined || mounts.length === itemsOf(volumes).length) continue;
    const withMounts = withEntry(service, "volumes", { ...volumes, value: mounts });
    services.set(serviceName, withEntry(withMounts, "configs", derive(volumes, references)));
  }
  const withServices = withEntry(document, "services", derive(childOf(document, "services") ?? document, services));
  return withEntry(withServices, "configs", derive(document, configs));
}
