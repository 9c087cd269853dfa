// A copy of a Compose service must not stop for a move to a node that cannot get its image.
import { must, StatusError } from "@steppe/shared";

import type { Invocation } from "../../invocation.js";
import { byId, jobOf } from "../../request.js";
import type { Move } from "../jobs/job-rebalance.js";
import { pullImagesOn } from "./images.js";

/** Has the new nodes pull the images, and leaves out the moves to those that cannot. */
export async function withImagesAtTarget(invocation: Invocation, moves: readonly Move[]): Promise<Move[]> {
  const refused = new Set<Move>();
  for (const ofJob of Map.groupBy(moves, ({ Namespace, JobID }) => `${Namespace}/${JobID}`).values())
    try {
      for (const move of await refusedMoves(invocation, ofJob)) refused.add(move);
    } catch (error) {
      // A token that may move copies need not have the permission to submit jobs, which a pull requires.
      if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
      invocation.note(`Warning: the images of "${ofJob[0]?.JobID}" are not pulled first: ${error.message}`);
    }
  return moves.filter((move) => !refused.has(move));
}

async function refusedMoves(invocation: Invocation, moves: readonly Move[]): Promise<Move[]> {
  const job = await invocation.api.request("getJob", byId(jobOf(must(moves[0], "the job has a move"))));
  const refused: Move[] = [];
  for (const group of job.TaskGroups) {
    const own = moves.filter(({ Name }) => Name.startsWith(`${job.ID}.${group.Name}[`));
    if (own.length === 0) continue;
    const failures = await pullImagesOn(invocation, job, group, [...new Set(own.map(({ NodeID }) => NodeID))]);
    for (const move of own.filter(({ NodeID }) => failures.has(NodeID))) {
      invocation.note(`${move.Name} stays on ${move.FromNodeName}, because ${failures.get(move.NodeID)}`);
      refused.push(move);
    }
  }
  return refused;
}
