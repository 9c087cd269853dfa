import type { ResponseOf } from "@steppe/api";

import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { prompt } from "../../objects/confirmation.js";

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
  await api.request("rebalance", { body: { Moves: plan.Moves } });
  out.line(`The servers move ${plan.Moves.length} allocation(s), at the pace of each group's migrate block`);
  if (!flags.switch("detach")) for (const move of plan.Moves) await waitForMove(invocation, move);
  return 0;
}

/** A script gets the plan only, unless it says -yes. */
async function isConfirmed({ flags, out }: Invocation, count: number): Promise<boolean> {
  if (flags.switch("yes")) return true;
  if (out.live && process.stdin.isTTY === true) return prompt(`Move ${count} allocation(s)?`);
  out.line("Nothing was moved. Add -yes to carry out this plan");
  return false;
}

async function waitForMove({ api, out }: Invocation, { AllocID, Name, FromNodeName }: Move): Promise<void> {
  for (let index = 0; ;) {
    const alloc = await api.request("getAllocation", { id: AllocID, query: { index, wait: "1m" } });
    if (alloc.DesiredStatus !== "run" || !["pending", "running"].includes(alloc.ClientStatus)) break;
    const { MoveTo, Migrate } = alloc.DesiredTransition ?? {};
    if (!MoveTo && !Migrate)
      return out.line(`${Name} stays on ${FromNodeName}: its move was cancelled, or its target does not take it`);
    index = alloc.ModifyIndex;
  }
  out.line(`${Name} has left ${FromNodeName}`);
}
