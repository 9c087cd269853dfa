import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { hostname } from "node:os";

const READS: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/** GET endpoints that have side effects. */
const GETS_WITH_EFFECTS = /^\/v1\/client\/gc(\?|$)/;

/**
 * CSRF protection: whether a page of another site makes a browser send a request with side effects. Browsers send such
 * requests to any address, many of them without a CORS preflight.
 */
export const isCrossOriginWrite = (message: IncomingMessage): boolean =>
  (!READS.has(message.method ?? "") || GETS_WITH_EFFECTS.test(message.url ?? "")) && isCrossOrigin(message);

/**
 * Whether the request comes from a page of another origin. Without ACLs, such a page could run commands here. Browsers
 * name the origin in headers that a page cannot change. Other clients send none of them.
 */
export function isCrossOrigin({ headers, socket }: IncomingMessage): boolean {
  const site = headers["sec-fetch-site"];
  // Browsers send this header over HTTPS and to localhost. Unlike Host, proxies do not change it.
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  if (headers.origin === undefined) return false;
  if (!URL.canParse(headers.origin)) return true;
  const origin = new URL(headers.origin);
  if (origin.host !== headers.host) return true;
  // DNS rebinding: an attacker's domain that resolves to this machine is same-origin for the browser, but has no token.
  const token = headers["x-nomad-token"] ?? headers["x-consul-token"] ?? headers.authorization;
  return token === undefined && isLoopback(socket.localAddress ?? "") && !isOwnName(origin.hostname);
}

const isLoopback = (address: string): boolean => /^(::ffff:)?127\.|^::1$/.test(address);

const isOwnName = (name: string): boolean =>
  isIP(name.replace(/^\[|\]$/g, "")) > 0 || /(^|\.)localhost$/.test(name) || name === hostname().toLowerCase();
