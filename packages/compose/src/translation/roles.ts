// Decides which services run once, and which share a group.
import { quoted } from "../model/problems.js";
import type { Dependency, Service } from "../model/project.js";
import { type Context, Subject } from "./context.js";
import { databaseDirectory } from "./databases.js";
import { isScheduled } from "./schedule.js";

/** The services of one group. */
export interface Unit {
  readonly owner: Subject;
  /** The owner, and after it those that have joined its network. */
  readonly members: Subject[];
  readonly name: string;
  readonly runsOnce: boolean;
  /** The other units that it waits for. */
  readonly awaits: Map<Unit, Dependency["condition"]>;
}

/** The project's units, each after those that it waits for. */
export function unitsOf(context: Context): Unit[] {
  const all = Object.entries(context.project.services)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, service]) => new Subject(context, name, service));
  const once = new Set(all.filter((subject) => runsOnce(subject, all)));
  const units = new Map<string, Unit>();
  for (const subject of all) {
    let owner = networkOwner(subject, all);
    if (owner !== subject && (once.has(subject) || once.has(owner))) {
      subject.refuse(["network_mode"], "a service that runs once cannot share a network. Call the other by its name.");
      owner = subject;
    }
    const unit = units.get(owner.name) ?? {
      owner,
      members: [owner],
      name: owner.taskName,
      runsOnce: once.has(owner),
      awaits: new Map(),
    };
    if (owner !== subject) unit.members.push(subject);
    units.set(owner.name, unit).set(subject.name, unit);
  }
  for (const subject of all) addDependencies(subject, units);
  const ordered = new Set<Unit>();
  for (const unit of units.values()) for (const each of [...prerequisites(unit), unit]) ordered.add(each);
  return [...ordered];
}

/** All that a unit waits for, directly or not, each after what it waits for itself. */
export function prerequisites(unit: Unit, found = new Set<Unit>()): Set<Unit> {
  for (const other of unit.awaits.keys()) if (!found.has(other)) prerequisites(other, found).add(other);
  return found;
}

function addDependencies(subject: Subject, units: ReadonlyMap<string, Unit>): void {
  const unit = units.get(subject.name);
  for (const [name, { condition, restart }] of Object.entries(subject.service.depends_on ?? {})) {
    const other = units.get(name);
    if (!unit || !other || other === unit) continue;
    // Compose sets `restart` by itself for a link.
    if (restart && !subject.service.links?.some((link) => link.split(":")[0] === name))
      subject.warn(
        ["depends_on", name],
        "`restart` has no effect. A service is replaced only if it has changed itself.",
      );
    // The loader refuses cycles of services, but joining two of them into a group can make one.
    if (prerequisites(other).has(unit))
      subject.warn(
        ["depends_on", name],
        `does not wait for ${quoted(name)}, which waits for a service of its network.`,
      );
    else if (unit.awaits.get(other) !== "service_healthy") unit.awaits.set(other, condition);
  }
}

function networkOwner(subject: Subject, subjects: readonly Subject[]): Subject {
  const chain = new Set([subject]);
  let owner = subject;
  for (const { service } of chain) {
    const next = joinedService(service, subjects);
    if (next) chain.add((owner = next));
  }
  return owner;
}

/** The service that `network_mode` names, by its own name or by that of its container. */
function joinedService({ network_mode: mode }: Service, all: readonly Subject[]): Subject | undefined {
  return all.find(
    ({ name, service }) => mode === `service:${name}` || mode === `container:${service.container_name ?? name}`,
  );
}

function runsOnce(subject: Subject, all: readonly Subject[]): boolean {
  const { name, service } = subject;
  if (isScheduled(subject)) return true;
  const conditions = all.map((other) => other.service.depends_on?.[name]?.condition);
  const { mode = "", restart_policy: policy } = service.deploy ?? {};
  if (conditions.includes("service_completed_successfully") || mode.endsWith("-job")) return true;
  if ((service.restart?.startsWith("on-failure") || policy?.condition === "on-failure") && isServer(service))
    subject.warn(["restart"], "is restarted after every exit, because others call it.");
  if (service.restart !== "no" && policy?.condition !== "none") return false;
  // Files for development often turn the restarts of servers off. The names of batch jobs do not resolve in others.
  const serves =
    conditions.includes("service_healthy") ||
    isServer(service) ||
    joinedService(service, all) !== undefined ||
    all.some((other) => other !== subject && (calls(other, name) || joinedService(other.service, all) === subject));
  if (serves) subject.warn(["restart"], '`restart: "no"` has no effect on a service that others call.');
  return !serves;
}

const isServer = (service: Service): boolean =>
  [service.ports, service.expose, service["x-https"], databaseDirectory(service)].some(Boolean);

/**
 * Whether an exit with 0 ends a service that is not meant to run once. Only its own keys count, or a change of another
 * service would replace it.
 */
export function endsOnSuccess({ service }: Subject, { members }: Unit): boolean {
  const policy = service.deploy?.restart_policy;
  const restarts = policy
    ? (policy.condition ?? "any") === "any"
    : /^(always|unless-stopped)$/.test(service.restart ?? "");
  return !restarts && !isServer(service) && members.length === 1;
}

function calls({ service }: Subject, host: string): boolean {
  const name = host.replace(/\W/g, "\\$&");
  const address = new RegExp(`(//|@)${name}([:/]|$)|^${name}:\\d`);
  const isNamed = ([key, value]: [string, string | null]): boolean =>
    address.test(value ?? "") || (value === host && /host|addr|server/i.test(key));
  return Object.entries(service.environment ?? {}).some(isNamed);
}
