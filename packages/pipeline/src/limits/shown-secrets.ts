import type { IncomingMessage } from "node:http";

import { Query } from "../messages/query.js";

/** Headers that an API takes a token from. */
const TOKEN_HEADERS = ["x-nomad-token", "x-consul-token", "api_key"] as const;
const AUTHORIZATION = /^\s*(?:\S+\s+)?(\S+)\s*$/;
/** Among the protocols that a WebSocket offers, whose headers a browser's page cannot set. */
const WEB_SOCKET_TOKEN = /(?:^|,)\s*steppe\.token\.([\w.-]+)/;

/** The secret in `Sec-WebSocket-Protocol: steppe.token.SECRET`, "" for none. */
export const webSocketSecret = (protocols: string | undefined): string =>
  WEB_SOCKET_TOKEN.exec(protocols ?? "")?.[1] ?? "";

/**
 * Every secret that a request shows, wherever any of the APIs would look for one. Which of them counts is for the API to say: a limit that knew
 * one place only would be passed by showing the token in another.
 */
export function shownSecrets({ headers, url = "" }: Pick<IncomingMessage, "headers" | "url">): ReadonlySet<string> {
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
