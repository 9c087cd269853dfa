import type { ApiRequest, ApiResponse } from "./api-message.js";

/** Answers a request for the path that it was found by; never throws and never rejects. */
export type Responder = (request: ApiRequest) => ApiResponse | Promise<ApiResponse>;

/** What answers the API's requests: the pipeline, what stands before it, or on an agent without a server what passes them on. */
export interface RequestServer {
  /** Who answers at a path; undefined where there is nothing. */
  find(path: string): Responder | undefined;
  /** The answer to a path that leads nowhere. */
  notFound(path: string): ApiResponse;
}
