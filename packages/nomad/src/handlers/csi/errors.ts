import { defineErrors } from "@steppe/shared";

export const csiErrors = defineErrors({
  noVolumes: { message: "missing volume definition", status: 400 },
  tooMany: { message: "one request can have at most {max} volumes or snapshots", status: 400 },
  invalid: { message: "validation: {reason}", status: 400 },
  update: { message: "unable to update volume {id}: {reason}", status: 409 },
  busy: { message: "another request is changing volume {id}: try again when it has finished", status: 409 },
  nameTaken: {
    message:
      'another namespace has the volume named "{name}" of CSI plugin "{plugin}": keep the ID, and set another name, such as "{suggestion}"',
    status: 409,
  },
  foreignStorage: {
    message:
      'Permission denied: the external ID "{externalID}" belongs to another namespace. To share or clone it, use a token with csi-write-volume in both',
    status: 403,
  },
  foreignPlugin: {
    message:
      'Permission denied: the CSI plugin "{plugin}" belongs to another namespace. Choose another id, or use a token with csi-register-plugin in both',
    status: 403,
  },
  foreignSnapshot: {
    message:
      'Permission denied: the snapshot "{id}" belongs to another namespace. Use a token with csi-write-volume there',
    status: 403,
  },
  unownedSnapshot: {
    message:
      'Permission denied: no namespace is known to own a snapshot "{id}". Check the ID, or use a management token',
    status: 403,
  },
  snapshotNameTaken: {
    message: 'another namespace has the snapshot named "{name}" of CSI plugin "{plugin}": choose another name',
    status: 409,
  },
  noPlugin: { message: "no CSI plugin named: {plugin} could be found", status: 400 },
  pluginNotReady: { message: 'CSI plugin "{plugin}" runs on no node yet: see plugin status', status: 503 },
  noController: { message: 'CSI plugin "{plugin}" has no controller, so it cannot {action}', status: 400 },
  unable: { message: 'CSI plugin "{plugin}" cannot {action}', status: 400 },
  emptyResponse: { message: 'CSI plugin "{plugin}" has responded to {call} without an ID', status: 502 },
  notConfirmed: { message: "the plugin does not confirm the capabilities of volume {id}: {reason}", status: 400 },
  outsideTopology: {
    message:
      'volume {id} is required in {required}, but the plugin has its disk "{externalID}" in {actual}. Run the plugin in the required topology, or correct topology_request. The disk is kept: to use or delete it, register it with that external_id',
    status: 409,
  },
  deletionUnknown: {
    message: "{reason}. Volume {id} may be gone, and takes no allocations: delete it again, or register it to keep it",
    status: 502,
  },
  nodeExpansion: {
    message: "volume {id} was expanded, but not on every node: {reason}. Send the same request again",
    status: 502,
  },
  parameter: { message: "missing {name}", status: 400 },
  secretsHeader: { message: "X-Nomad-CSI-Secrets must be key=value pairs, separated by commas", status: 400 },
  detachRunning: {
    message: "allocation {alloc} still uses volume {id} on node {node}: stop it first, which also detaches the volume",
    status: 409,
  },
  detachUnmount: { message: "{reason}. To detach the volume although it may be mounted, use -force", status: 409 },
  detachPending: {
    message: "volume {id} is not detached from node {node} yet, and the leader keeps trying: {reason}",
    status: 504,
  },
  unknownNode: { message: 'there is no node "{node}", and volume {id} has no claim of one', status: 404 },
  denied: { message: "Permission denied: {subject} takes {needed}", status: 403 },
});
