import type { ResponseOf } from "@steppe/api";

import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { resolveJob } from "../../objects/resolve.js";
import type { Cell } from "../../output.js";
import { byId } from "../../request.js";
import { noteClosedLinks } from "../cluster-network.js";
import { waitLines } from "../deployments/monitor.js";

type Group = ResponseOf<"explainJob">["Groups"][number];
type Lack = Group["NearestMisses"][number]["Lacks"][number];

const NODES_SHOWN = 5;

/**
 * Prints why a job's allocations do not run. For those that cannot be placed, it adds the nodes that come closest and
 * the smallest change that would help.
 */
export async function whyJob(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const why = await api.request("explainJob", byId(name));
  if (await invocation.printed(why)) return 0;
  for (const note of why.Notes) out.line(`Note: ${note}`);
  for (const group of why.Groups) printGroup(invocation, group);
  await noteClosedLinks(invocation, name);
  return 0;
}

function printGroup({ out, verbose }: Invocation, group: Group): void {
  out.line();
  const pending = group.Pending > 0 ? ` ${group.Pending} placed but not running,` : "";
  const waits = waitLines(group.Awaits);
  const onlyWaits = waits.length > 0 && group.Fitting > 0 && !group.Quota;
  const missing = `${group.Missing} ${onlyWaits ? "not placed yet" : "cannot be placed"}`;
  out.heading(`Task Group "${group.Name}": ${group.Running} of ${group.Desired} running,${pending} ${missing}`);
  for (const { AllocID, Message } of group.Problems ?? [])
    out.line(`Allocation ${idText(AllocID, verbose)}: ${Message}`);
  for (const line of waits) out.line(line);
  if (group.Missing === 0 || onlyWaits) return;
  if (group.Quota) return out.line(`Quota "${group.Quota.Name}": ${(group.Quota.Exhausted ?? []).join(", ")}`);
  const fitting = group.Fitting === 0 ? "none fits" : group.Fitting === 1 ? "1 fits" : `${group.Fitting} fit`;
  out.line(`Of ${group.Nodes} ${group.Nodes === 1 ? "node" : "nodes"} ${fitting}.`);
  if (group.Filters.length > 0) {
    out.line();
    out.table(
      ["Filter", "Reason", "Nodes removed"],
      group.Filters.map((filter) => [filter.Stage, filter.Reason, filter.Removed]),
    );
  }
  const nearest = verbose ? group.NearestMisses : group.NearestMisses.slice(0, NODES_SHOWN);
  if (nearest.length > 0) {
    out.line();
    out.table(
      ["Nearest node", "Lacks", "Wanted", "Has"],
      nearest.flatMap(({ NodeName, Lacks }) =>
        Lacks.map((lack, index) => [index === 0 ? NodeName : " ", lack.Reason, ...amounts(lack)]),
      ),
    );
  }
  if (group.SmallestChange === null) return;
  const { Description, Places, OfMissing } = group.SmallestChange;
  out.line();
  out.line(`Smallest change: ${Description}`);
  out.line(OfMissing === 1 ? "Then the allocation fits." : `Then ${Places} of the ${OfMissing} allocations fit.`);
}

/**
 * The Wanted and Has cells. They are blank if the reason has no amounts; null means that the node lacks the property.
 */
function amounts({ Wanted, Actual, Unit }: Lack): Cell[] {
  const unit = Unit === undefined ? "" : ` ${Unit}`;
  return [Wanted, Actual].map((value) => (value === undefined ? " " : value === null ? null : `${value}${unit}`));
}
