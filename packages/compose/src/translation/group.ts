// How a group is placed, restarted, released and moved.
import { AccessMode, type Input, type UpdateStrategy } from "@steppe/structs";

import { canaryCount } from "./canary-count.js";
import { constraintsOf, equals, gracePeriodNs } from "./container.js";
import { type ConstraintInput, durationNs, type GroupInput, seconds, type Subject, withoutEmpty } from "./context.js";
import { databaseDirectory } from "./databases.js";
import { networkOf } from "./network.js";
import { PULL_TIME_NS } from "./pull-time.js";
import type { Unit } from "./roles.js";
import { startTimeNs } from "./services.js";
import type { Member, TranslatedTask } from "./task.js";

/** The time for a pull also allows for the stop of the old copy, up to this long. */
const USUAL_STOP_NS = seconds(30);
const FAILED_RUN_RETRIES = 3;

export interface GroupParts {
  readonly unit: Unit;
  readonly members: readonly Member[];
  readonly tasks: readonly TranslatedTask[];
  readonly aliases: readonly string[];
  /** The volumes that more than one allocation may write to. */
  readonly sharedVolumes: ReadonlySet<string>;
  /** The conditions with which other units wait for it. */
  readonly awaitedAs: readonly string[];
}

export const hasStorage = (members: readonly Member[]): boolean =>
  members.some(({ mounts }) => mounts.volumes.length > 0 || mounts.usesNode);

const writes = (members: readonly Member[]): boolean =>
  members.some(({ mounts }) => mounts.writesToNode || mounts.volumes.some(({ readOnly }) => !readOnly));

const isDatabase = (members: readonly Member[]): boolean =>
  members.some((member) => databaseDirectory(member.subject.service) !== undefined && writes([member]));

export const startsFirst = ({ service }: Subject): boolean => service.deploy?.update_config?.order === "start-first";

export function translateGroup(parts: GroupParts): GroupInput & { Name: string } {
  const { unit, members, tasks, aliases } = parts;
  const { owner } = unit;
  const httpsPorts = members.flatMap(({ domains }) => [...domains.keys()]);
  const network = networkOf(unit, aliases, httpsPorts);
  if (owner.service.deploy?.mode?.startsWith("global"))
    owner.warn(["deploy", "mode"], "`mode: global` has no effect: one copy runs. Use `replicas`.");
  for (const joined of unit.members.slice(1).filter(({ replicas }) => replicas !== owner.replicas))
    joined.warn(["network_mode"], "has as many copies as the service whose network it shares.");
  if (isDatabase(members) && (owner.replicas > 1 || startsFirst(owner)))
    owner.refuse(
      ["deploy"],
      "two copies of a database would damage their one volume. Remove `replicas` and `start-first`.",
    );
  return {
    Name: unit.name,
    ...withoutEmpty<Omit<GroupInput, "Name">>({
      Count: owner.replicas,
      Constraints: groupConstraints(members),
      DependsOn: dependenciesOf(unit),
      Networks: [network],
      Volumes: volumeRequests(parts),
      ...(unit.runsOnce ? batchPolicies(owner) : servicePolicies(parts, Boolean(network.ReservedPorts))),
      Services: tasks.flatMap(({ services }) => services),
      Tasks: tasks.map(({ task }) => task),
    }),
  };
}

function groupConstraints(members: readonly Member[]): ConstraintInput[] {
  const constraints = members.flatMap(({ subject }) => constraintsOf(subject));
  if (members.some(({ mounts }) => mounts.usesNode))
    constraints.push(equals("attr.driver.docker.volumes.enabled", "true"));
  // A claim would not do: it ends with a purge or a rename, and does not keep several services on one node.
  if (hasStorage(members)) constraints.push(equals("node.unique.id", members[0]?.subject.context.target.nodeID ?? ""));
  // This holds against `job scale` also where another service shares the volume.
  if (isDatabase(members)) constraints.push({ Operand: "distinct_hosts", RTarget: "true" });
  return constraints;
}

/**
 * The command waits for the services that run once, not the servers. Otherwise a failed migration of the next release
 * could keep this one from starting again.
 */
function dependenciesOf(unit: Unit): GroupInput["DependsOn"] {
  const { runsOnce, owner } = unit;
  return [...awaitedServices(unit)]
    .filter(([other]) => other.owner.replicas > 0)
    .map(([other, condition]) => ({
      ...(runsOnce && { Job: owner.context.project.name }),
      Group: other.name,
      Condition: condition === "service_healthy" ? "healthy" : "started",
    }));
}

/** A finished migration does not run at the next start, so who waits for it must wait for its database instead. */
function awaitedServices(unit: Unit): Unit["awaits"] {
  const services: Unit["awaits"] = new Map();
  const waiting = new Set([unit]);
  for (const { awaits } of waiting)
    for (const [other, condition] of awaits) {
      if (other.runsOnce) waiting.add(other);
      else if (services.get(other) !== "service_healthy") services.set(other, condition);
    }
  return services;
}

function volumeRequests({ members, sharedVolumes }: GroupParts): GroupInput["Volumes"] {
  const uses = members.flatMap(({ mounts }) => mounts.volumes);
  return Object.fromEntries(
    uses.map(({ name, isExternal }) => {
      const ReadOnly = uses.every((use) => use.name !== name || use.readOnly);
      // Whoever made an external volume has decided who may share it.
      const mode = sharedVolumes.has(name) ? AccessMode.multiWriter : AccessMode.singleWriter;
      const isExclusive = !ReadOnly && (!isExternal || isDatabase(members));
      return [name, { Name: name, Type: "host", Source: name, ReadOnly, ...(isExclusive && { AccessMode: mode }) }];
    }),
  );
}

function batchPolicies(subject: Subject): GroupInput {
  const { restart = "", deploy, healthcheck } = subject.service;
  if (healthcheck?.test && !healthcheck.disable)
    subject.warn(["healthcheck"], "runs once, so `healthcheck` has no effect.");
  if (deploy?.update_config) subject.warn(["deploy", "update_config"], "runs once, so `update_config` has no effect.");
  const [policy, limit] = restart.split(":");
  const {
    condition,
    max_attempts: attempts = Number(limit) || FAILED_RUN_RETRIES,
    delay,
  } = deploy?.restart_policy ?? {};
  const Attempts = policy === "on-failure" || condition === "on-failure" ? attempts : 0;
  const Delay = durationNs(delay, 3);
  return {
    RestartPolicy: { Attempts, Delay, Interval: Math.max(seconds(86_400), Attempts * Delay), Mode: "fail" },
    ReschedulePolicy: { Attempts: 0, Unlimited: false },
  };
}

function servicePolicies(parts: GroupParts, hasFixedPort: boolean): GroupInput {
  const { unit, members } = parts;
  const { owner } = unit;
  const { restart_policy: restart, update_config: update } = owner.service.deploy ?? {};
  if (restart?.max_attempts)
    owner.warn(["deploy", "restart_policy"], "`max_attempts` has no effect: a service restarts without limit.");
  if (owner.service.restart?.startsWith("on-failure:"))
    owner.warn(["restart"], "the number after `on-failure` has no effect: a service restarts without limit.");
  const hasHttps = members.some(({ domains }) => domains.size > 0);
  const overlaps = mayOverlap(parts);
  // A second copy with a fixed port needs another node, and the address that callers know would change.
  const hasCanary = overlaps && (!hasFixedPort || hasHttps || startsFirst(owner));
  const Delay = durationNs(restart?.delay, 3);
  const hasCheck = parts.tasks.some(({ services }) => services.some(({ Checks }) => Checks));
  const longestStartNs = unit.members.reduce((longest, member) => Math.max(longest, startTimeNs(member)), 0);
  const slowStopNs = unit.members.reduce(
    (longest, member) => Math.max(longest, gracePeriodNs(member) - USUAL_STOP_NS),
    0,
  );
  const health = {
    MinHealthyTime: durationNs(update?.monitor, hasCheck ? 5 : 10),
    HealthyDeadline: PULL_TIME_NS + durationNs(update?.monitor, 0) + longestStartNs + slowStopNs,
  };
  return withoutEmpty<GroupInput>({
    // With the mode `fail`, a copy that crashes during its first deployment would never be replaced.
    RestartPolicy: { Attempts: 10, Delay, Interval: Math.max(seconds(60), 10 * Delay), Mode: "delay" },
    ReschedulePolicy: { Unlimited: true, Delay: seconds(5), DelayFunction: "exponential", MaxDelay: seconds(60) },
    Update: {
      ...health,
      ProgressDeadline: health.HealthyDeadline + seconds(5),
      ...releaseRules(parts, hasCanary, hasFixedPort),
    },
    // A group with storage has nowhere to go, so it would only hold up the drain until its deadline.
    Migrate: { ...health, ...(overlaps && !hasStorage(members) && { StartFirst: true }) },
    // A short absence of its node must not restart a database.
    Disconnect: hasStorage(members) ? { LostAfter: seconds(86_400), Reconcile: "keep_original" } : undefined,
    Spreads: hasStorage(members) ? undefined : [{ Attribute: "${node.unique.id}", Weight: 100 }],
    // A replacement then prefers the node at which callers know the port.
    EphemeralDisk: hasFixedPort && !hasCanary ? { Sticky: true } : undefined,
    // Other nodes need a moment to stop sending it calls. The servers give a service with `https` its own delay.
    ShutdownDelay: hasHttps ? undefined : seconds(overlaps ? 2 : 0),
  });
}

/** Whether the next copy starts before the old one stops. A worker that nobody calls may rely on being the only one. */
function mayOverlap({ unit, members, awaitedAs }: GroupParts): boolean {
  const { owner } = unit;
  const order = owner.service.deploy?.update_config?.order;
  if (order !== undefined) return order === "start-first";
  if (writes(members) && owner.replicas <= 1) return false;
  if (members.some(({ domains }) => domains.size > 0)) return true;
  const isCalled = unit.members.some(({ service }) => service.ports ?? service.expose ?? service.healthcheck);
  // Without a known image, the group stays as 0.2.0 wrote it.
  const hasCopies = owner.replicas > 1 && owner.image !== undefined;
  return owner.service.network_mode !== "host" && (isCalled || hasCopies || awaitedAs.length > 0);
}

function releaseRules(
  { unit, awaitedAs }: GroupParts,
  hasCanary: boolean,
  hasFixedPort: boolean,
): Input<UpdateStrategy> {
  const { owner } = unit;
  const { parallelism = 1, failure_action: action = "rollback" } = owner.service.deploy?.update_config ?? {};
  if (action === "continue")
    owner.warn(["deploy", "update_config"], "`failure_action: continue` has no effect: a failed release stops.");
  const count = Math.max(1, owner.replicas);
  const isImageKnown = owner.image !== undefined;
  const canaries = canaryCount({ count, isAwaited: awaitedAs.length > 0, hasFixedPort, isImageKnown });
  return {
    MaxParallel: Math.min(parallelism || count, count),
    AutoRevert: action === "rollback",
    ...(hasCanary && { Canary: canaries, AutoPromote: true }),
  };
}
