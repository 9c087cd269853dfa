export { AuditLog } from "./audit/audit-log.js";
export type { AuditSettings } from "./audit/settings.js";
export {
  type AccessControl,
  DISABLED_TOKEN,
  type Identity,
  type IdentityVerifier,
  NODE_SECRET_HEADER,
  openAccess,
  sameSecret,
  standInToken,
  unrestricted,
  type WorkloadClaims,
} from "./http/access.js";
export {
  type ApiRequest,
  type ApiResponse,
  bodyText,
  collected,
  fromWireRequest,
  indexOf,
  makeRequest,
  readdressed,
  TAKEN_OVER,
  toWireRequest,
  toWireResponse,
  withChanges,
} from "./http/api-message.js";
export { Apis } from "./http/apis.js";
export type { ChangingList } from "./http/changes.js";
export { Consistency } from "./http/consistency.js";
export { type Dialect, nomadDialect } from "./http/dialect.js";
export { httpErrors } from "./http/errors.js";
export {
  type HandlersWith,
  type LocalResult,
  madeList,
  type MadeList,
  type ReadResult,
  type StreamResult,
  type WriteResult,
} from "./http/handler.js";
export { createGuestMiddleware, type Middleware } from "./http/api-middleware.js";
export { closeServer, createHttpServer, type HttpServerOptions, listen } from "./http/http-server.js";
export { LeaderCalls } from "./http/leader-calls.js";
export { parseJsonBody, parseJsonText } from "./http/json-body.js";
export { answerLocally, type LocalRoad, parseRequest } from "./http/local-road.js";
export { type AnyRow, listSource, type ListSource } from "./http/list-source.js";
export { Turns } from "./http/turns.js";
export { type Metrics, ofNoJob, seriesFor, shownMetrics, type ShowsSeries } from "./http/metrics.js";
export type { ConsistencyMode, ParsedRequest } from "./http/parsed-request.js";
export { followedRegion, type PipelineContext } from "./http/pipeline-context.js";
export { Pipeline, type PipelineOptions } from "./http/pipeline.js";
export { Query, withoutParameters } from "./http/query.js";
export type { RequestServer, Responder } from "./http/request-server.js";
export { resolveTarget } from "./http/request-target.js";
export {
  bodyResponse,
  emptyResponse,
  errorResponse,
  JSON_TYPE,
  type ReadMeta,
  staleMeta,
  TEXT_TYPE,
  wantsPretty,
} from "./http/response.js";
export { type Match, Router } from "./http/router.js";
export { staticFiles } from "./http/static-files.js";
export { parseWait, type WaitSpec } from "./http/wait-spec.js";
export { webSocketSecret } from "./limits/shown-secrets.js";
export { HttpLimiter, type HttpLimits } from "./limits/http-limiter.js";
export { HttpHop } from "./regions/http-hop.js";
export { type RegionCalls, regionCalls } from "./regions/region-calls.js";
export { RegionForwarder } from "./regions/region-forwarder.js";
