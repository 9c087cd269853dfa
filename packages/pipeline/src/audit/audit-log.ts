import { Readable } from "node:stream";

import { type Clock, defineErrors, errorMessage, Glob, type Logger, type Random } from "@steppe/shared";

import { type AccessControl, ANONYMOUS_ACCESSOR_ID, type Identity, NODE_SECRET_HEADER } from "../messages/access.js";
import { type ApiRequest, type ApiResponse, AUDIT_HEADER, withChanges } from "../messages/api-message.js";
import type { RequestServer, Responder } from "../messages/request-server.js";
import { errorResponse } from "../messages/response.js";
import { AuditFile } from "./audit-file.js";
import { authorizedRequestOf, FORWARDED_FOR_HEADER, workloadOf } from "./authorized-request.js";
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

/** The parameters that make a request do more than its path says. */
const RECORDED_PARAMETERS = ["purge", "force", "global", "recurse", "port"];

/** How a server recognizes callers. A node agent learns the caller only from the servers' response. */
interface Callers {
  readonly access?: AccessControl | undefined;
  readonly isFromNode?: ((request: ApiRequest) => boolean) | undefined;
}

/** What both events of a request have. */
interface Call {
  readonly id: string;
  readonly request: ApiRequest;
  readonly identity: Identity | undefined;
  readonly forwardedFor: string | undefined;
}

type Stage = "OperationReceived" | "OperationComplete";

interface Sink {
  readonly settings: AuditSink;
  readonly file: AuditFile;
}

/**
 * The routine calls of node agents, authenticated by the node's secret. Nomad sends them over RPC and does not audit
 * them either.
 */
const NODE_AGENT_CALLS =
  /^(PUT \/v1\/node\/[^/]+\/(register|heartbeat|identities|allocations|services|dependencies)|GET \/v1\/node\/[^/]+\/assignments)$/;

const isNodeAgentCall = (request: ApiRequest): boolean =>
  request.header(NODE_SECRET_HEADER) !== undefined && NODE_AGENT_CALLS.test(`${request.method} ${request.path}`);

/**
 * Records two events for each request: one when it is received, and one with the response's status. Events contain no
 * bodies or secrets. A caller is identified by its token's accessor ID.
 */
export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #sinks: readonly Sink[];
  readonly #filters: readonly ((endpoint: string, stage: Stage, operation: string) => boolean)[];
  /** Set while writes fail, so that the failure is logged only once. */
  #failing = false;

  private constructor(options: AuditLogOptions) {
    const { settings, clock, logger } = options;
    this.#options = options;
    this.#sinks = settings.sinks.map((sink) => ({ settings: sink, file: new AuditFile(sink, clock, logger) }));
    this.#filters = settings.filters.map(compileFilter);
  }

  /** Opens the files. @throws `auditOpen` if one cannot be written */
  static async open(options: AuditLogOptions): Promise<AuditLog> {
    const log = new AuditLog(options);
    for (const { file } of log.#sinks) await file.open();
    return log;
  }

  async close(): Promise<void> {
    for (const { file } of this.#sinks) await file.close();
  }

  /** Wraps a request server so that its requests are audited. */
  wrap(requests: RequestServer, access?: Callers["access"], isFromNode?: Callers["isFromNode"]): RequestServer {
    const callers = { access, isFromNode };
    return {
      notFound: (path) => requests.notFound(path),
      find: (path) => {
        const respond = requests.find(path);
        if (respond === undefined) return undefined;
        return (request) => (isNodeAgentCall(request) ? respond(request) : this.#serve(respond, request, callers));
      },
    };
  }

  async #serve(respond: Responder, request: ApiRequest, { access, isFromNode }: Callers): Promise<ApiResponse> {
    const call: Call = {
      id: this.#options.random.uuid(),
      request,
      identity: await identityOf(request, access),
      forwardedFor: isFromNode?.(request) ? request.header(FORWARDED_FOR_HEADER) : undefined,
    };
    const received = this.#event(call, "OperationReceived");
    const refusal = await this.#write(received, "OperationReceived", request);
    if (refusal !== undefined) return errorResponse(errors.auditRefused({ reason: refusal }));
    const response = await respond(withChanges(request, { headers: { [AUDIT_HEADER]: "1" } }));
    const completed = this.#event(call, "OperationComplete", response);
    const loss = await this.#write(completed, "OperationComplete", request);
    if (loss === undefined) return request.header(AUDIT_HEADER) === undefined ? withoutAuditHeader(response) : response;
    if (response.body instanceof Readable) response.body.destroy();
    return errorResponse(errors.auditLost({ reason: loss }));
  }

  #event({ id, request, identity, forwardedFor }: Call, stage: Stage, response?: ApiResponse): Record<string, unknown> {
    const authorized = response && authorizedRequestOf(response);
    const parameters = RECORDED_PARAMETERS.flatMap((name) => {
      const value = request.query.get(name);
      return value === undefined ? [] : [[name, value.slice(0, 5)] as const];
    });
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
        auth: (identity === undefined ? authorized?.auth : undefined) ?? authOf(identity),
        request: {
          id,
          operation: request.method,
          endpoint: request.path,
          namespace: { id: authorized?.namespace ?? (request.query.get("namespace") || "default") },
          ...(authorized?.object.id === undefined ? {} : { object: authorized.object }),
          ...(parameters.length === 0 ? {} : { parameters: Object.fromEntries(parameters) }),
          request_meta: {
            remote_address: request.remoteAddress,
            ...(forwardedFor === undefined ? {} : { forwarded_for: forwardedFor }),
            user_agent: request.header("user-agent") ?? "",
          },
          node_meta: { ip: nodeAddress },
        },
        ...(response === undefined ? {} : { response: { status_code: response.status } }),
      },
    };
  }

  /** Writes an event to all sinks. Returns the error message if an enforced sink fails, and otherwise undefined. */
  async #write(
    event: Record<string, unknown>,
    stage: Stage,
    { path, method }: ApiRequest,
  ): Promise<string | undefined> {
    if (this.#filters.some((excludes) => excludes(path, stage, method))) return undefined;
    for (const { settings, file } of this.#sinks) {
      // An estimate: the exact length of the line is known only when it is written.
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
    if (!this.#failing) this.#options.logger.error(`audit: cannot write events: ${reason}`);
    this.#failing = true;
    return reason;
  }

  #recovered(): undefined {
    if (this.#failing) this.#options.logger.warn("audit: events are written again");
    this.#failing = false;
  }
}

function withoutAuditHeader(response: ApiResponse): ApiResponse {
  const { [AUDIT_HEADER]: removed, ...headers } = response.headers;
  return removed === undefined ? response : { ...response, headers };
}

/** The caller, or undefined for an unknown token. The pipeline rejects such a request later. */
async function identityOf(request: ApiRequest, access: AccessControl | undefined): Promise<Identity | undefined> {
  try {
    const identity = await access?.authenticate(request);
    // A server that has authorized a call passes it on with the node's secret in place of the caller's token.
    const isPassedOn = request.header(NODE_SECRET_HEADER) !== undefined;
    return isPassedOn && identity?.token?.AccessorID === ANONYMOUS_ACCESSOR_ID ? undefined : identity;
  } catch {
    return undefined;
  }
}

function authOf(identity: Identity | undefined): Record<string, unknown> {
  if (identity?.workload !== undefined) return workloadOf(identity.workload);
  const token = identity?.token;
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
