import type { ResponseOf } from "@steppe/api";
import { AllocClientStatus, terminalStatus } from "@steppe/structs/status";

import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { prompt } from "../../objects/confirmation.js";
import { jobOf } from "../../request.js";
import { awaitReplacement } from "../../waiting/replacement.js";
import { judgeUnreachable } from "../../waiting/unreachable.js";
import { commandFor, DONE, EXIT, failed, report, type Verdict, worseCode } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";

type Move = ResponseOf<"planRebalance">["Moves"][number];

export async function rebalance(invocation: Invocation): Promise<number> {
  const { api, out, flags, verbose } = invocation;
  const [job, pool] = [invocation.args[0], flags.text("node-pool")];
  if ((job === undefined) === (pool === undefined)) throw errors.invalid({ reason: "give either a job or -node-pool" });
  if (flags.switch("cancel")) {
    const { Cancelled, Begun } = await api.request("cancelRebalance", { query: { job, node_pool: pool } });
    out.line(`Cancelled ${Cancelled} move(s)${Begun === 0 ? "" : `; ${Begun} had begun, and will finish`}`);
    return 0;
  }
  const plan = await api.request("planRebalance", { query: { job, node_pool: pool } });
  for (const { JobID, TaskGroup, Reason } of plan.Skipped)
    out.line(`Group "${TaskGroup}" of ${JobID} stays: ${Reason}`);
  if (plan.Moves.length === 0) {
    out.line("No allocation has a better node");
    return 0;
  }
  out.table(
    ["ID", "Name", "From", "To", "Reason"],
    plan.Moves.map((one) => [idText(one.AllocID, verbose), one.Name, one.FromNodeName, one.NodeName, one.Reason]),
  );
  out.line();
  if (plan.Incomplete) out.line("The plan has reached its limit: run the command again after these moves");
  if (flags.switch("dry-run") || !(await isConfirmed(invocation, plan.Moves.length))) return 0;
  const { Moves } = plan;
  await api.request("rebalance", { body: { Moves } });
  out.line(`The servers move ${Moves.length} allocation(s), at the pace of each group's migrate block`);
  let worst: number = EXIT.done;
  for (const move of flags.switch("detach") ? [] : Moves)
    worst = worseCode(worst, await report(invocation, await awaitMove(invocation, move)));
  return worst;
}

/** A script gets the plan only, unless it says -yes. */
async function isConfirmed({ flags, out }: Invocation, count: number): Promise<boolean> {
  if (flags.switch("yes")) return true;
  if (out.live && process.stdin.isTTY === true) return prompt(`Move ${count} allocation(s)?`);
  out.line("Nothing was moved. Add -yes to carry out this plan");
  return false;
}

async function awaitMove(invocation: Invocation, move: Move): Promise<Verdict> {
  const { AllocID: id, Name, FromNodeName, NodeName } = move;
  const alloc = await wait(invocation, async (state) => {
    const one = await state.watch("getAllocation", { id });
    const { MoveTo, Migrate } = one.DesiredTransition ?? {};
    const isPlanned = !terminalStatus(one) && (MoveTo || Migrate);
    const canMove = one.ClientStatus !== AllocClientStatus.unknown;
    return isPlanned && canMove ? waitingFor(`${Name} to leave ${FromNodeName}`, jobOf(one)) : one;
  });
  const job = jobOf(alloc);
  if (terminalStatus(alloc)) {
    const verdict = await awaitReplacement(invocation, job, id);
    if (verdict === DONE) invocation.out.line(`${Name} has left ${FromNodeName}`);
    return verdict;
  }
  const unreachable = judgeUnreachable([alloc]);
  if (unreachable) return unreachable;
  const { MoveFailure } = alloc.DesiredTransition ?? {};
  if (MoveFailure)
    return failed(
      `${Name} stays on ${FromNodeName} and does not move to ${NodeName}, because ${MoveFailure}`,
      `Mend that node, or make it ineligible, and run ${commandFor("rebalance", job)}`,
    );
  return failed(
    `${Name} stays on ${FromNodeName}: its move was cancelled, or its target does not take it`,
    `For a new plan, run ${commandFor("rebalance", job)}`,
  );
}
