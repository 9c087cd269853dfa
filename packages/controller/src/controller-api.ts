import type { Server } from "node:http";

import type { LeaderLoop } from "@steppe/leader";
import { type AccessControl, closeServer, createHttpServer, listen, Pipeline, withChanges } from "@steppe/pipeline";
import type { SideApiOptions } from "@steppe/server-context";

import { controllerAccess } from "./access.js";
import { controllerDialect } from "./dialect.js";
import { ControllerMiddleware } from "./middleware.js";
import { controllerHandlers } from "./handlers/index.js";
import { HostReports } from "./hosts/host-reports.js";
import { HostTimers } from "./leader/host-timers.js";
import { InstanceTimers } from "./leader/instance-timers.js";
import { WorkLeases } from "./leader/work-leases.js";
import type { InstanceStatus } from "./schemas/work.js";
import type { ControllerSettings } from "./settings.js";

/** The path prefix under which servers forward this API's requests to each other. */
export const CONTROLLER_PREFIX = "/controller";

const BODY_BYTES_MAX = 4 * 1024 * 1024;

export interface ControllerApiOptions extends SideApiOptions {
  readonly settings: ControllerSettings;
}

/** The Controller API of one server: its endpoints on the shared pipeline, and the leader's expiry loops. */
export class ControllerApi {
  readonly pipeline: Pipeline;
  readonly middleware: ControllerMiddleware;
  /** For the server to run while it is the leader. */
  readonly loops: readonly LeaderLoop[];
  readonly #options: ControllerApiOptions;
  readonly #access: AccessControl;
  #http: Server | undefined;

  constructor(options: ControllerApiOptions) {
    const { context, settings } = options;
    this.#options = options;
    const reports = new HostReports();
    const statuses = new Map<string, InstanceStatus>();
    const hosts = new HostTimers(context, settings, reports);
    const instances = new InstanceTimers(context, settings, statuses);
    const leases = new WorkLeases(context, settings);
    this.loops = [hosts, instances, leases, leases.collector];
    const { state, acl } = context;
    this.#access = controllerAccess({ access: options.access, state, aclEnabled: acl.enabled });
    this.pipeline = new Pipeline({
      context,
      dialect: controllerDialect,
      access: this.#access,
      handlers: controllerHandlers({ settings, reports, statuses, hosts, instances, leases }),
      callLeader: options.callLeader,
      // The body is read first, because the middleware's timeout and the limit on its size do not apply to a stream.
      forwardToRegion: async (request, region) => {
        const whole = request.method === "GET" ? request : withChanges(request, { body: await request.readBody() });
        return options.forwardToRegion(whole, region);
      },
      ...(options.leaderWaitMs === undefined ? {} : { leaderWaitMs: options.leaderWaitMs }),
    });
    this.middleware = new ControllerMiddleware({
      pipeline: this.pipeline,
      clock: context.clock,
      version: context.config.version,
      bodyTimeoutMs: settings.bodyTimeoutMs,
      requestsMax: settings.requestsMax,
    });
  }

  /** The listening address, or undefined before `start`. */
  get address(): { readonly address: string; readonly port: number } | undefined {
    const address = this.#http?.address();
    return typeof address === "object" && address !== null ? address : undefined;
  }

  async start(): Promise<void> {
    const { context, host, port, listener, audit } = this.#options;
    const { logger } = context;
    const pipeline = audit?.wrap(this.middleware, this.#access) ?? this.middleware;
    const http = createHttpServer({ ...listener, pipeline, logger, bodyBytesMax: BODY_BYTES_MAX });
    await listen(http, host, port);
    this.#http = http;
  }

  async stop(): Promise<void> {
    if (this.#http !== undefined) await closeServer(this.#http);
  }
}
