// `@steppe/api/client` is a separate entry point, so that agents do not load got.
export { type Answer, ApiClient, type ApiClientOptions, type CallOptions } from "./api-client.js";
export {
  type AnswerOf,
  ClusterClient,
  type ClusterClientOptions,
  type FollowedName,
  type OperationName,
  type RequestOf,
  type WatchedName,
} from "./cluster-client.js";
export type { ListNews } from "./followed-list.js";
