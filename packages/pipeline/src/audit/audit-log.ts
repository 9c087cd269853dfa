import { Readable } from "node:stream";

import { type Clock, defineErrors, errorMessage, Glob, type Logger, type Random } from "@steppe/shared";

import { type AccessControl, type Identity, NODE_SECRET_HEADER } from "../messages/access.js";
import type { ApiRequest, ApiResponse } from "../messages/api-message.js";
import type { RequestServer, Responder } from "../messages/request-server.js";
import { errorResponse } from "../messages/response.js";
import { AuditFile } from "./audit-file.js";
import type { AuditFilter, AuditSettings, AuditSink } from "./settings.js";

const errors = defineErrors({
  auditRefused: { message: "The request was not carried out: it cannot be written into the audit log ({reason})" },
  auditLost: {
    message: "The request was carried out, but its outcome cannot be written into the audit log ({reason})",
  },
});

export interface AuditLogOptions {
  readonly settings: AuditSettings;
  /** The address of this agent's HTTP API. */
  readonly nodeAddress: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

const LINE_BYTES = 700;

type Stage = "OperationReceived" | "OperationComplete";

interface Sink {
  readonly settings: AuditSink;
  readonly file: AuditFile;
}

/** What node agents say all the time, each proved by the node's secret. In Nomad it goes over RPC, and is not audited either. */
const NODE_AGENT_CALLS =
  /^(PUT \/v1\/node\/[^/]+\/(register|heartbeat|identities|allocations|services)|GET \/v1\/node\/[^/]+\/assignments)$/;

const isNodeAgentCall = (request: ApiRequest): boolean =>
  request.header(NODE_SECRET_HEADER) !== undefined && NODE_AGENT_CALLS.test(`${request.method} ${request.path}`);

/**
 * Writes down who asked for what, and what came of it: one event when a request comes, one when it is answered. There are no bodies, queries
 * or secrets in it; a caller is known by the accessor of the token.
 */
export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #sinks: readonly Sink[];
  readonly #filters: readonly ((endpoint: string, stage: Stage, operation: string) => boolean)[];
  /** A disk that fails is told of once. */
  #failing = false;

  private constructor(options: AuditLogOptions) {
    const { settings, clock, logger } = options;
    this.#options = options;
    this.#sinks = settings.sinks.map((sink) => ({ settings: sink, file: new AuditFile(sink, clock, logger) }));
    this.#filters = settings.filters.map(compileFilter);
  }

  /** Opens the files. @throws where one that is enforced cannot be written */
  static async open(options: AuditLogOptions): Promise<AuditLog> {
    const log = new AuditLog(options);
    for (const { file } of log.#sinks) await file.open();
    return log;
  }

  async close(): Promise<void> {
    for (const { file } of this.#sinks) await file.close();
  }

  /** The same requests, audited. `access` says who asks; without it nobody is named. */
  wrap(requests: RequestServer, access?: AccessControl): RequestServer {
    return {
      notFound: (path) => requests.notFound(path),
      find: (path) => {
        const respond = requests.find(path);
        if (respond === undefined) return undefined;
        return (request) => (isNodeAgentCall(request) ? respond(request) : this.#serve(respond, request, access));
      },
    };
  }

  async #serve(respond: Responder, request: ApiRequest, access: AccessControl | undefined): Promise<ApiResponse> {
    const id = this.#options.random.uuid();
    const who = await identityOf(request, access);
    const received = this.#event(id, "OperationReceived", request, who);
    const refusal = await this.#write(received, "OperationReceived", request);
    if (refusal !== undefined) return errorResponse(errors.auditRefused({ reason: refusal }));
    const response = await respond(request);
    const completed = this.#event(id, "OperationComplete", request, who, response.status);
    const loss = await this.#write(completed, "OperationComplete", request);
    if (loss === undefined) return response;
    if (response.body instanceof Readable) response.body.destroy();
    return errorResponse(errors.auditLost({ reason: loss }));
  }

  #event(
    id: string,
    stage: Stage,
    request: ApiRequest,
    who: Identity | undefined,
    status?: number,
  ): Record<string, unknown> {
    const { clock, nodeAddress } = this.#options;
    const timestamp = new Date(clock.nowMs()).toISOString();
    return {
      created_at: timestamp,
      event_type: "audit",
      payload: {
        id,
        stage,
        type: "audit",
        timestamp,
        version: 1,
        auth: authOf(who),
        request: {
          id,
          operation: request.method,
          endpoint: request.path,
          namespace: { id: request.query.get("namespace") || "default" },
          request_meta: { remote_address: request.remoteAddress, user_agent: request.header("user-agent") ?? "" },
          node_meta: { ip: nodeAddress },
        },
        ...(status === undefined ? {} : { response: { status_code: status } }),
      },
    };
  }

  /** Why the event could not be written into a sink that is enforced; undefined where all is well. */
  async #write(
    event: Record<string, unknown>,
    stage: Stage,
    { path, method }: ApiRequest,
  ): Promise<string | undefined> {
    if (this.#filters.some((leavesOut) => leavesOut(path, stage, method))) return undefined;
    for (const { settings, file } of this.#sinks) {
      // About the length of the line; the exact one is known when it is written.
      const written = file.write(event, LINE_BYTES + path.length).then(
        () => this.#recovered(),
        (error: unknown) => this.#failed(error),
      );
      const failure = settings.deliveryGuarantee === "enforced" ? await written : undefined;
      if (failure !== undefined) return failure;
    }
    return undefined;
  }

  #failed(error: unknown): string {
    const reason = errorMessage(error);
    if (!this.#failing) this.#options.logger.error(`audit: events are lost: ${reason}`);
    this.#failing = true;
    return reason;
  }

  #recovered(): undefined {
    if (this.#failing) this.#options.logger.warn("audit: events are written again");
    this.#failing = false;
  }
}

/** Who asks; undefined for a token that is unknown, whose request is refused later on. */
async function identityOf(request: ApiRequest, access: AccessControl | undefined): Promise<Identity | undefined> {
  try {
    return await access?.authenticate(request);
  } catch {
    return undefined;
  }
}

function authOf(who: Identity | undefined): Record<string, unknown> {
  if (who?.workload !== undefined) {
    const { namespace, jobID, allocationID, task } = who.workload;
    return { workload: { namespace, job_id: jobID, allocation_id: allocationID, task } };
  }
  const token = who?.token;
  if (token === undefined) return { accessor_id: "", name: "", global: false };
  const { AccessorID: accessor_id, Name: name, Global: global, Type: type, Policies: policies, CreateTime } = token;
  return { accessor_id, name, policies: policies ?? [], global, type, create_time: CreateTime };
}

function compileFilter({ endpoints, stages, operations }: AuditFilter) {
  const [paths, stageNames, methods] = [endpoints, stages, operations].map((list) =>
    list.map((text) => new Glob(text)),
  );
  const matches = (globs: readonly Glob[] | undefined, text: string): boolean =>
    globs?.some((glob) => glob.matches(text)) ?? false;
  return (endpoint: string, stage: Stage, operation: string): boolean =>
    matches(paths, endpoint) && matches(stageNames, stage) && matches(methods, operation);
}
