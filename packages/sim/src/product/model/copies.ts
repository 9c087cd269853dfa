// Compares the copies of services and system jobs with the model, once the cluster has had time to settle.
import type { JobRules, Version } from "./job-file.js";
import type { Model } from "./model.js";
import { type Copy, describeCopy, isRunning, type ObservedNode, type Problem } from "./observations.js";
import { hasRoom } from "./room.js";
import { describeWanted, type WantedGroup } from "./wanted-group.js";

const COUNT = "a group has the copies that its team asked for";
const VERSION = "only the approved version runs";

export interface Comparison {
  readonly model: Model;
  readonly nodes: readonly ObservedNode[];
  /** Whether the job's volume lets a copy start on the node. */
  readonly hasVolume: (rules: JobRules, node: ObservedNode) => boolean;
  /** Whether it has started as a canary, beside the copy that has the sticky disk. */
  readonly lacksDisk: (copy: Copy) => boolean;
}

interface Group extends Comparison {
  readonly rules: JobRules;
  readonly wanted: WantedGroup;
  readonly name: string;
  /** Every start of the group, and those that still run. */
  readonly starts: readonly Copy[];
  readonly copies: readonly Copy[];
}

/** The machines must fit one of the things that the group's team may have asked for. */
export function wrongCopies(
  comparison: Comparison,
  rules: JobRules,
  name: string,
  candidates: readonly (WantedGroup | undefined)[],
): Problem | undefined {
  const starts = comparison.nodes.flatMap(({ copies }) =>
    copies.filter(({ jobID, group }) => jobID === rules.id && group === name),
  );
  const copies = starts.filter(isRunning);
  const problemWith = (wanted: WantedGroup | undefined): Problem | undefined => {
    if (!wanted || wanted.isStopped) return copies[0] && { rule: COUNT, text: `${describeCopy(copies[0])} runs` };
    const group: Group = { ...comparison, rules, wanted, name, starts, copies };
    return unapprovedCopy(group) ?? (rules.type === "system" ? wrongNodes(group) : (excess(group) ?? shortage(group)));
  };
  const [first, ...others] = candidates.map(problemWith);
  if (!first || others.includes(undefined)) return undefined;
  return { ...first, text: `${first.text} (${describeWanted(candidates[0])})`, job: rules.id };
}

const canariesOf = ({ rules, nodes }: Group): number =>
  rules.type === "system" ? Math.ceil((rules.canary * (nodes.length + 1)) / 100) : rules.canary;

function unapprovedCopy(group: Group): Problem | undefined {
  const { wanted, copies, rules } = group;
  if (wanted.awaitsPromotion) {
    const others = copies.filter(({ release }) => release !== wanted.established?.release);
    // The canary of a system job has taken the old copy's place, so it stays when another release supersedes it.
    const stale = others.find(({ release }) => release !== wanted.version.release);
    if (stale && rules.type === "service")
      return { rule: VERSION, text: `${describeCopy(stale)} runs release ${stale.release}` };
    const rejected = wanted.rollout === "failed" ? others.find((copy) => canGoBack(group, copy)) : undefined;
    if (rejected) return { rule: VERSION, text: `${describeCopy(rejected)} still runs a rejected release` };
    const canaries = others.filter(({ release }) => release === wanted.version.release);
    // A canary that is being moved with `start_first` runs twice.
    const count = new Set(canaries.map(({ name, nodeID }) => (rules.type === "system" ? nodeID : name))).size;
    if (count <= canariesOf(group)) return undefined;
    return { rule: VERSION, text: `${count} copies of ${rules.id} run a release that nobody has promoted` };
  }
  // The deployment of a system job continues without a node that is being drained.
  const isLeftOut = ({ nodeID }: Copy): boolean =>
    rules.type === "system" && group.model.node(nodeID).now.includes("drained");
  const outdated = copies.find((copy) => copy.release !== wanted.version.release && !isLeftOut(copy));
  if (!outdated || wanted.rollout !== "successful") return undefined;
  return { rule: VERSION, text: `${describeCopy(outdated)} runs release ${outdated.release}` };
}

/** A system job's rejected canary gives way to the old version, if its node is open and the group can spare it. */
function canGoBack({ rules, model, copies, nodes }: Group, canary: Copy): boolean {
  const node = nodes.find(({ id }) => id === canary.nodeID);
  if (rules.type !== "system" || !node || !hasRoom(model, rules, node)) return false;
  const placed = nodes.flatMap(({ reservations }) => reservations.filter(({ jobID }) => jobID === rules.id));
  return !canary.isServing || copies.filter(({ isServing }) => isServing).length === placed.length;
}

/** With `start_first`, a copy that was asked to move stays while its replacement does not serve. */
function awaitsReplacement({ copies, rules, model }: Group, old: Copy): boolean {
  const wasAskedToMove =
    model.hasHappened("rebalance", rules.id, 0) ||
    model.hasHappened("shutdown", old.nodeID, 0) ||
    model
      .node(old.nodeID)
      .between(0)
      .some((wanted) => wanted === "drained" || wanted === "emptied");
  const others = copies.filter((one) => one.name === old.name && one !== old);
  return rules.startFirst && wasAskedToMove && others.some(({ isServing }) => !isServing);
}

function excess(group: Group): Problem | undefined {
  const { wanted, name, copies, rules } = group;
  const allowed =
    Math.max(wanted.version.count, wanted.earlierCount) + (wanted.rollout === "successful" ? 0 : rules.canary);
  // Two copies that do not serve can each look like the other's replacement.
  const waiting = copies.filter((copy) => awaitsReplacement(group, copy));
  const others = copies.filter((copy) => !waiting.includes(copy));
  const count =
    others.length +
    new Set(waiting.map((copy) => copy.name).filter((one) => others.every((copy) => copy.name !== one))).size;
  if (count > allowed) return { rule: COUNT, text: `${count} copies of ${rules.id}.${name} run` };
  const canary = wanted.rollout === "successful" ? copies.find(group.lacksDisk) : undefined;
  if (canary) return { rule: "a copy keeps its disk", text: `the canary ${describeCopy(canary)} has become the copy` };
  const twin = others.find((copy) => others.some((other) => other !== copy && other.name === copy.name));
  return twin && wanted.rollout === "successful" ? { rule: COUNT, text: `${twin.name} runs twice` } : undefined;
}

/** Whether a copy that is placed now starts, and keeps running. */
function canRun({ model, rules }: Group): boolean {
  return !rules.hasTemplate || model.variable(rules.id).now.every(Boolean);
}

/** Whether nothing but a lack of room can keep the version from reaching every copy. */
function mustComplete({ wanted, rules, model, nodes }: Group): boolean {
  if (wanted.version.isBroken || wanted.version.count > rules.copiesMax) return false;
  if (wanted.rollout === "successful") return true;
  if (wanted.rollout !== "open" || wanted.hasFailed || (rules.canary > 0 && !rules.autoPromote && !wanted.isReturn))
    return false;
  if (rules.dependency === undefined) return true;
  const finished = nodes.flatMap(({ copies }) =>
    copies.filter((one) => one.jobID === rules.dependency && one.hasFinished),
  );
  const hasEnded = ({ release, count }: Version): boolean =>
    new Set(finished.flatMap((one) => (one.release === release ? one.name : []))).size >= count;
  return (
    model.group(rules.dependency).now.every((other) => other?.isStopped === false && hasEnded(other.version)) &&
    !model.hasHappened("restore", "", 0)
  );
}

function shortage(group: Group): Problem | undefined {
  const { wanted, name, copies, rules, nodes, model, hasVolume } = group;
  const free = nodes.find((node) => hasRoom(model, rules, node) && hasVolume(rules, node));
  if (!free || !canRun(group)) return undefined;
  const isComplete = mustComplete(group);
  const release = isComplete
    ? wanted.version.release
    : wanted.awaitsPromotion
      ? wanted.established?.release
      : undefined;
  const count = Math.min(isComplete ? wanted.version.count : survivorsOf(group), rules.copiesMax);
  const found = copies.filter((copy) => release === undefined || copy.release === release).length;
  if (found >= count) return undefined;
  const what = `copies of ${rules.id}.${name}${release === undefined ? "" : ` with release ${release}`}`;
  return { rule: COUNT, text: `${found} of ${count} ${what} run, although ${free.name} has room` };
}

/** The old copies that an unfinished release has not replaced. They still return when they fail, are lost or move. */
function survivorsOf({ wanted, starts, rules, model }: Group): number {
  const { established, awaitsPromotion, rollout, version } = wanted;
  if (!established || established.isBroken) return 0;
  // A copy beyond the new count may have given its room to a canary, until that is rejected.
  const count = rollout === "failed" ? established.count : Math.min(established.count, version.count);
  if (awaitsPromotion) return count;
  // A replacement that lacked its variable has failed without a start that the machines could show.
  const firstMs = Math.min(
    ...starts.map(({ release, startedMs }) => (release === established.release ? startedMs : Infinity)),
  );
  if (rules.hasTemplate && !model.variable(rules.id).between(firstMs).every(Boolean)) return 0;
  // So has one that lacked its image.
  const hasStopped = starts.some(({ release, endedMs }) => release === established.release && endedMs !== undefined);
  if (rules.hasImage && hasStopped) return 0;
  const replacements = starts.filter(
    ({ release, startedMs }) => release !== established.release && startedMs > firstMs,
  );
  return count - new Set(replacements.map((copy) => copy.name)).size;
}

function wrongNodes(group: Group): Problem | undefined {
  const { wanted, starts, rules, nodes, model } = group;
  const count = wanted.version.count;
  const isDue =
    count > 0 &&
    canRun(group) &&
    (mustComplete(group) ||
      (wanted.awaitsPromotion && !wanted.hasFailed && !wanted.version.isBroken && wanted.rollout === "open"));
  for (const node of nodes) {
    const own = starts.filter(({ nodeID }) => nodeID === node.id);
    const running = own.filter(isRunning).length;
    if (running > count) return { rule: COUNT, text: `${running} copies of ${rules.id} run on ${node.name}` };
    // A system job replaces a failed allocation at its next evaluation, and not before.
    const mayHaveFailed =
      own.at(-1)?.hasCrashed === true ||
      (model.hasHappened("restore", "", 0) && own.some(({ hasCrashed }) => hasCrashed)) ||
      model.hasHappened("eviction", rules.id, 0) ||
      (rules.hasTemplate &&
        !model
          .variable(rules.id)
          .between(starts[0]?.startedMs ?? 0)
          .every(Boolean));
    if (running === 0 && isDue && !mayHaveFailed && hasRoom(model, rules, node))
      return { rule: COUNT, text: `${rules.id} does not run on ${node.name}, which has room` };
  }
  return undefined;
}

/** At its deadline, a drain stops everything that is left. */
export function* undrainedNodes({ model, nodes }: Comparison): Generator<Problem> {
  for (const { id, copies } of nodes) {
    const left = copies.find((copy) => isRunning(copy) && model.rules.has(copy.jobID));
    if (left && model.node(id).now.every((wanted) => wanted === "emptied"))
      yield { rule: "a drain empties its node", text: `${describeCopy(left)} still runs`, job: left.jobID };
  }
}
