import { NODE_INSTANCE_HEADER } from "@steppe/api";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import type { ReportOrder, ReportResponse } from "@steppe/structs";

/** The number of a node agent's newest report of each kind. */
interface Newest {
  readonly instance: string | undefined;
  allocations: number;
  services: number;
  registrations: number;
}

const byState = new WeakMap<ServerContext["state"], Map<string, Newest>>();

/**
 * A server that was paused can pass on a report that its agent has long sent elsewhere, and followed with newer ones.
 * The leader knows the newest number only of its own term, so it takes no report that names another.
 * Returns the response for a report that must not be applied. Older agents send no order.
 */
export function refusalOfReport(
  { state, raft }: ServerContext,
  request: ParsedRequest<"id">,
  kind: "allocations" | "services" | "registrations",
  order: ReportOrder | null | undefined,
): ReportResponse | undefined {
  if (!order) return undefined;
  const refusal = { RepeatInTerm: raft.term() };
  if (order.Term !== raft.term()) return refusal;
  const byNode = byState.get(state) ?? new Map<string, Newest>();
  if (byNode.size > 2 * state.count("nodes"))
    for (const id of byNode.keys()) if (!state.get("nodes", id)) byNode.delete(id);
  const instance = request.header(NODE_INSTANCE_HEADER);
  const known = byNode.get(request.params.id);
  const newest =
    known && known.instance === instance ? known : { instance, allocations: 0, services: 0, registrations: 0 };
  byState.set(state, byNode.set(request.params.id, newest));
  if (order.Number < newest[kind]) return refusal;
  newest[kind] = order.Number;
  return undefined;
}
