import type { ApiRequest, ApiResponse } from "./api-message.js";

/** Serves a request for the path that it was found by. Never throws or rejects. */
export type Responder = (request: ApiRequest) => ApiResponse | Promise<ApiResponse>;

/** Serves the requests of an API: the pipeline, a middleware in front of it, or a node agent's router. */
export interface RequestServer {
  /** The responder for a path, or undefined if the path is unknown. */
  find(path: string): Responder | undefined;
  /** The response to an unknown path. */
  notFound(path: string): ApiResponse;
}
