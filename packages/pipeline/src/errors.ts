import { defineErrors } from "@steppe/shared";

/** The errors of the HTTP pipeline. Clients match these texts. */
export const httpErrors = defineErrors({
  invalidIndex: { message: "Invalid index", status: 400 },
  invalidWait: { message: "Invalid wait time", status: 400 },
  invalidFlag: { message: "Expect `true` or `false` for `{name}` query string parameter", status: 400 },
  invalidPage: { message: "Expect a number for `per_page` query string parameter", status: 400 },
  negativePage: { message: "Expect a positive number for `per_page` query string parameter", status: 400 },
  invalidQuery: { message: "invalid query: {reason}", status: 400 },
  conflictingModes: { message: "Cannot specify stale with consistent, conflicting semantics.", status: 400 },
  invalidBool: {
    message:
      'Failed to parse value of "{name}" ({value}) as a bool: strconv.ParseBool: parsing "{value}": invalid syntax',
    status: 400,
  },
  invalidInteger: { message: 'Failed to parse value of "{name}" ({value}) as an integer', status: 400 },
  anonymousDenied: { message: "Permission denied", status: 403 },
  emptyBody: { message: "Request body is empty", status: 400 },
  invalidBody: { message: "{reason}", status: 400 },
  bodyTooLarge: { message: "Request body is larger than {limitBytes} bytes", status: 413 },
  bodyConsumed: {
    message:
      "Another middleware has already read the request body. Mount Steppe's API before body parsers such as express.json()",
    status: 500,
  },
  invalidMethod: { message: "Invalid method", status: 405 },
  foreignOrigin: {
    message: "Cross-origin writes are not allowed; a reverse proxy must forward the `Host` header unchanged",
    status: 403,
  },
  permissionDenied: { message: "Permission denied", status: 403 },
  unsupported: { message: "{reason}", status: 501 },
  noLeader: { message: "No cluster leader", status: 500 },
  noState: {
    message: "No cluster leader has sent this server the state yet: retry later, or ask another server",
    status: 500,
  },
  excluded: { message: "This server has stopped serving: its /v1/agent/health says why", status: 503 },
  /** A write reached the leader, but its response was lost. */
  unknownOutcome: {
    message: "The connection to the leader was lost while it worked on this write: it may or may not have been done",
    status: 500,
  },
  /** A request reached another agent, but its response was lost. */
  answerLost: {
    message:
      "{address} in region {region} has taken this request and does not answer: it may or may not have been done. Look before you send it again",
    status: 500,
  },
  regionSilent: {
    message:
      "Region {region} has not answered within {seconds} s: it may or may not have been done. Look before you send it again",
    status: 502,
  },
  /** The request never left this server, so it is safe to retry. */
  notSent: { message: "The leader cannot be reached", status: 500 },
  shortOfFiles: {
    message: "The server is short of open files: raise its limit (LimitNOFILE, or ulimit -n)",
    status: 429,
  },
  overloaded: { message: "The server is overloaded, and has not processed this request: retry later", status: 429 },
  tooManyForwarded: {
    message:
      "This agent already forwards {count} requests to {address}, and has not sent this one: retry later, or send it to another agent",
    status: 429,
  },
  canceled: { message: "The client has gone", status: 499 },
  noRegionPath: { message: "No path to region", status: 404 },
  regionUnreachable: { message: "No server of region {region} answers: {reason}", status: 502 },
  regionLoop: {
    message: "Region {region} cannot be reached: another region has already forwarded this request",
    status: 508,
  },
  forwardingLoop: {
    message:
      "This request has come back to an agent that forwarded it. An agent advertises an address that belongs to another machine: check `steppe server members`, and set advertise on that agent",
    status: 508,
  },
  nodeStarting: { message: "The node agent is starting: retry in a moment", status: 503 },
  portInUse: {
    message:
      "Cannot listen on {host}:{port} for HTTP: the port is in use. Stop the program that holds it, or set ports.http, or the port of consul_api or controller_api if it is theirs",
  },
  listenFailed: { message: "Cannot listen on {host}:{port} for HTTP: {reason}" },
});
