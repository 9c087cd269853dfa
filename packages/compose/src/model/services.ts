// Completes a service with what the file only implies, and checks the keys that depend on each other.
import { variablesHint } from "./interpolation.js";
import { printable, type Report } from "./problems.js";
import {
  childOf,
  derive,
  deriveMap,
  descend,
  type Entries,
  entriesOf,
  itemsOf,
  type Node,
  present,
  shown,
  textOf,
  withDefaults,
} from "./tree.js";
import type { Variables } from "./variables.js";

/** The older keys of a service, and those below `deploy` that mean the same. */
const DUPLICATES = {
  scale: "deploy.replicas",
  cpus: "deploy.resources.limits.cpus",
  mem_limit: "deploy.resources.limits.memory",
  mem_reservation: "deploy.resources.reservations.memory",
  pids_limit: "deploy.resources.limits.pids",
};

export function completeService(name: string, service: Node, variables: Variables): Node {
  const fields = new Map(entriesOf(service));
  const setMap = (key: string, entries: Entries): void => {
    const isOmitted = [...entries.values()].every((node) => node.isOmitted === true);
    fields.set(key, { ...derive(fields.get(key) ?? service, entries), isOmitted });
  };
  const setDefault = (key: string, node: Node): void => void fields.set(key, present(fields.get(key)) ?? node);

  setMap("environment", variables.environmentOf(name, service));
  setMap("labels", variables.labelsOf(name, service));
  setMap("depends_on", dependenciesOf(service));
  fields.delete("env_file");
  fields.delete("extends");
  setDefault("command", derive(service, null));
  setDefault("entrypoint", derive(service, null));
  if (!present(fields.get("network_mode")) && !fields.has("provider"))
    setDefault("networks", deriveMap(service, { default: null }));

  const deploy = present(fields.get("deploy"));
  if (deploy !== undefined) {
    const defaults = {
      resources: deriveMap(deploy, {}),
      placement: deriveMap(deploy, {}),
      replicas: present(fields.get("scale")),
    };
    fields.set("deploy", withDefaults(deploy, defaults));
  }
  const [hooks, image] = [present(fields.get("pre_start")), present(fields.get("image"))];
  if (hooks !== undefined)
    fields.set(
      "pre_start",
      derive(
        hooks,
        itemsOf(hooks).map((hook) => withDefaults(hook, { image })),
      ),
    );
  const build = present(fields.get("build"));
  if (build !== undefined) fields.set("build", completeBuild(build, variables));
  return derive(service, fields);
}

function completeBuild(build: Node, variables: Variables): Node {
  const dockerfile = (childOf(build, "dockerfile") ?? childOf(build, "dockerfile_inline")) ? undefined : "Dockerfile";
  const completed = withDefaults(build, { context: variables.directory, dockerfile });
  const args = [...variables.resolve(childOf(build, "args"))].filter(([, node]) => node.value !== null);
  entriesOf(completed).set("args", { ...derive(build, new Map(args)), isOmitted: args.length === 0 });
  return completed;
}

function dependenciesOf(service: Node): Entries {
  const dependencies = new Map(entriesOf(childOf(service, "depends_on")));
  const imply = (origin: Node, name: string, restart: true | undefined): void => {
    if (dependencies.has(name)) return;
    dependencies.set(name, deriveMap(origin, { condition: "service_started", required: true, restart }));
  };
  const beforeColon = (node: Node): string => textOf(node).split(":", 1).join("");
  for (const link of itemsOf(childOf(service, "links"))) imply(link, beforeColon(link), true);
  for (const key of ["network_mode", "ipc", "pid", "uts"]) {
    const mode = childOf(service, key);
    if (mode !== undefined && textOf(mode).startsWith("service:"))
      imply(mode, textOf(mode).slice("service:".length), true);
  }
  for (const source of itemsOf(childOf(service, "volumes_from")))
    if (!textOf(source).startsWith("container:")) imply(source, beforeColon(source), undefined);
  return dependencies;
}

/** Takes the service as the file has it, before `completeService`. */
export function checkService(name: string, service: Node, report: Report): void {
  const refuse = (at: Node, message: string): void => report.refuse(at, `${printable(name)}: ${message}`);
  const field = (path: string): Node | undefined => {
    const { node, isExact } = descend(service, path.split("."));
    return isExact ? present(node) : undefined;
  };

  // A refused `image` or `extends` has its own problem already.
  const image = childOf(service, "image");
  const isExplained = image?.isInvalid === true || childOf(service, "extends")?.isInvalid === true;
  if (!field("image") && !field("build") && !field("provider") && !isExplained) {
    refuse(image ?? service, `the service needs an \`image\`.${variablesHint(image)}`);
  }
  const networks = field("networks");
  if (networks && field("network_mode"))
    refuse(networks, "`networks` and `network_mode` exclude each other. Remove one.");
  for (const [key, path] of Object.entries(DUPLICATES)) {
    const [older, newer] = [field(key), field(path)];
    if (older && newer && older.value !== newer.value) refuse(older, `\`${key}\` and \`${path}\` differ. Remove one.`);
  }
  const containerName = field("container_name");
  if (containerName && Number((field("scale") ?? field("deploy.replicas"))?.value) > 1)
    refuse(containerName, "several replicas cannot have one `container_name`. Remove it.");

  const targets = new Set<string>();
  const mounts = [
    ...itemsOf(field("tmpfs")),
    ...itemsOf(field("volumes")).map((mount) => childOf(mount, "target") ?? mount),
  ];
  for (const [index, mount] of mounts.entries()) {
    const target = index < itemsOf(field("tmpfs")).length ? textOf(mount).split(":", 1).join("") : textOf(mount);
    if (targets.has(target)) refuse(mount, `${shown(mount, target)} is mounted twice. Remove one of the mounts.`);
    targets.add(target);
  }
}
