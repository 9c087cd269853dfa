import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";

import { addressesIn, destinationOf, type DestinationRule, permittedAddresses } from "@steppe/shared/destinations";
import { HttpProxyAgent } from "http-proxy-agent";
import { HttpsProxyAgent } from "https-proxy-agent";

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * The proxy for a URL from HTTP_PROXY, HTTPS_PROXY and NO_PROXY, read as Go programs read them
 * (pkg.go.dev/golang.org/x/net/http/httpproxy). Loopback addresses never use a proxy. @throws if the proxy is not a
 * valid URL
 */
export function proxyOf(url: URL, environment: Environment = process.env): URL | undefined {
  const read = (name: string): string => environment[name] || environment[name.toLowerCase()] || "";
  if (!/^(https?|wss?):$/.test(url.protocol)) return undefined;
  const given = read(url.protocol === "https:" || url.protocol === "wss:" ? "HTTPS_PROXY" : "HTTP_PROXY");
  const host = url.hostname.replace(/^\[|\]$/g, "").toLowerCase();
  if (given === "" || isLoopback(host)) return undefined;
  const port = url.port || (url.protocol === "https:" ? "443" : "80");
  if (
    read("NO_PROXY")
      .split(",")
      .some((entry) => isExcepted(entry.trim().toLowerCase(), host, port))
  )
    return undefined;
  return new URL(/^[a-z][a-z\d+.-]*:\/\//i.test(given) ? given : `http://${given}`);
}

/** An agent for node:http or node:https that connects through the URL's proxy; undefined for a direct connection. */
export function proxyAgent(
  url: URL,
  environment?: Environment,
): HttpProxyAgent<string> | HttpsProxyAgent<string> | undefined {
  const proxy = proxyOf(url, environment);
  if (proxy === undefined) return undefined;
  return url.protocol === "https:" || url.protocol === "wss:" ? new HttpsProxyAgent(proxy) : new HttpProxyAgent(proxy);
}

/**
 * The checked address that the proxy must get in place of the URL's name, or undefined if it may resolve the name. A
 * proxy on another machine reaches nothing that the rule protects, and often is the only one that can resolve names.
 * @throws the rule's reason
 */
export async function addressForProxy(url: URL, proxy: URL, rule: DestinationRule): Promise<string | undefined> {
  const { host, port } = destinationOf(proxy);
  const own = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => address));
  const ofProxy = await lookup(host, { all: true });
  if (ofProxy.every(({ address }) => !own.includes(address) && rule(address, port) === undefined)) return undefined;
  const permitted = await permittedAddresses(destinationOf(url), rule);
  // The proxy gets only one address, and more machines lack IPv6 than IPv4.
  return (permitted.find(({ family }) => family === 4) ?? permitted[0]).address;
}

function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}

/** Matches one NO_PROXY entry: an IP address, a CIDR range, or a domain with its subdomains, optionally with a port. */
function isExcepted(entry: string, host: string, port: string): boolean {
  if (entry === "") return false;
  if (entry === "*") return true;
  if (entry.includes("/")) return isWithin(entry, host);
  const [, name = "", only] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(isIP(entry) === 6 ? `[${entry}]` : entry) ?? [];
  if (only !== undefined && only !== port) return false;
  if (isIP(name) !== 0) return name === host;
  const domain = name.replace(/^\*?\./, "");
  return host.endsWith(`.${domain}`) || (host === domain && !/^\*?\./.test(name));
}

function isWithin(network: string, host: string): boolean {
  const family = isIP(network.replace(/\/.*/, ""));
  return family !== 0 && isIP(host) === family && addressesIn(network)(host);
}
