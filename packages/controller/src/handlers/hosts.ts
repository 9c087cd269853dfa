import type { HandlersOf, ServerContext } from "@steppe/access";
import type { ParsedRequest, ReadResult, WriteResult } from "@steppe/pipeline";
import { formatTimestamp, type ReadView } from "@steppe/state";
import { type ControllerHost, decode, type DrainStrategy, HostMode, NodeStatus } from "@steppe/structs";

import { allowsOnHost } from "../access.js";
import type { hostEndpoints } from "../endpoints/hosts.js";
import { errors } from "../errors.js";
import type { HostReports } from "../hosts/host-reports.js";
import { changeMode, drainFor, forcedDrain } from "../hosts/host-modes.js";
import { hostState, stateOf } from "../hosts/host-state.js";
import { registerHost } from "../hosts/registration.js";
import { reportStatus } from "../hosts/status-report.js";
import type { ControllerParts } from "../parts.js";
import { HOST_STATES, HostReasonRequestSchema, HostsRequestSchema, HostStatusSchema } from "../schemas/hosts.js";
import { filterFrom, filterOf, page } from "./pages.js";

const DETAIL_MAX_CHARS = 4096;
const HOSTS_MAX = 10_000;

/** Hosts: registering, reporting, and what operators ask of them. */
export function hostHandlers(parts: ControllerParts): HandlersOf<typeof hostEndpoints> {
  const { settings, reports } = parts;
  const drains = ({ clock }: ServerContext): DrainStrategy => drainFor(clock, settings.drainBeforeMs);
  const forced = ({ clock }: ServerContext): DrainStrategy => forcedDrain(clock);

  return {
    registerHost: (context, request) => registerHost(context, parts, request),

    updateHostStatus: async (context, request) => {
      const host = hostOf(context.state, request.params.id);
      const status = decode(HostStatusSchema, request.body);
      return { data: await reportStatus(context, parts, host, status) };
    },

    drainHost: order(parts, HostMode.drain, drains),
    terminateHost: order(parts, HostMode.terminate, forced),
    pauseHost: order(parts, HostMode.pause),
    resumeHost: order(parts, HostMode.continue),
    drainHosts: orderAll(parts, HostMode.drain, drains),
    terminateHosts: orderAll(parts, HostMode.terminate, forced),
    pauseHosts: orderAll(parts, HostMode.pause),
    resumeHosts: orderAll(parts, HostMode.continue),

    getHostDetail: (view, { params }) => {
      const host = hostOf(view, params.id);
      return { data: hostState(view, reports, host), index: host.ModifyIndex };
    },

    getHostStatus: (view, { params, identity }) => {
      const host = hostOf(view, params.id);
      const status = reports.last(host.ID) ?? decode(HostStatusSchema, {});
      // A list that is empty is one all the same: agents need not know of null.
      const containerStatus = (status.containerStatus ?? []).flatMap((container) => {
        const namespace = view.get("allocations", container.launchID)?.Namespace;
        if (!allowsOnHost(identity, "read-job", namespace)) return [];
        return allowsOnHost(identity, "read-logs", namespace) ? container : { ...container, logTail: "" };
      });
      const data = { ...status, hostID: host.ID, containerStatus };
      return { data, index: host.ModifyIndex };
    },

    getHostLaunch: (view, { params }) => launchAnswer(view, hostOf(view, params.id)),

    listHosts: (view, { query }) => {
      const shown = (host: ControllerHost): object => hostState(view, reports, host);
      const keep = filterOf(query, HOST_STATES, shown, (host: ControllerHost) => stateOf(view, host));
      const rows = ({ from, skip }: { from: string; skip: number }) => view.scan("controllerHosts", { from, skip });
      const total = keep === undefined ? view.count("controllerHosts") : undefined;
      const found = page({ rows, placeOf: ({ ID }) => ID, keep, total }, query);
      const index = view.tableIndex("controllerHosts", "nodes");
      return { data: { ...found, result: found.result.map(shown) }, index };
    },
  };
}

type DrainMaker = (context: ServerContext) => DrainStrategy | null;

const noDrain: DrainMaker = () => null;

/** Asks something of one host. */
const order =
  ({ reports }: ControllerParts, mode: HostMode, drain = noDrain) =>
  async (context: ServerContext, { params, body }: ParsedRequest<"id">): Promise<WriteResult> => {
    const host = hostOf(context.state, params.id);
    await change(context, reports, host, decode(HostReasonRequestSchema, body ?? {}), mode, drain);
    return { data: { success: true } };
  };

/** Asks the same of many: those that are named, or those that an expression fits. */
const orderAll =
  ({ reports }: ControllerParts, mode: HostMode, drain = noDrain) =>
  async (context: ServerContext, { body }: ParsedRequest<never>): Promise<WriteResult> => {
    const { state } = context;
    const asked = decode(HostsRequestSchema, body);
    const { hostIDs: ids, filter: text } = asked;
    if (ids === null && text === "") throw errors.missing({ what: "hostIDs or filter: which hosts are meant" });
    if ((ids?.length ?? 0) > HOSTS_MAX)
      throw errors.tooMany({ what: "hostIDs", count: ids?.length ?? 0, limit: HOSTS_MAX });
    const fits = filterFrom(text);
    const named = ids === null ? [...state.scan("controllerHosts")] : ids.map((id) => hostOf(state, id));
    const hosts = named.filter((host) => fits === undefined || fits(hostState(state, reports, host)));
    for (const host of hosts) await change(context, reports, host, asked, mode, drain);
    return { data: { result: hosts.map(({ ID }) => ID), success: true } };
  };

async function change(
  context: ServerContext,
  reports: HostReports,
  host: ControllerHost,
  { reason, detail }: { readonly reason: string; readonly detail: string },
  mode: HostMode,
  drain: DrainMaker,
): Promise<void> {
  const why = { reason: reason || "user", detail: detail.slice(0, DETAIL_MAX_CHARS) };
  await changeMode(context, reports, host, { mode, ...why, drainStrategy: drain(context) });
}

/** @throws `hostNotFound` */
export function hostOf(view: Pick<ReadView, "get">, id: string): ControllerHost {
  const host = view.get("controllerHosts", id.toLowerCase());
  if (host === undefined) throw errors.hostNotFound({ id });
  return host;
}

/** How the host itself was launched: its registration is the end of that. */
function launchAnswer(view: ReadView, host: ControllerHost): ReadResult {
  const failed = view.get("nodes", host.ID)?.Status === NodeStatus.down;
  const ending = host.Mode === HostMode.terminate;
  const created = formatTimestamp(host.RegisteredAtMs);
  const result = {
    completedTimestamp: Math.floor(host.RegisteredAtMs / 1000),
    createdDateTime: created,
    hostID: host.ID,
    launchAction: ending ? "terminate" : "launch",
    launchID: host.ID,
    launchStatus: ending ? "pending_terminate" : failed ? "complete" : "running",
    launchSuccessful: !failed,
    modifiedDateTime: created,
    serverTypeID: host.Info.serverTypeID,
  };
  return { data: { result, success: true }, index: host.ModifyIndex };
}
