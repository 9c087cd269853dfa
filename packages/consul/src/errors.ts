import { defineErrors } from "@steppe/shared";

/** The errors of the Consul-compatible API. Clients match several of these texts. */
export const errors = defineErrors({
  missingKey: { message: "Missing key name", status: 400 },
  invalidFilter: { message: "Failed to create boolean expression evaluator: {reason}", status: 400 },
  conflictingFlags: { message: "Conflicting flags: {flags}", status: 400 },
  invalidFlags: { message: "Invalid flags: {value} is not an unsigned 64-bit number", status: 400 },
  invalidNumber: { message: "Invalid {name}: {value} is not a number", status: 400 },
  valueTooLarge: {
    message: "Value exceeds {limit} byte limit: the value of {size} bytes is too large",
    status: 413,
  },
  tooManyOperations: { message: "Transaction contains too many operations ({count} > {limit})", status: 413 },
  treeTooLarge: {
    message:
      'There are more than {limit} keys below "{key}": read them in a transaction of their own, which only reads',
    status: 413,
  },
  invalidOperation: { message: "Failed to parse body: operation {index}: {reason}", status: 400 },
  invalidBody: { message: "Request decode failed: {reason}", status: 400 },
  invalidSessionTtl: {
    message: "Invalid Session TTL '{ttl}', must be between [{min}=24h0m0s]",
    status: 500,
  },
  invalidSessionBehavior: { message: "Invalid Behavior setting '{behavior}'", status: 500 },
  invalidLockDelay: { message: "Invalid LockDelay '{delay}', must be between [0s=1m0s]", status: 500 },
  missingNode: { message: "Must provide node", status: 400 },
  missingRegistration: { message: "Must provide node and address", status: 400 },
  missingService: { message: "Missing service name", status: 400 },
  invalidWeight: { message: "Invalid Weights: {state} must be between 0 and 65535, not {weight}", status: 400 },
  missingCheck: { message: "Missing check name", status: 400 },
  invalidStatus: { message: "Bad check status {status}: use passing, warning or critical", status: 400 },
  unknownService: {
    message: "Unknown service ID {id}. Ensure that the service ID is passed, not the service name.",
    status: 404,
  },
  unknownCheck: {
    message: "Unknown check ID {id}. Ensure that the check ID is passed, not the check name.",
    status: 404,
  },
  notTtlCheck: { message: "CheckID {id} does not have associated TTL", status: 404 },
  invalidCheck: { message: "Invalid check: {reason}", status: 400 },
  scriptsDisabled: {
    message:
      "Scripts are disabled on this agent, because anyone who can register a check could run any program: set consul_api.enable_script_checks",
    status: 403,
  },
  missingEnable: { message: 'Missing value for enable: use "true" or "false"', status: 400 },
  conflictingCache: { message: "Cannot specify ?cached with ?consistent, conflicting semantics.", status: 400 },
  catalogRefused: { message: "The catalog refused {path} with {status}: {answer}" },
  noPath: { message: "No path to datacenter", status: 500 },
  serversOnly: {
    message: "{path} is not supported on a node agent: send the request to the Consul API of a server",
    status: 501,
  },
  serversUnreachable: { message: "{reason}", status: 500 },
  notSupported: { message: "{what} is not supported: {reason}", status: 501 },
  invalidEventFilter: { message: "Invalid {name} filter: {reason}", status: 400 },
  tagWithoutService: { message: "Cannot provide tag filter without service filter", status: 400 },
  nodeNameReserved: {
    message:
      "Node name {name} is reserved by node {id} with name {name} ({address}): use that ID, or deregister that node first",
    status: 409,
  },
  missingWeight: { message: "Invalid Weights: Passing must be greater than 0", status: 400 },
  queryNotFound: { message: "Query not found", status: 404 },
  invalidQuery: { message: "Invalid prepared query: {reason}", status: 400 },
  invalidConfigEntry: { message: "Invalid config entry: {reason}", status: 400 },
  configEntryNotFound: { message: 'Config entry not found for "{kind}" / "{name}"', status: 404 },
  invalidAuthority: { message: "Invalid CA configuration: {reason}", status: 400 },
  authorityUnavailable: { message: "The mesh has no certificate authority yet: {reason}", status: 503 },
  authorityChanged: { message: "The certificate authority was changed meanwhile: try again", status: 409 },
  authorityLocked: {
    message:
      "This server cannot decrypt the key of the certificate authority ({reason}). If no server can, replace the root: steppe mesh ca rotate -revoke",
    status: 503,
  },
  invalidLeafName: { message: "Bad request: a service's name has 1 to {limit} characters, and no *", status: 400 },
  leafNotOnNode: {
    message: 'Permission denied: no allocation on node {node} has the service "{service}" with a connect block',
    status: 403,
  },
  leafOfOtherNamespace: {
    message: 'Permission denied: the service name "{service}" belongs to the namespace {owners}: rename the service',
    status: 403,
  },
  notForNodes: { message: "Permission denied: a node's secret does not allow this request: use a token", status: 403 },
  invalidIntention: { message: "Invalid intention: {reason}", status: 400 },
  duplicateIntention: { message: "duplicate intention found: {intention}", status: 409 },
  intentionNotFound: { message: "Intention not found", status: 404 },
  intentionsUnavailable: { message: "The intentions cannot be read from the servers (status {status})", status: 500 },
  badRequest: { message: "Bad request: {reason}", status: 400 },
  invalidSidecar: { message: "Invalid SidecarService: {reason}", status: 400 },
  permissionDenied: { message: "Permission denied: {who} lacks permission '{right}'{on}{hint}", status: 403 },
  taskRoleMissing: {
    message:
      "Permission denied: tasks of namespace '{namespace}' may use the Consul API as soon as there is a Consul role '{role}', with the policies that they need, or their job has a policy with rules for services or keys (steppe acl policy apply -job)",
    status: 403,
  },
  managementNeeded: { message: "Permission denied: this needs a management token", status: 403 },
  notLoggedIn: {
    message: "Permission denied: this token was not made by a login, so it cannot log out: delete it",
    status: 403,
  },
  globalToken: {
    message:
      "Invalid token: global tokens are created in {region}: send the request with ?dc={region}, or create a Local token",
    status: 400,
  },
  tokenUnknown: { message: "ACL not found", status: 403 },
  tokenOverdue: {
    message: "No server has confirmed this token for an hour, and it may have been deleted: reconnect the node first",
    status: 503,
  },
  aclDisabled: { message: "ACL support disabled", status: 401 },
  aclBootstrapped: {
    message: "Permission denied: ACL bootstrap no longer allowed (reset index: {index})",
    status: 403,
  },
  dnsPortInUse: { message: "Port {port} of {host} is in use: set consul_api.dns.port" },
  dnsListenFailed: { message: "DNS cannot listen at {host}:{port}: {reason}" },
  noOtherServer: { message: "There is no other server with a vote that could lead", status: 400 },
  joinFailed: { message: "No server of {address} could be joined: {reason}", status: 500 },
  memberUnknown: { message: "No node is found with name {name}", status: 404 },
  memberAlive: { message: "{name} is alive: stop it, or send the leave request to that agent", status: 400 },
  unknownLogLevel: { message: "Unknown log level: {level}", status: 400 },
  unknownAgentToken: { message: "Token {type} is unknown", status: 404 },
  invalidRules: { message: "Failed to parse ACL rules: {reason}", status: 400 },
  invalidAcl: { message: "Invalid {kind}: {reason}", status: 400 },
  // Terraform's provider recognizes a deleted object by the words "ACL not found".
  aclMissing: { message: "Cannot find {kind} {name}: ACL not found", status: 404 },
  idMismatch: { message: "Bad request: {field} in URL and payload do not match", status: 400 },
  tenantUnsupported: {
    message: 'Bad request: cannot write to {kind} "{name}": this API has only the {kind} "default"',
    status: 400,
  },
  aclImmutable: { message: "Invalid {kind}: {name} is built in and cannot be changed", status: 400 },
});
