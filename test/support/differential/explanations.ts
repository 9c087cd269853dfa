// The known differences between Steppe and Nomad 1.11.3 under random moves, and why Steppe keeps its outcome.
import { isDeepStrictEqual } from "node:util";

import type { Difference, Outcome } from "./driver.js";

/** Whether both outcomes are equal after the change. */
const equalAfter = ({ steppe, nomad }: Difference, change: (outcome: Outcome) => object): boolean =>
  isDeepStrictEqual({ ...change(steppe), refusal: !steppe.refusal }, { ...change(nomad), refusal: !nomad.refusal });

const withLive = (change: (live: readonly string[]) => string[]) => (outcome: Outcome) => ({
  ...outcome,
  live: change(outcome.live),
});
const hasBadVersion = ({ moves }: Difference): boolean => moves.some((move) => move.startsWith("bad version"));
const hasOwnDeployment = ({ version, deployment }: Outcome): boolean => deployment.startsWith(`v${version} `);
const hasCanary = ({ live }: Outcome): boolean => live.some((alloc) => alloc.endsWith("canary"));
const isOld = (alloc: string, { version }: Outcome): boolean => !alloc.includes(` v${version} `);
const hasHadCanaries = ({ moves }: Difference): boolean => moves.some((move) => / c[1-9]/.test(move));

const EXPLANATIONS: Record<string, (difference: Difference) => boolean> = {
  "Nomad's auto_revert returns to the version of a stop, and so stops the job": ({ moves, steppe, nomad }) =>
    moves.includes("stop") &&
    steppe.version === nomad.version &&
    steppe.deployment.endsWith("successful") &&
    nomad.deployment === `v${nomad.version - 1} failed` &&
    nomad.status === "dead",
  "Nomad makes no deployment for a version that follows a failed one": ({ steppe, nomad }) =>
    steppe.version === nomad.version &&
    hasOwnDeployment(steppe) &&
    !hasOwnDeployment(nomad) &&
    nomad.deployment.endsWith("failed") &&
    nomad.live.every((alloc) => steppe.live.includes(alloc)),
  "Nomad stops a system allocation on an ineligible node for a change that Steppe makes in place": (difference) => {
    const ineligible = difference.moves.includes("drain") ? " n2" : " n1";
    const onEligible = withLive((live) => live.filter((alloc) => !alloc.includes(ineligible)));
    return (
      difference.type === "system" &&
      difference.steppe.live.length > difference.nomad.live.length &&
      equalAfter(difference, onEligible)
    );
  },
  "on a node that joins during the canaries of a system job, only Steppe marks the allocation as a canary": (
    difference,
  ) =>
    difference.type === "system" &&
    equalAfter(
      difference,
      withLive((live) => live.map((alloc) => alloc.replace(" canary", ""))),
    ),
  "Nomad loses a canary whose node is drained": ({ moves, steppe, nomad }) =>
    moves.at(-1) === "drain" &&
    isDeepStrictEqual(
      steppe.live.filter((alloc) => !alloc.endsWith("canary")),
      nomad.live,
    ),
  "Nomad loses a promoted canary whose node is drained during a pause": ({ moves, before, steppe, nomad }) => {
    const names = (live: readonly string[] = []): string[] => live.map((alloc) => alloc.replace(/ n\d/, "")).sort();
    return (
      moves.at(-1) === "drain" &&
      moves.includes("promote") &&
      [before, steppe, nomad].every((one) => one?.deployment === `v${steppe.version} paused`) &&
      isDeepStrictEqual(names(steppe.live), names(before?.live)) &&
      nomad.live.length < steppe.live.length &&
      nomad.live.every((alloc) => steppe.live.includes(alloc))
    );
  },
  "one group fails the deployment, and the other has come further in one program by then": (difference) => {
    const { moves, steppe } = difference;
    const [, good] = /\b([ab]) x\d r\d+ mp/.exec(moves.at(-1) ?? "") ?? [];
    const withoutProgress = withLive((live) =>
      live.map((alloc) => (alloc.startsWith(`${good}[`) ? alloc.replace(/ v\d+ n\d/, "") : alloc)),
    );
    return (
      good !== undefined &&
      moves.at(-1)?.includes(" bad ") === true &&
      steppe.deployment === `v${steppe.version} failed` &&
      equalAfter(difference, (outcome) => ({ ...withoutProgress(outcome), created: 0 }))
    );
  },
  "Nomad tries the tasks of a failed release on a further old copy": ({ moves, before, steppe, nomad }) =>
    moves.at(-1)?.includes(" bad ") === true &&
    before?.deployment === `v${before?.version} failed` &&
    [steppe, nomad].every(({ deployment }) => deployment === `v${steppe.version} failed`) &&
    isDeepStrictEqual(steppe.live, before.live) &&
    nomad.live.length < steppe.live.length &&
    nomad.live.every((alloc) => steppe.live.includes(alloc)),
  "Nomad runs batch work again that a drain has stopped and that forbids rescheduling": (difference) => {
    const { type, moves, before, steppe, nomad } = difference;
    const keepsTheRest =
      !moves[0]?.endsWith("reschedules") &&
      isDeepStrictEqual(steppe, { ...before, refusal: undefined }) &&
      steppe.live.every((alloc) => nomad.live.includes(alloc));
    const startsNothing = steppe.status === "dead" || keepsTheRest;
    return type === "batch" && moves.includes("drain") && startsNothing && nomad.created > steppe.created;
  },
  "Nomad finishes the paused deployment of a system job when a node becomes eligible": (difference) => {
    const { type, moves, before, steppe, nomad } = difference;
    const onNodes = withLive((live) => live.map((alloc) => alloc.replace(/ v\d+ /, " ")).sort());
    return (
      type === "system" &&
      /^(eligibility|drain)$/.test(moves.at(-1) ?? "") &&
      before?.deployment === `v${steppe.version} paused` &&
      steppe.deployment === before.deployment &&
      nomad.deployment === `v${nomad.version} successful` &&
      equalAfter(difference, (outcome) => ({ ...onNodes(outcome), deployment: "" }))
    );
  },
  "Nomad makes no deployment for a bad version that follows a failed one, and so does not revert it": (difference) => {
    const { moves, steppe, nomad } = difference;
    return (
      / bad [^,]* revert/.test(moves.at(-1) ?? "") &&
      !hasOwnDeployment(nomad) &&
      nomad.deployment.endsWith("failed") &&
      steppe.version === nomad.version + 1 &&
      steppe.deployment === `v${steppe.version} successful`
    );
  },
  "after a failure, Nomad leaves a gap in the indexes of allocations": (difference) =>
    hasBadVersion(difference) &&
    new Set(difference.steppe.live).size === difference.steppe.live.length &&
    !isDeepStrictEqual(difference.steppe.live, difference.nomad.live) &&
    equalAfter(difference, (outcome) => ({
      ...outcome,
      created: 0,
      live: outcome.live.map((alloc) => alloc.replace(/\[\d+\]/, "")).sort(),
    })),
  "Nomad calls a deployment successful that leaves out a group whose allocations have failed": (difference) =>
    hasBadVersion(difference) &&
    difference.steppe.deployment.endsWith("failed") &&
    difference.nomad.created < difference.steppe.created &&
    equalAfter(difference, (outcome) => ({ ...outcome, created: 0, deployment: outcome.deployment.split(" ")[0] })),
  "a revert to a version that was scaled while the job was stopped starts the job": ({ moves }) =>
    moves.at(-1)?.startsWith("revert") === true &&
    moves.includes("stop") &&
    moves.slice(moves.indexOf("stop")).some((move) => move.startsWith("scale")),
  "the same allocations run, after another number of failed attempts": (difference) =>
    hasBadVersion(difference) && equalAfter(difference, (outcome) => ({ ...outcome, created: 0 })),
  "after a failed deployment, Nomad scales the failed version and Steppe the old one": (difference) => {
    const { moves, before, steppe, nomad } = difference;
    return (
      moves.at(-1)?.startsWith("scale") === true &&
      before?.deployment === `v${before?.version} failed` &&
      steppe.version === (before?.version ?? 0) + 1 &&
      nomad.version >= steppe.version &&
      !hasCanary(steppe)
    );
  },
  "only Steppe keeps the copies beyond a lower count until the promotion": (difference) => {
    const { type, before, steppe, nomad } = difference;
    const surplus = steppe.live.filter((alloc) => !nomad.live.includes(alloc));
    return (
      type === "service" &&
      hasHadCanaries(difference) &&
      !steppe.deployment.endsWith("successful") &&
      surplus.length > 0 &&
      surplus.every((alloc) => isOld(alloc, steppe) && !alloc.endsWith("canary") && before?.live.includes(alloc)) &&
      equalAfter(
        difference,
        withLive((live) => live.filter((alloc) => !surplus.includes(alloc))),
      )
    );
  },
  "only Steppe runs the old version again on the node of a system job's rejected canary": (difference) => {
    const { type, steppe, nomad } = difference;
    const returned = steppe.live.filter((alloc) => !nomad.live.includes(alloc));
    return (
      type === "system" &&
      hasHadCanaries(difference) &&
      steppe.deployment.endsWith("failed") &&
      returned.length > 0 &&
      returned.every((alloc) => isOld(alloc, steppe)) &&
      equalAfter(difference, (outcome) => ({ ...outcome, status: "", created: 0, live: [] }))
    );
  },
  "only Nomad needs a promotion to revert a release that has not succeeded": ({ moves, before, steppe, nomad }) => {
    const move = moves.at(-1) ?? "";
    const isAsked = move.startsWith("revert") && before?.deployment.endsWith("successful") === false;
    const ownVersions = /^(fail|promote|resume)$/.test(move) ? 0 : 1;
    const isAutomatic = steppe.version > (before?.version ?? Infinity) + ownVersions;
    return (
      (isAsked || isAutomatic) &&
      steppe.deployment === `v${nomad.version} successful` &&
      nomad.deployment === `v${nomad.version} running` &&
      hasCanary(nomad)
    );
  },
  "two groups fail, and the first decides whether the job is reverted": (difference) => {
    const bad = difference.moves.findLast((move) => move.includes(" bad ")) ?? "";
    const groups = bad.split(", ").filter((group) => group.includes(" bad "));
    const reverting = groups.filter((group) => group.includes(" revert"));
    return (
      groups.length === 2 &&
      reverting.length === 1 &&
      Math.abs(difference.steppe.version - difference.nomad.version) === 1
    );
  },
};

/** The reason for a difference, if it is a known one. A job that Nomad has collected has no outcome. */
export function explain(difference: Difference): string | undefined {
  if (!Object.hasOwn(difference.nomad, "live")) return "Nomad has collected the dead job early";
  return Object.entries(EXPLANATIONS).find(([, applies]) => applies(difference))?.[0];
}
