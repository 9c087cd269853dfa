import type { IncomingMessage } from "node:http";

import { type ApiRequest, withChanges } from "../messages/api-message.js";
import { Query } from "../messages/query.js";

/** The headers from which an API reads a token. */
const TOKEN_HEADERS = ["x-nomad-token", "x-consul-token", "api_key"] as const;
const AUTHORIZATION = /^\s*(?:\S+\s+)?(\S+)\s*$/;
/** A token in the list of WebSocket subprotocols. Browsers cannot set other headers on a WebSocket. */
const WEB_SOCKET_TOKEN = /(?:^|,)\s*steppe\.token\.([\w.-]+)/;

/** The secret in `Sec-WebSocket-Protocol: steppe.token.SECRET`, "" for none. */
export const webSocketSecret = (protocols: string | undefined): string =>
  WEB_SOCKET_TOKEN.exec(protocols ?? "")?.[1] ?? "";

/** The request without a token in any of its headers. */
export function withoutTokens(request: ApiRequest): ApiRequest {
  const protocols = request.header("sec-websocket-protocol")?.split(",");
  const others = protocols?.filter((protocol) => !WEB_SOCKET_TOKEN.test(protocol)).join(",");
  const removed = Object.fromEntries([...TOKEN_HEADERS, "authorization", "cookie"].map((name) => [name, undefined]));
  return withChanges(request, { headers: { ...removed, "sec-websocket-protocol": others || undefined } });
}

/**
 * Every token in a request, from any place where an API would look. If the rate limit checked only one place, a client
 * could evade it by sending the token in another.
 */
export function requestSecrets({ headers, url = "" }: Pick<IncomingMessage, "headers" | "url">): ReadonlySet<string> {
  const secrets = new Set<string>();
  for (const name of TOKEN_HEADERS) {
    const value = headers[name];
    if (typeof value === "string") secrets.add(value);
  }
  if (headers.authorization !== undefined) secrets.add(AUTHORIZATION.exec(headers.authorization)?.[1] ?? "");
  if (headers["sec-websocket-protocol"] !== undefined) secrets.add(webSocketSecret(headers["sec-websocket-protocol"]));
  const mark = url.indexOf("?");
  if (mark >= 0) secrets.add(new Query(url.slice(mark + 1)).get("token") ?? "");
  secrets.delete("");
  return secrets;
}
