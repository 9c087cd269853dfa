import { defineErrors } from "@steppe/shared";

/** Why a command was rejected. The error is thrown to the proposer, and nothing was written. */
export const errors = defineErrors({
  importInUse: { message: "it was deleted there, but {user} here still uses it", status: 409 },
  enforceIndexConflict: {
    message: "Enforcing job modify index {index}: job exists with conflicting job modify index: {actual}",
    status: 409,
  },
  enforceIndexExists: { message: "Enforcing job modify index 0: job already exists", status: 409 },
  enforceIndexMissing: { message: "Enforcing job modify index {index}: job does not exist", status: 409 },
  imageReference: {
    message: 'the image "{image}" is not a reference that `steppe image push` has printed',
    status: 400,
  },
  imageNotStored: {
    message:
      'namespace "{namespace}" of region {region} does not have the image {image}: run `steppe image push` there',
    status: 400,
  },
  imagesTooLarge: {
    message:
      'the images of namespace "{namespace}" that jobs name or that were pushed in the last hour would take ' +
      "{neededMB} MB, and the limit is {limitMB} MB: purge old jobs, or raise server.images.namespace_max_mb",
    status: 413,
  },
  tooManyImages: {
    message:
      'namespace "{namespace}" has {max} images that jobs name or that were pushed in the last hour: purge old jobs',
    status: 413,
  },
  jobNotFound: { message: "job not found", status: 404 },
  jobChanged: { message: 'job "{jobID}" was changed meanwhile, and is not rolled back: try again', status: 409 },
  parentStopped: { message: 'job "{jobID}" is stopped: register it again before it is launched', status: 400 },
  changeUnderWay: {
    message: 'another change of job "{jobID}" waits for the decision of region {region}: try again',
    status: 409,
  },
  scalingBlocked: { message: "job scaling blocked due to active deployment", status: 400 },
  earlierScalingLimits: {
    message:
      "the current version has not passed its deployment, so version {version} is scaled, which allows a count from {min} to {max}: choose such a count, or run a job file",
    status: 400,
  },
  rejectedGroup: {
    message:
      'the group "{group}" exists only in a version that has not passed its deployment: revert the job, or run a job file',
    status: 400,
  },
  jobStopped: { message: 'Enforcing no stop after index {index}: job "{jobID}" was stopped since', status: 409 },
  jobVersionNotFound: {
    message: 'job "{jobID}" in namespace "{namespace}" at version {version} not found',
    status: 404,
  },
  namespaceMissing: { message: 'job "{jobID}" is in nonexistent namespace "{namespace}"', status: 400 },
  dependencyCycle: {
    message: 'the dependencies of job "{jobID}" form a cycle, so nothing would ever start: {cycle}',
    status: 400,
  },
  domainTaken: {
    message:
      '{domain} belongs to the job "{jobID}" in the namespace "{namespace}", until that job drops it or is purged',
    status: 400,
  },
  backupsChanged: { message: "the backups or their volumes have changed meanwhile: try again", status: 409 },
  backupRunning: { message: "a {kind} of {name} is running: wait for it, or use `steppe backup cancel`", status: 409 },
  alertsChanged: { message: "the settings of alerts have changed meanwhile: try again", status: 409 },
  ingressChanged: { message: "the ingress or its certificates were changed meanwhile: try again", status: 409 },
  joinTokenRefused: { message: "the join token {reason}: `steppe cluster token create` makes a new one", status: 403 },
  regionsChanged: { message: "the regions have changed meanwhile: repeat the request", status: 409 },
  joinTokenRole: {
    message: "the join token is for a {allowed}, not for a {role}: use one from `steppe cluster token create {role}`",
    status: 403,
  },
  machineExists: {
    message: "another machine has joined with the ID {id}: empty this one's data directory",
    status: 409,
  },
  nodeNotFound: { message: "node not found", status: 404 },
  nodeSecretMismatch: { message: "node secret ID does not match. Not registering node.", status: 403 },
  deploymentNotFound: { message: "deployment not found", status: 404 },
  deploymentTerminal: { message: 'deployment "{id}" has terminal status "{status}"', status: 400 },
  restoreIncomplete: {
    message: "The snapshot was not restored: not all of its parts are there, since another restore has begun",
    status: 409,
  },
  snapshotInvalid: { message: "not a snapshot of a server's state: {reason}", status: 400 },
  invalidSession: { message: 'invalid session "{session}"', status: 500 },
  sessionNodeMissing: { message: "Missing node registration", status: 500 },
  sessionCheckMissing: { message: "Missing check '{id}' registration", status: 500 },
  sessionCheckCritical: { message: "Check '{id}' is in critical state", status: 500 },
  catalogNodeMissing: { message: "Missing node registration: no node {node} in the catalog", status: 500 },
  catalogServiceMissing: { message: "Missing service registration: no service {id} on node {node}", status: 500 },
  transactionRolledBack: { message: "The transaction was rolled back", status: 409 },
  preparedQueryNotFound: { message: "Query not found", status: 404 },
  preparedQueryNameTaken: { message: "Invalid query name: {name} is the name of another query", status: 500 },
  quotaNotFound: { message: 'quota "{name}" not found', status: 404 },
  quotaInUse: { message: 'quota "{name}" is attached to namespaces: {namespaces}', status: 409 },
  quotaMissing: { message: 'namespace "{name}" refers to quota "{quota}", which does not exist', status: 400 },
  quotaVariables: { message: 'quota "{quota}" has no room for the variable: {reason}', status: 403 },
  namespaceNotFound: { message: "namespace not found", status: 404 },
  namespaceInUse: { message: 'namespace "{name}" has non-terminal jobs in regions: [{region}]', status: 409 },
  namespaceNotEmpty: { message: 'namespace "{name}" still has {reason}', status: 409 },
  nodePoolInUse: { message: 'node pool "{name}" has nodes or non-terminal jobs', status: 409 },
  aclBootstrapped: { message: "ACL bootstrap already done (reset index: {index})", status: 400 },
  aclSecretTaken: { message: "ACL token secret ID is in use already: choose another one", status: 400 },
  aclChanged: { message: "the ACL token was changed by somebody else meanwhile", status: 409 },
  aclPolicyMissing: { message: "cannot find policy {name}", status: 400 },
  aclRoleNameTaken: { message: "role with name {name} already exists", status: 400 },
  aclNameTaken: { message: 'Invalid {kind}: A {kind} with Name "{name}" already exists', status: 500 },
  aclDenied: { message: "Permission denied", status: 403 },
  rootKeyActive: { message: "active root key cannot be deleted - call rotate first", status: 400 },
  rootKeyInUse: { message: "root key in use, cannot delete", status: 400 },
  variableNamespace: { message: 'nonexistent namespace "{name}"', status: 400 },
  namespaceHasVariables: {
    message: 'namespace "{name}" has non-deleted variables in regions: [{region}]',
    status: 409,
  },
  csiVolumeNotFound: { message: "volume not found: {id}", status: 404 },
  csiVolumeInUse: { message: "volume in use: {id}, {reason}", status: 409 },
  csiVolumeDeleting: { message: "volume {id} is being deleted: finish that with volume delete", status: 409 },
  csiVolumeReplaced: { message: "volume {id} is registered with another plugin or external ID", status: 409 },
  csiVolumeRegisteredTwice: {
    message: "the data of volume {id} is registered under another name too: deregister it instead",
    status: 409,
  },
  hostVolumeChanged: { message: "another request changed or deleted volume {id}: read it and try again", status: 409 },
  hostVolumeNameTaken: { message: 'the node has a volume with the name "{name}" already: {id}', status: 409 },
  authMethodMissing: { message: "ACL auth method {name} not found", status: 400 },
  authMethodDefaultTaken: { message: "default ACL auth method for type {type} already exists: {name}", status: 400 },
  versionTagTaken: { message: 'tag "{name}" already exists on a different version of job "{jobID}"', status: 400 },
  versionTagNotFound: { message: 'tag "{name}" not found on job "{jobID}"', status: 404 },
  hostNotFound: { message: "There is no host {id}: it was removed, or never registered", status: 404 },
  engineNotFound: { message: "There is no engine {id}", status: 404 },
  buildNotFound: { message: "There is no build {id}", status: 404 },
  engineExists: { message: "Engine {id} is there already: update it instead", status: 409 },
  engineChanged: { message: "Engine {id} was changed by somebody else meanwhile: read it and try again", status: 409 },
  workItemExists: {
    message: "Another work item has the internalTaskID {id}: choose a new one. None of the submitted items was queued",
    status: 409,
  },
  instanceNotFound: { message: "There is no engine instance {id}: it was removed, or never registered", status: 404 },
  instanceRegistered: { message: "Engine instance {id} is already registered for this launch", status: 409 },
});
