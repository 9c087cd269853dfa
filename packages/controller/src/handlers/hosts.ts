import type { HandlersOf, ServerContext } from "@steppe/server-context";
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
import type { ControllerDependencies } from "../dependencies.js";
import { HOST_STATES, HostReasonRequestSchema, HostsRequestSchema, HostStatusSchema } from "../schemas/hosts.js";
import { filterFrom, filterOf, page } from "./pages.js";

const DETAIL_MAX_CHARS = 4096;
const HOSTS_MAX = 10_000;

/** Hosts: registration, status reports, and the operators' mode changes. */
export function hostHandlers(deps: ControllerDependencies): HandlersOf<typeof hostEndpoints> {
  const { settings, reports } = deps;
  const drains = ({ clock }: ServerContext): DrainStrategy => drainFor(clock, settings.drainBeforeMs);
  const forced = ({ clock }: ServerContext): DrainStrategy => forcedDrain(clock);

  return {
    registerHost: (context, request) => registerHost(context, deps, request),

    updateHostStatus: async (context, request) => {
      const host = hostOf(context.state, request.params.id);
      const status = decode(HostStatusSchema, request.body);
      return { data: await reportStatus(context, deps, host, status) };
    },

    drainHost: modeHandler(deps, HostMode.drain, drains),
    terminateHost: modeHandler(deps, HostMode.terminate, forced),
    pauseHost: modeHandler(deps, HostMode.pause),
    resumeHost: modeHandler(deps, HostMode.continue),
    drainHosts: bulkModeHandler(deps, HostMode.drain, drains),
    terminateHosts: bulkModeHandler(deps, HostMode.terminate, forced),
    pauseHosts: bulkModeHandler(deps, HostMode.pause),
    resumeHosts: bulkModeHandler(deps, HostMode.continue),

    getHostDetail: (view, { params }) => {
      const host = hostOf(view, params.id);
      return { data: hostState(view, reports, host), index: host.ModifyIndex };
    },

    getHostStatus: (view, { params, identity }) => {
      const host = hostOf(view, params.id);
      const status = reports.last(host.ID) ?? decode(HostStatusSchema, {});
      // Return an empty list rather than null, so that agents need not handle null.
      const containerStatus = (status.containerStatus ?? []).flatMap((container) => {
        const namespace = view.get("allocations", container.launchID)?.Namespace;
        if (!allowsOnHost(identity, "read-job", namespace)) return [];
        return allowsOnHost(identity, "read-logs", namespace) ? container : { ...container, logTail: "" };
      });
      const data = { ...status, hostID: host.ID, containerStatus };
      return { data, index: host.ModifyIndex };
    },

    getHostLaunch: (view, { params }) => launchResponse(view, hostOf(view, params.id)),

    listHosts: (view, { query }) => {
      const render = (host: ControllerHost): object => hostState(view, reports, host);
      const include = filterOf(query, HOST_STATES, render, (host: ControllerHost) => stateOf(view, host));
      const rows = ({ from, skip }: { from: string; skip: number }) => view.scan("controllerHosts", { from, skip });
      const total = include === undefined ? view.count("controllerHosts") : undefined;
      const found = page({ rows, cursorOf: ({ ID }) => ID, include, total }, query);
      const index = view.tableIndex("controllerHosts", "nodes");
      return { data: { ...found, result: found.result.map(render) }, index };
    },
  };
}

type DrainMaker = (context: ServerContext) => DrainStrategy | null;

const noDrain: DrainMaker = () => null;

/** A handler that changes the mode of one host. */
const modeHandler =
  ({ reports }: ControllerDependencies, mode: HostMode, drain = noDrain) =>
  async (context: ServerContext, { params, body }: ParsedRequest<"id">): Promise<WriteResult> => {
    const host = hostOf(context.state, params.id);
    await change(context, reports, host, decode(HostReasonRequestSchema, body ?? {}), mode, drain);
    return { data: { success: true } };
  };

/** A handler that changes the mode of many hosts, selected by ID or by a filter expression. */
const bulkModeHandler =
  ({ reports }: ControllerDependencies, mode: HostMode, drain = noDrain) =>
  async (context: ServerContext, { body }: ParsedRequest<never>): Promise<WriteResult> => {
    const { state } = context;
    const request = decode(HostsRequestSchema, body);
    const { hostIDs: ids, filter: text } = request;
    if (ids === null && text === "") throw errors.missing({ what: "hostIDs or filter: the hosts to select" });
    if ((ids?.length ?? 0) > HOSTS_MAX)
      throw errors.tooMany({ what: "hostIDs", count: ids?.length ?? 0, limit: HOSTS_MAX });
    const matches = filterFrom(text);
    const named = ids === null ? [...state.scan("controllerHosts")] : ids.map((id) => hostOf(state, id));
    const hosts = named.filter((host) => matches === undefined || matches(hostState(state, reports, host)));
    for (const host of hosts) await change(context, reports, host, request, mode, drain);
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

/** The launch of the host itself, which counts as completed at its registration. */
function launchResponse(view: ReadView, host: ControllerHost): ReadResult {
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
