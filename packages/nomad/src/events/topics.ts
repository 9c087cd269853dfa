import {
  type Change,
  type CommandName,
  namespaceOfEngine,
  namespaceOfInstance,
  pluginIDsOf,
  pluginStateOn,
  type ReadView,
} from "@steppe/state";
import {
  type AclPolicy,
  type AclRole,
  type AclToken,
  AclTokenSchema,
  type Allocation,
  type AuthMethod,
  type BindingRule,
  type ControllerHost,
  ControllerHostSecrets,
  controllerPluginOf,
  type CSIInfo,
  type CSIVolume,
  type Deployment,
  type DynamicHostVolume,
  type EncryptedVariable,
  type Engine,
  type EngineInstance,
  EngineInstanceSecrets,
  type Evaluation,
  isNomadService,
  isUnreachableNode,
  type Job,
  type Namespace,
  type Node,
  nodePluginOf,
  type NodePool,
  NodeSchema,
  type QuotaSpec,
  redacted,
  redactedVolume,
  type ServiceRegistration,
  toDeploymentResponse,
  toNomadService,
  type WorkItem,
} from "@steppe/structs";

import { withoutSecrets } from "@steppe/access";

/** An event before serialization. `?topic=TOPIC:KEY` is matched against `key` and `filterKeys`. */
export interface EventDescriptor {
  /** Only streams without payloads get it. The web interface learns from it that a job's health may have changed. */
  readonly signalOnly: boolean;
  readonly topic: string;
  readonly type: string;
  readonly key: string;
  /** Empty where rows of the table belong to no namespace. */
  readonly namespace: string;
  readonly filterKeys: readonly string[] | null;
  readonly payload: () => unknown;
}

/** For looking up the namespace of a row that gets it from its parent object. */
type Rows = Pick<ReadView, "get">;

/** How the rows of one table become events. */
interface TopicSpec<Row> {
  readonly topic: string;
  readonly key: (row: Row) => string;
  /** Returns undefined if the row's parent has been deleted. There is then no event. */
  readonly namespace?: (row: Row, view: Rows) => string | undefined;
  readonly filterKeys?: (row: Row) => readonly string[];
  /** The payload that readers see. It must contain no secrets. */
  readonly payload: (row: Row, deleted: boolean) => unknown;
  /** Rows for which this is false have no events in Nomad. See `EventDescriptor.signalOnly`. */
  readonly inNomad?: (row: Row) => boolean;
  /** The event type for a write, unless `TYPES` has one for the command. */
  readonly written: string;
  /** The event type for a deletion. Without it, deletions have no event. */
  readonly deleted?: string;
  /**
   * Use `written` and `deleted` even if `TYPES` has a type for the command, as when stopping a job deletes services.
   */
  readonly ownType?: true;
}

const spec = <Row>(definition: TopicSpec<Row>): TopicSpec<never> => definition;

const named = (...keys: string[]): string[] => keys.filter((key) => key !== "");
const namespaceOf = (row: { Namespace: string }): string => row.Namespace;

/** The tables whose changes are events. */
const TOPICS: Readonly<Record<string, TopicSpec<never>>> = {
  jobs: spec<Job>({
    topic: "Job",
    key: (row) => row.ID,
    namespace: namespaceOf,
    payload: (row, deleted) => ({ Job: row, Deleted: deleted }),
    written: "JobRegistered",
    deleted: "JobDeregistered",
  }),
  allocations: spec<Allocation>({
    topic: "Allocation",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.JobID, row.DeploymentID ?? ""),
    // Omit the job, which would otherwise be sent once for each of its allocations.
    payload: (row) => ({ Allocation: { ...row, Job: null } }),
    written: "AllocationUpdated",
  }),
  evaluations: spec<Evaluation>({
    topic: "Evaluation",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.JobID, row.DeploymentID ?? ""),
    payload: (row) => ({ Evaluation: row }),
    written: "EvaluationUpdated",
  }),
  deployments: spec<Deployment>({
    topic: "Deployment",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.JobID),
    payload: (row) => ({ Deployment: toDeploymentResponse(row) }),
    written: "DeploymentStatusUpdate",
  }),
  nodes: spec<Node>({
    topic: "Node",
    key: (row) => row.ID,
    payload: (row) => ({ Node: redacted(NodeSchema, row) }),
    written: "NodeEvent",
    deleted: "NodeDeregistration",
  }),
  nodePools: spec<NodePool>({
    topic: "NodePool",
    key: (row) => row.Name,
    payload: (row) => ({ NodePool: row }),
    written: "NodePoolUpserted",
    deleted: "NodePoolDeleted",
  }),
  namespaces: spec<Namespace>({
    topic: "Namespace",
    key: (row) => row.Name,
    namespace: (row) => row.Name,
    payload: (row) => ({ Namespace: row }),
    written: "NamespaceUpserted",
    deleted: "NamespaceDeleted",
  }),
  quotas: spec<QuotaSpec>({
    topic: "Quota",
    key: (row) => row.Name,
    payload: (row) => ({ Quota: row }),
    written: "QuotaUpserted",
    deleted: "QuotaDeleted",
  }),
  variables: spec<EncryptedVariable>({
    topic: "Variable",
    key: (row) => row.Path,
    namespace: namespaceOf,
    // Only the metadata, never the variable's items.
    payload: ({ Namespace, Path, ModifyIndex }) => ({ Variable: { Namespace, Path, ModifyIndex } }),
    written: "VariableUpserted",
    deleted: "VariableDeleted",
  }),
  aclTokens: spec<AclToken>({
    topic: "ACLToken",
    key: (row) => row.AccessorID,
    payload: (row) => ({ ACLToken: redacted(AclTokenSchema, row) }),
    written: "ACLTokenUpserted",
    deleted: "ACLTokenDeleted",
  }),
  aclPolicies: spec<AclPolicy>({
    topic: "ACLPolicy",
    key: (row) => row.Name,
    payload: (row) => ({ ACLPolicy: row }),
    written: "ACLPolicyUpserted",
    deleted: "ACLPolicyDeleted",
  }),
  aclRoles: spec<AclRole>({
    topic: "ACLRole",
    key: (row) => row.ID,
    payload: (row) => ({ ACLRole: row }),
    written: "ACLRoleUpserted",
    deleted: "ACLRoleDeleted",
  }),
  authMethods: spec<AuthMethod>({
    topic: "ACLAuthMethod",
    key: (row) => row.Name,
    payload: (row) => ({ AuthMethod: withoutSecrets(row) }),
    written: "ACLAuthMethodUpserted",
    deleted: "ACLAuthMethodDeleted",
  }),
  bindingRules: spec<BindingRule>({
    topic: "ACLBindingRule",
    key: (row) => row.ID,
    filterKeys: (row) => named(row.AuthMethod),
    payload: (row) => ({ ACLBindingRule: row }),
    written: "ACLBindingRuleUpserted",
    deleted: "ACLBindingRuleDeleted",
  }),
  serviceRegistrations: spec<ServiceRegistration>({
    topic: "Service",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.JobID, row.ServiceName),
    payload: (row) => ({ Service: toNomadService(row) }),
    inNomad: isNomadService,
    ownType: true,
    written: "ServiceRegistration",
    deleted: "ServiceDeregistration",
  }),
  hostVolumes: spec<DynamicHostVolume>({
    topic: "HostVolume",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.Name, row.PluginID),
    payload: (row) => ({ Volume: row }),
    ownType: true,
    written: "HostVolumeRegistered",
    deleted: "HostVolumeDeleted",
  }),
  csiVolumes: spec<CSIVolume>({
    topic: "CSIVolume",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.Name, row.PluginID),
    payload: (row) => ({ Volume: redactedVolume(row) }),
    written: "CSIVolumeRegistered",
    deleted: "CSIVolumeDeregistered",
  }),
  controllerHosts: spec<ControllerHost>({
    topic: "Host",
    key: (row) => row.ID,
    payload: (row) => ({ Host: redacted(ControllerHostSecrets, row) }),
    ownType: true,
    written: "HostUpdated",
    deleted: "HostDeleted",
  }),
  engines: spec<Engine>({
    topic: "Engine",
    key: (row) => row.ID,
    namespace: namespaceOf,
    filterKeys: (row) => named(row.Name),
    payload: (row) => ({ Engine: row }),
    ownType: true,
    written: "EngineUpdated",
    deleted: "EngineDeleted",
  }),
  engineInstances: spec<EngineInstance>({
    topic: "EngineInstance",
    key: (row) => row.ID,
    namespace: (row, view) => namespaceOfInstance(view, row),
    filterKeys: (row) => named(row.EngineID, row.HostID, row.LaunchID),
    payload: (row) => ({ EngineInstance: redacted(EngineInstanceSecrets, row) }),
    ownType: true,
    written: "EngineInstanceUpdated",
  }),
  workItems: spec<WorkItem>({
    topic: "Work",
    key: (row) => row.ID,
    namespace: (row, view) => namespaceOfEngine(view, row.EngineID),
    // With the status as a filter key, `Work:failed` selects the failures of all engines.
    filterKeys: (row) => named(row.EngineID, row.Status),
    // Omit the input and output, which can be large. `/work/ID` has both.
    payload: ({ Item: _item, Output: _output, ...row }) => ({ Work: row }),
    ownType: true,
    written: "WorkUpdated",
  }),
};

/** The event type by the entry's command. For other commands, the table's spec decides. */
const TYPES: Readonly<Partial<Record<CommandName, string>>> = {
  jobRegister: "JobRegistered",
  multiregionFinish: "JobRegistered",
  jobDeregister: "JobDeregistered",
  jobsGarbageCollect: "JobBatchDeregistered",
  nodeRegister: "NodeRegistration",
  nodeStatusUpdate: "NodeEvent",
  nodeEligibility: "NodeEligibility",
  nodeDrain: "NodeDrain",
  nodeDelete: "NodeDeregistration",
  allocClientUpdate: "AllocationUpdated",
  evalUpsert: "EvaluationUpdated",
  planApply: "PlanResult",
  deploymentStatusUpdate: "DeploymentStatusUpdate",
  deploymentPromote: "DeploymentPromotion",
  deploymentAllocHealth: "DeploymentAllocHealth",
  allocDesiredTransition: "AllocationUpdateDesiredStatus",
  csiClaimAttach: "CSIVolumeClaim",
  csiClaimUpdate: "CSIVolumeClaim",
};

export function eventsOf(change: Change, command: CommandName, view: Rows): EventDescriptor[] {
  const event = eventOf(change, command, view);
  return [...(event ? [event] : []), ...(change.table === "nodes" ? pluginEvents(change) : [])];
}

/** CSI plugins have no rows. An event tells how a plugin has changed on one node. */
function pluginEvents({ key: NodeID, before, after }: Change<"nodes">): EventDescriptor[] {
  const ids = new Set([before, after].flatMap((node) => (node ? pluginIDsOf(node) : [])));
  return [...ids]
    .filter((ID) => pluginStateOn(before, ID) !== pluginStateOn(after, ID))
    .map((ID) => {
      const onNode = (info: CSIInfo | undefined) =>
        info && after && !isUnreachableNode(after) ? { [NodeID]: info } : {};
      const Controllers = onNode(after && controllerPluginOf(after, ID));
      const payload = () => ({ Plugin: { ID, NodeID, Controllers, Nodes: onNode(after && nodePluginOf(after, ID)) } });
      const type = "CSIPluginUpdated";
      return { signalOnly: false, topic: "CSIPlugin", type, key: ID, namespace: "", filterKeys: null, payload };
    });
}

/** The event for a change of a row, or undefined if it has none. */
function eventOf(change: Change, command: CommandName, view: Rows): EventDescriptor | undefined {
  const definition = TOPICS[change.table] as TopicSpec<unknown> | undefined;
  const row: unknown = change.after ?? change.before;
  if (definition === undefined || row === undefined) return undefined;
  const deleted = change.after === undefined;
  if (deleted && definition.deleted === undefined) return undefined;
  const namespace = definition.namespace === undefined ? "" : definition.namespace(row, view);
  if (namespace === undefined) return undefined;
  const own = deleted ? (definition.deleted ?? "") : definition.written;
  return {
    signalOnly: definition.inNomad?.(row) === false,
    topic: definition.topic,
    type: definition.ownType ? own : (TYPES[command] ?? own),
    key: definition.key(row),
    namespace,
    filterKeys: definition.filterKeys?.(row) ?? null,
    payload: () => definition.payload(row, deleted),
  };
}

/** The capability that each topic needs. All other topics need a management token. */
const TOPIC_CAPABILITIES: Readonly<Record<string, string>> = {
  Job: "read-job",
  Allocation: "read-job",
  Evaluation: "read-job",
  Deployment: "read-job",
  Service: "read-job",
  Namespace: "read-job",
  Engine: "read-job",
  EngineInstance: "read-job",
  Work: "read-job",
  HostVolume: "host-volume-read",
  CSIVolume: "csi-read-volume",
  CSIPlugin: "plugin:read",
  Node: "node:read",
  Host: "node:read",
};

/** The capability that a subscription to a topic needs. */
export function topicCapability(topic: string): string {
  return TOPIC_CAPABILITIES[topic] ?? "management";
}
