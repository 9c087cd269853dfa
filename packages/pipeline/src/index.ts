export { AuditLog } from "./audit/audit-log.js";
export { FORWARDED_FOR_HEADER } from "./audit/authorized-request.js";
export type { AuditSettings } from "./audit/settings.js";
export { gzipAround } from "./lists/gzip-member.js";
export {
  type AccessControl,
  ANONYMOUS_ACCESSOR_ID,
  DISABLED_TOKEN,
  type Identity,
  type IdentityVerifier,
  NODE_SECRET_HEADER,
  openAccess,
  sameSecret,
  placeholderToken,
  unrestricted,
  type WorkloadClaims,
} from "./messages/access.js";
export {
  DNS_HEADER,
  type ApiRequest,
  type ApiResponse,
  bodyText,
  bufferResponse,
  fromWireRequest,
  indexOf,
  makeRequest,
  withUrl,
  TAKEN_OVER,
  toWireRequest,
  toWireResponse,
  VIA_HEADER,
  withChanges,
} from "./messages/api-message.js";
export { Apis } from "./dispatch/apis.js";
export type { ChangingList } from "./lists/changes.js";
export { Consistency } from "./dispatch/consistency.js";
export { type Dialect, nomadDialect } from "./messages/dialect.js";
export { httpErrors } from "./errors.js";
export {
  type HandlersWith,
  type LocalResult,
  customList,
  type CustomList,
  type ReadResult,
  type StreamResult,
  type WriteHandler,
  type WriteResult,
} from "./dispatch/handler.js";
export { createEmbeddedMiddleware, type Middleware } from "./server/api-middleware.js";
export { closeServer, createHttpServer, type HttpServerOptions, listen } from "./server/http-server.js";
export { LeaderCalls } from "./dispatch/leader-calls.js";
export { parseJsonBody, parseJsonText } from "./messages/json-body.js";
export { serveLocally, type LocalDispatch, parseRequest } from "./dispatch/local-dispatch.js";
export { type AnyRow, listSource, type ListSource } from "./lists/list-source.js";
export { EventLoopBudget } from "./event-loop-budget.js";
export { type Metrics, isPublicSeries, seriesFilterFor, renderMetrics, type SeriesFilter } from "./dispatch/metrics.js";
export type { ConsistencyMode, ParsedRequest } from "./messages/parsed-request.js";
export { authoritativeRegion, followedRegion, type PipelineContext } from "./dispatch/pipeline-context.js";
export { Pipeline, type PipelineOptions } from "./dispatch/pipeline.js";
export { Query, withoutParameters } from "./messages/query.js";
export type { RequestServer, Responder } from "./messages/request-server.js";
export { resolveTarget } from "./messages/request-target.js";
export {
  bodyResponse,
  emptyResponse,
  errorResponse,
  JSON_TYPE,
  type ReadMeta,
  staleMeta,
  TEXT_TYPE,
  wantsPretty,
} from "./messages/response.js";
export { jsonInSteps } from "./messages/json-in-steps.js";
export { type NodeHandler, NodeRouter } from "./dispatch/node-router.js";
export { staticFiles } from "./server/static-files.js";
export { parseWait, type WaitSpec } from "./blocking/wait-spec.js";
export { webSocketSecret, withoutTokens } from "./limits/request-secrets.js";
export { HttpLimiter, type HttpLimits } from "./limits/http-limiter.js";
export { isFromOtherRegion } from "./regions/forwarding-servers.js";
export { probeResponse } from "./regions/server-probes.js";
export { HttpHop } from "./regions/http-hop.js";
export { type RegionCalls, regionCalls } from "./regions/region-calls.js";
export { RegionForwarder, type RegionServer } from "./regions/region-forwarder.js";
export type { WireRequest, WireResponse } from "./messages/api-message.js";
export { openFilesForNodes } from "./limits/node-connections.js";
