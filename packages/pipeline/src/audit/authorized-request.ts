// The server that checks a request's rights is often not the agent that writes its audit lines. So that agent sends
// `AUDIT_HEADER`, and gets what was authorized in the same header of the response.
import { ANONYMOUS_ACCESSOR_ID, type WorkloadClaims } from "../messages/access.js";
import { type ApiResponse, AUDIT_HEADER } from "../messages/api-message.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { fieldAt } from "../messages/request-target.js";

/** The address of the caller behind a node agent. It counts only beside that node's proof. */
export const FORWARDED_FOR_HEADER = "x-steppe-forwarded-for";

/** Keeps the header far below the 16 KB that all headers of a response may have. */
const TEXT_MAX = 256;

export interface AuthorizedRequest {
  /** The namespace in which the right was checked. Empty if that is an object's, and the object was not given out. */
  readonly namespace: string;
  readonly object: { readonly id?: string | undefined; readonly job_id?: string | undefined };
  readonly auth: Readonly<Record<string, unknown>>;
}

/** Call this after the handler, which may have found the request's object. */
export function withAuthorizedRequest(response: ApiResponse, request: ParsedRequest): ApiResponse {
  const { endpoint, params, checkedObject, identity } = request;
  const id = params["id"] ?? params["path"] ?? params["name"] ?? nameIn(request);
  const isAboutJob = endpoint.path.startsWith("/v1/job");
  const { workload, token } = identity;
  const authorized: AuthorizedRequest = {
    namespace: checkedObject?.Namespace ?? (endpoint.namespaceOf === "object" ? "" : request.namespace),
    object: { id, job_id: checkedObject?.JobID ?? (isAboutJob ? id : undefined) },
    auth: workload
      ? workloadOf(workload)
      : { accessor_id: token?.AccessorID ?? ANONYMOUS_ACCESSOR_ID, name: token?.Name, global: token?.Global },
  };
  const json = JSON.stringify(authorized, (_, value: unknown) =>
    typeof value === "string" ? value.slice(0, TEXT_MAX) : value,
  );
  return { ...response, headers: { ...response.headers, [AUDIT_HEADER]: Buffer.from(json).toString("base64url") } };
}

/** Undefined if an older server has responded, or if the caller was unknown. */
export function authorizedRequestOf({ headers }: ApiResponse): AuthorizedRequest | undefined {
  const encoded = headers[AUDIT_HEADER];
  try {
    return encoded ? (JSON.parse(Buffer.from(encoded, "base64url").toString()) as AuthorizedRequest) : undefined;
  } catch {
    return undefined;
  }
}

export function workloadOf({ namespace, jobID, allocationID, task }: WorkloadClaims): Record<string, unknown> {
  return { workload: { namespace, job_id: jobID, allocation_id: allocationID, task } };
}

/** The name of the object that a body creates. Other fields are left out, because an `ID` can be a token's secret. */
function nameIn({ body }: ParsedRequest): string | undefined {
  return ["Job.ID", "Job.Name", "Volume.Name", "Volumes.0.ID", "Name"]
    .map((place) => fieldAt(body, place))
    .find((value): value is string => typeof value === "string" && value !== "");
}
