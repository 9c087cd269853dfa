// Measures this checkout's build beside the one that --baseline names.
import { agentScript } from "./cluster.mjs";
import { Skipped } from "./context.mjs";
import { FIGURES } from "./figures.mjs";

/** The scripts of this build and of the baseline, if there is one. */
export function buildsOf({ addresses, baseline }) {
  if (addresses !== undefined) throw new Skipped("needs agents of its own, which --addr does not give");
  return baseline === undefined ? [agentScript] : [agentScript, baseline];
}

/** Records costs. Each round has the figures of the builds, by their IDs and in the order of `buildsOf`. */
export function recordCosts(context, rounds, note) {
  for (const id of Object.keys(FIGURES).filter((one) => one in rounds[0][0])) {
    context.record(id, { values: rounds.map(([own]) => own[id]), note });
    if (context.baseline === undefined) continue;
    context.record(`${id}.baseline`, { values: rounds.map(([, baseline]) => baseline[id]) });
    context.record(`${id}.ratio`, { values: rounds.map(([own, baseline]) => baseline[id] / own[id]) });
  }
}

/** Calls `measure(script)` for one build after the other, in alternating order, and records its figures. */
export async function alternateBuilds(context, note, measure) {
  const builds = [...buildsOf(context).entries()];
  const rounds = [];
  for (let round = 0; round < context.sizes.repetitions; round++) {
    const figures = [];
    for (const [at, script] of round % 2 === 0 ? builds : builds.toReversed()) {
      context.say(`${note}, round ${round + 1}: ${script}`);
      figures[at] = await measure(script);
    }
    rounds.push(figures);
  }
  recordCosts(context, rounds, note);
}
