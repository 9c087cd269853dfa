import { endpointEntries, Router } from "@steppe/api";

/** The response to the request for the caller's own token. */
interface OwnToken {
  readonly status: number | undefined;
  readonly body: string;
}

interface DeniedRequest {
  readonly method: string;
  readonly path: string;
  readonly namespace: string;
}

/** Says why a request was denied. This module loads the endpoint table, so it is imported only after a denial. */
export function explainDenial({ status, body }: OwnToken, request: DeniedRequest): string {
  if (status === 403) return "the cluster has no such token; -token and NOMAD_TOKEN take a token's secret ID";
  const name = status === 200 ? (JSON.parse(body) as { Name?: string }).Name : undefined;
  return `the token ${name ? `"${name}" ` : ""}${describeNeed(request)}`;
}

function describeNeed({ method, path, namespace }: DeniedRequest): string {
  const [bare = ""] = path.split("?");
  const endpoint = new Router(endpointEntries).match(bare)?.route.methods.get(method)?.endpoint;
  const capability = endpoint?.capability ?? "any";
  if (capability === "management") return "is not a management token";
  // For these endpoints the handler decides, for example by the path of a variable.
  if (capability === "any" || capability === "none") return `has no policy that allows ${method} ${bare}`;
  const needed = capability.replaceAll("|", " or ").replaceAll("+", " and ");
  const isOfCluster = (one: string): boolean => one.includes(":") && !one.startsWith("variables:");
  if (capability.split(/[|+]/).every(isOfCluster)) return `needs ${needed}`;
  return `needs ${needed} in ${endpoint?.namespaceOf === "object" ? "the object's namespace" : `the namespace "${namespace}"`}`;
}
