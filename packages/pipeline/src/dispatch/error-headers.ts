import { SteppeError } from "@steppe/shared";

import type { ApiResponse } from "../messages/api-message.js";
import { NO_LEADER_HEADER, NO_STATE_HEADER } from "../messages/response.js";

const MARKS: Readonly<Record<string, string>> = {
  noLeader: NO_LEADER_HEADER,
  noState: NO_STATE_HEADER,
  excluded: NO_STATE_HEADER,
};

/** Adds the headers that tell a client when to retry, and a forwarding agent that another server may do better. */
export function withErrorHeaders(response: ApiResponse, error: unknown, region: string): ApiResponse {
  const headers = { ...response.headers };
  if (response.status === 429 || response.status === 503) headers["Retry-After"] ??= "1";
  const mark = error instanceof SteppeError ? MARKS[error.code] : undefined;
  if (mark !== undefined) headers[mark] = region;
  return { ...response, headers };
}
