import type { IncomingMessage, ServerResponse } from "node:http";

import { openFilesFor, spareConnectionShare } from "@steppe/peers";

import { httpErrors } from "../errors.js";
import { NODE_SECRET_HEADER } from "../messages/access.js";
import type { ApiResponse } from "../messages/api-message.js";
import { errorResponse } from "../messages/response.js";

/** A node may keep an idle connection, or wait for work, while this share of the connections is spare. */
const SPARE_SHARES = { idle: 0.2, waiting: 0.1 };
const CONNECTIONS_PER_NODE = 2;

/** The limit of open files with which a server gives so many nodes all their connections. */
export const openFilesForNodes = (nodes: number): number =>
  openFilesFor((nodes * CONNECTIONS_PER_NODE) / (1 - SPARE_SHARES.idle));

/**
 * Keeps a fleet that is too large for the limit of open files from taking every connection. Operators could then not
 * save a snapshot or list the problems, and further nodes could send no heartbeat. Returns the refusal, if any.
 */
export function limitNodeConnection(message: IncomingMessage, response: ServerResponse): ApiResponse | undefined {
  const share = spareConnectionShare();
  if (share >= SPARE_SHARES.idle || message.headers[NODE_SECRET_HEADER] === undefined) return undefined;
  response.setHeader("Connection", "close");
  const waits = message.method === "GET" && /[?&]index=[1-9]/.test(message.url ?? "");
  return waits && share < SPARE_SHARES.waiting ? errorResponse(httpErrors.shortOfFiles()) : undefined;
}
