import { BlockList, isIP } from "node:net";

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
  const [address = "", bits] = network.split("/");
  const family = isIP(address);
  if (family === 0 || isIP(host) !== family) return false;
  const list = new BlockList();
  const type = family === 6 ? "ipv6" : "ipv4";
  list.addSubnet(address, Number(bits), type);
  return list.check(host, type);
}
