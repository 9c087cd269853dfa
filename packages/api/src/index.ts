export {
  CHANGES_TYPE,
  CONSUL_AGENT_PREFIX,
  CONSUL_PREFIX,
  defineEndpoints,
  type Endpoint,
  type EndpointKind,
  type HttpMethod,
  type ListSupport,
  methodsOf,
  type PathParams,
  type TargetSources,
} from "./endpoint.js";
export type { BodyOf, EndpointsWith, ListEndpointName, ParamsOf, ResponseOf, RowOf } from "./endpoint-types.js";
export type { ListResponse } from "./client/followed-list.js";
export { endpointEntries, type EndpointName, endpoints, type Endpoints } from "./endpoints/index.js";
export { openApiDocument, openApiPath } from "./openapi.js";
export { type Match, Router } from "./router.js";
export { filterProblem } from "./filter/errors.js";
export { type Filter, compileFilter } from "./filter/filter.js";
export { filterRowSchemas, type RowSchema } from "./filter/row-schema.js";
export {
  createJsonTransport,
  type JsonResponse,
  type ResponseStream,
  type JsonRequest,
  type JsonTransport,
  readJsonResponse,
  splitAddress,
  withPort,
  type JsonTransportOptions,
} from "./client/json-transport.js";
export {
  locationOfInstance,
  NODE_CLUSTER_HEADER,
  NODE_FORMER_CLUSTERS_HEADER,
  NODE_INSTANCE_ATTRIBUTE,
  NODE_INSTANCE_HEADER,
  NODE_INSTANCE_PATH,
  NODE_PROOF_ATTRIBUTE,
  NODE_PROOF_HEADER,
  NODE_TARGET_HEADER,
  nodeInstance,
  nodeProof,
  startOfInstanceMs,
} from "./client/node-proof.js";
export {
  type OutboundTls,
  type PeerName,
  type PeerTls,
  peerTlsOf,
  type PortableTls,
  ResumingAgent,
  withoutDelay,
} from "./client/peer-tls.js";
export { limitBytes, type LimitedRequest, type LimitedResponse, sendLimitedRequest } from "./client/limited-request.js";
export { addressForProxy, proxyAgent, proxyOf } from "./client/proxy.js";
export type { ResponseMeta, QueryValues } from "./client/query.js";
export { aborted, timedOut, unreachable } from "./client/errors.js";
export { listObjects, xmlText } from "./client/s3-listing.js";
