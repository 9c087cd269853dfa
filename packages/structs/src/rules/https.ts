import { INGRESS_JOB } from "../objects/https.js";
import { hasServices, servicesOf } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { Service } from "../objects/jobs/service.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";

const DOMAIN_CHARACTERS_MAX = 253;
const PATH_CHARACTERS_MAX = 200;
const PATH = /^(\/(?!\.\.?(\/|$))[a-z0-9._~-]+)*$/;
const LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** A domain as DNS and certificates have it: lower case, in ASCII, without the final dot. Other text is unchanged. */
export function canonicalDomain(text: string): string {
  if (text.length > 4 * DOMAIN_CHARACTERS_MAX || !/^[\p{L}\p{M}\p{N}.-]+$/u.test(text)) return text;
  // The URL parser has the rules for international names, in browsers too.
  const url = `http://${text}`;
  return (URL.canParse(url) ? new URL(url).hostname : text).replace(/(?<=[^.])\.$/, "");
}

/** Why a canonical domain cannot have a certificate, as the rest of a sentence. Undefined if it can. */
export function domainProblem(domain: string): string | undefined {
  if (domain.includes("*")) return "is a wildcard, which needs a DNS challenge. Steppe has none: list the names";
  if (domain.includes("${")) return "has a variable of the node. Write the name, or use a variable of the job file";
  if (/^[\d.]+$|^\[?[\da-f]*:[\da-f]*:[\da-f:.]*\]?$/i.test(domain)) return "is an IP address. Use a domain";
  if (/[/:]/.test(domain)) return "must be a domain without a scheme, a port or a query";
  const labels = domain.split(".");
  if (domain.length > DOMAIN_CHARACTERS_MAX || !labels.every((label) => LABEL.test(label)))
    return "is not a domain. Each part has 1 to 63 letters, digits and inner hyphens, and the whole at most 253";
  if (/^\d+$/.test(labels.at(-1) ?? "")) return "is not a domain, because it ends in a number";
  return labels.length < 2 ? "must be a full domain, such as shop.example.com" : undefined;
}

/** A route is an entry of `https`: a domain, and optionally a path's prefix, as in `shop.example.com/api`. */
export function splitRoute(route: string): { domain: string; path: string } {
  const at = route.includes("/") ? route.indexOf("/") : route.length;
  return { domain: route.slice(0, at), path: route.slice(at) };
}

/** The proxies ignore the case of a path, and a final slash changes nothing. */
export function canonicalRoute(text: string): string {
  const { domain, path } = splitRoute(text);
  return canonicalDomain(domain) + path.toLowerCase().replace(/(?<!\/)\/$/, "");
}

/** Why a canonical route cannot be served, as the rest of a sentence. Undefined if it can. */
export function routeProblem(route: string): string | undefined {
  const { domain, path } = splitRoute(route);
  if (path.length <= PATH_CHARACTERS_MAX && PATH.test(path)) return domainProblem(domain);
  const rule = `at most ${PATH_CHARACTERS_MAX} letters, digits and "/._~-", without wildcards`;
  return domainProblem(domain) ?? `needs a plain prefix as its path, such as /api: ${rule}`;
}

export const domainsOfRoutes = (routes: readonly string[]): string[] => [
  ...new Set(routes.map((route) => splitRoute(route).domain)),
];

export const httpsServicesOf = (group: TaskGroup): Service[] => servicesOf(group).filter(({ HTTPS }) => HTTPS?.length);

export const routesOf = ({ TaskGroups }: Pick<Job, "TaskGroups">): string[] =>
  TaskGroups?.some(hasServices)
    ? [...new Set(TaskGroups.flatMap(httpsServicesOf).flatMap(({ HTTPS }) => HTTPS ?? []))]
    : [];

export function domainsOf(job: Pick<Job, "TaskGroups">): string[] {
  const routes = routesOf(job);
  return routes.length === 0 ? routes : domainsOfRoutes(routes);
}

export const isIngressAllocation = ({ Namespace, JobID }: { Namespace: string; JobID: string }): boolean =>
  Namespace === INGRESS_JOB.Namespace && JobID === INGRESS_JOB.ID;
