import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { hostname } from "node:os";

const READS: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/** What changes something though it is asked by GET. */
const CHANGING_READS = /^\/v1\/client\/gc(\?|$)/;

/** Whether a page of another site has a browser ask for a change. Browsers send such requests to any address, and many without asking first. */
export const isForeignChange = (message: IncomingMessage): boolean =>
  (!READS.has(message.method ?? "") || CHANGING_READS.test(message.url ?? "")) && isFromElsewhere(message);

/**
 * Whether a page from elsewhere asks: where access is not controlled, it could run commands here. A browser says whose page it is, which no page
 * can change; tools say nothing.
 */
export function isFromElsewhere({ headers, socket }: IncomingMessage): boolean {
  const site = headers["sec-fetch-site"];
  // Told by browsers to addresses by HTTPS and to localhost; it holds behind proxies, too, which change the host.
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  if (headers.origin === undefined) return false;
  if (!URL.canParse(headers.origin)) return true;
  const origin = new URL(headers.origin);
  if (origin.host !== headers.host) return true;
  // Anybody may have a name that leads to this machine: such a page is one with this server for the browser. It has no token, though.
  const shows = headers["x-nomad-token"] ?? headers["x-consul-token"] ?? headers.authorization;
  return shows === undefined && isLoopback(socket.localAddress ?? "") && !isOwnName(origin.hostname);
}

const isLoopback = (address: string): boolean => /^(::ffff:)?127\.|^::1$/.test(address);

const isOwnName = (name: string): boolean =>
  isIP(name.replace(/^\[|\]$/g, "")) > 0 || /(^|\.)localhost$/.test(name) || name === hostname().toLowerCase();
