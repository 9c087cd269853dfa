import { assert, must } from "@steppe/shared";
import { CONSUL_RULES_LOG_VERSION } from "@steppe/structs";
import { type Correction, CORRECTION_VERSIONS, correctionsOf } from "../corrections.js";
import {
  aclBootstrap,
  aclExpire,
  aclPolicyDelete,
  aclPolicyUpsert,
  aclRoleDelete,
  aclRoleUpsert,
  aclTokenDelete,
  aclTokenUpsert,
  authMethodDelete,
  authMethodUpsert,
  bindingRuleDelete,
  bindingRuleUpsert,
  oneTimeTokenExchange,
  oneTimeTokenUpsert,
} from "./access/acl.js";
import {
  consulAclCopy,
  consulAuthMethodDelete,
  consulBindingRuleDelete,
  consulBindingRuleSet,
  consulPolicyDelete,
  consulPolicySet,
  consulRoleDelete,
  consulRoleSet,
  consulTokenSet,
} from "./access/consul-acl.js";
import { allocClientUpdate, allocDesiredTransition } from "./allocations/allocations.js";
import { planApply } from "./allocations/plans.js";
import { restoreAbandon, restoreCommit, restoreSnapshot, restoreStage, restoreStageRows } from "./backup.js";
import { metaSet, noop, reconcileSummaries, schedulerConfigSet } from "./cluster.js";
import type { Command } from "./command.js";
import { transaction } from "./consul-transaction.js";
import { hostMode, hostRegister, hostReinstate, hostRemove } from "./controller/controller-hosts.js";
import { controllerCollect, instanceRegister, instancesEnd } from "./controller/engine-instances.js";
import { engineDelete, engineWrite } from "./controller/engines.js";
import { workAbort, workAccept, workChange, workRelease, workSubmit, workTurn } from "./controller/work-items.js";
import {
  csiClaimAttach,
  csiClaimRelease,
  csiClaimUpdate,
  csiSnapshotForget,
  csiSnapshotsRecord,
  csiVolumeDeregister,
  csiVolumeRetire,
  csiVolumesEncrypt,
  csiVolumeUpsert,
} from "./csi.js";
import { deploymentAllocHealth, deploymentDelete, deploymentPromote, deploymentStatusUpdate } from "./deployments.js";
import { evalDelete, evalUpsert } from "./evaluations.js";
import { httpsWrite } from "./https.js";
import { backupSettingsSet, backupUpdate } from "./backup-sets.js";
import { imageBegin, imageComplete, imagesCollect } from "./images.js";
import { alertsSet, problemsUpdate } from "./problems.js";
import { COMMAND_IDS } from "./ids.js";
import { jobEventsKeep, jobRunOutputsSet, jobRunsRecord } from "./jobs/job-history.js";
import { jobLaunch, periodicSkip } from "./jobs/job-launches.js";
import { jobStability, jobVersionTag } from "./jobs/job-versions.js";
import { jobDeregister, jobRegister, jobsGarbageCollect } from "./jobs/jobs.js";
import { multiregionBegin, multiregionFinish, multiregionPrepare, multiregionUpdate } from "./jobs/multiregion.js";
import { jobScale } from "./jobs/scaling.js";
import { rootKeyDelete, rootKeyUpsert, rootKeyWrap } from "./keyring.js";
import { keyValueCollect, keyValueDelete, keyValueSet } from "./keys/key-values.js";
import { sessionCreate, sessionDestroy } from "./keys/sessions.js";
import {
  joinTokenSet,
  machineAuthoritySet,
  machineJoin,
  machineReplace,
  machinesCollect,
  machineSet,
} from "./machines.js";
import { regionsSet } from "./regions.js";
import { clusterNetworkUpdate } from "./cluster-network.js";
import { meshAuthoritySet, virtualAddressesAssign } from "./mesh/authority.js";
import { configEntryDelete, configEntrySet } from "./mesh/config-entries.js";
import { importsForget, objectsImport } from "./migration.js";
import { namespaceDelete, namespaceUpsert } from "./namespaces/namespaces.js";
import { quotaDelete, quotaUpsert } from "./namespaces/quotas.js";
import { nodeDelete, nodeDrain, nodeEligibility, nodeRegister, nodeSilence, nodeStatusUpdate } from "./nodes/nodes.js";
import { nodePoolDelete, nodePoolUpsert } from "./nodes/pools.js";
import {
  nodeCoordinatesSet,
  preparedQueryDelete,
  preparedQuerySet,
  userEventFire,
} from "./services/catalog-queries.js";
import { catalogDeregister, catalogIndexCollect, catalogRegister } from "./services/catalog.js";
import { serviceDelete, servicesUpdate } from "./services/services.js";
import { variableDelete, variableLockAcquire, variableLockRelease, variableRekey, variableSet } from "./variables.js";
import { hostVolumeDelete, hostVolumeUpsert, volumeClaimDelete } from "./volumes.js";

/** Every command by name. `ids.ts` has their numbers in the log. */
export const commands = {
  jobRegister,
  jobDeregister,
  nodeRegister,
  nodeStatusUpdate,
  nodeSilence,
  nodeEligibility,
  nodeDrain,
  nodeDelete,
  allocClientUpdate,
  evalUpsert,
  evalDelete,
  planApply,
  deploymentStatusUpdate,
  deploymentAllocHealth,
  jobStability,
  allocDesiredTransition,
  reconcileSummaries,
  jobsGarbageCollect,
  deploymentDelete,
  schedulerConfigSet,
  noop,
  deploymentPromote,
  namespaceUpsert,
  namespaceDelete,
  nodePoolUpsert,
  nodePoolDelete,
  jobVersionTag,
  metaSet,
  restoreStage,
  restoreSnapshot,
  restoreAbandon,
  restoreStageRows,
  restoreCommit,
  objectsImport,
  importsForget,
  keyValueSet,
  keyValueDelete,
  transaction,
  catalogRegister,
  catalogDeregister,
  catalogIndexCollect,
  sessionCreate,
  sessionDestroy,
  keyValueCollect,
  preparedQuerySet,
  preparedQueryDelete,
  configEntrySet,
  configEntryDelete,
  machineAuthoritySet,
  regionsSet,
  joinTokenSet,
  machineJoin,
  machineReplace,
  machineSet,
  machinesCollect,
  httpsWrite,
  imageBegin,
  imageComplete,
  imagesCollect,
  problemsUpdate,
  alertsSet,
  backupSettingsSet,
  backupUpdate,
  meshAuthoritySet,
  virtualAddressesAssign,
  clusterNetworkUpdate,
  nodeCoordinatesSet,
  jobLaunch,
  periodicSkip,
  jobScale,
  multiregionBegin,
  multiregionPrepare,
  multiregionUpdate,
  multiregionFinish,
  jobRunsRecord,
  jobRunOutputsSet,
  jobEventsKeep,
  aclBootstrap,
  aclTokenUpsert,
  aclTokenDelete,
  aclPolicyUpsert,
  aclPolicyDelete,
  aclRoleUpsert,
  aclRoleDelete,
  authMethodUpsert,
  authMethodDelete,
  bindingRuleUpsert,
  bindingRuleDelete,
  hostVolumeUpsert,
  hostVolumeDelete,
  volumeClaimDelete,
  csiVolumeUpsert,
  csiVolumeRetire,
  csiVolumeDeregister,
  csiVolumesEncrypt,
  csiClaimAttach,
  csiClaimUpdate,
  csiClaimRelease,
  csiSnapshotsRecord,
  csiSnapshotForget,
  oneTimeTokenUpsert,
  oneTimeTokenExchange,
  aclExpire,
  userEventFire,
  rootKeyUpsert,
  rootKeyWrap,
  rootKeyDelete,
  variableSet,
  variableDelete,
  variableRekey,
  variableLockAcquire,
  variableLockRelease,
  servicesUpdate,
  serviceDelete,
  consulPolicySet,
  consulPolicyDelete,
  consulRoleSet,
  consulRoleDelete,
  consulTokenSet,
  consulBindingRuleSet,
  consulBindingRuleDelete,
  consulAuthMethodDelete,
  consulAclCopy,
  quotaUpsert,
  quotaDelete,
  hostRegister,
  hostMode,
  hostRemove,
  hostReinstate,
  instanceRegister,
  instancesEnd,
  controllerCollect,
  engineWrite,
  engineDelete,
  workSubmit,
  workTurn,
  workRelease,
  workAbort,
  workAccept,
  workChange,
} as const;

export type CommandName = keyof typeof commands;
export type PayloadOf<N extends CommandName> =
  (typeof commands)[N] extends Command<infer Payload, infer _> ? Payload : never;
export type ResultOf<N extends CommandName> =
  (typeof commands)[N] extends Command<infer _, infer Result> ? Result : never;

type AnyCommand = Command<unknown, unknown> & {
  readonly id: number;
  readonly name: CommandName;
  readonly corrections: readonly (readonly [name: Correction, since: number])[];
};

const byId = new Map<number, AnyCommand>();
const byName = new Map<string, AnyCommand>();
const names: Readonly<Record<string, CommandName | "retired">> = COMMAND_IDS;
for (const [id, name] of Object.entries(names)) {
  if (name === "retired") continue;
  assert(!byName.has(name), `Command ${name} has two ids in commands/ids.ts: remove the later one.`);
  const known = {
    ...(commands[name] as Command<unknown, unknown>),
    id: Number(id),
    name,
    corrections: correctionsOf(name),
  };
  byId.set(known.id, known);
  byName.set(name, known);
}

/** The version of the log from which servers can apply a command. */
export const commandVersion = (name: CommandName): number => (commands[name] as Command<unknown, unknown>).since ?? 1;

/** Whether a command replaces the whole state. */
export const commandReplacesState = (name: CommandName): boolean => "replacement" in commands[name];

/** The part of a payload that not all log versions know, if there is one. */
export const payloadNeeds = (name: CommandName, payload: unknown): { name: string; since: number } | undefined =>
  (commands[name] as Command<unknown, unknown>).needs?.(payload);

/** The payload fields that were added after the command itself, each with its log version. */
const laterFields = (name: CommandName): [field: string, version: number][] =>
  Object.entries((commands[name] as Command<unknown, unknown>).fieldsSince ?? {});

/** The highest log version that this server can apply, which it advertises to the other servers. */
export const LOG_VERSION = (Object.keys(commands) as CommandName[])
  .flatMap((name) => [commandVersion(name), ...laterFields(name).map(([, version]) => version)])
  .concat(CORRECTION_VERSIONS, CONSUL_RULES_LOG_VERSION)
  .reduce((newest, version) => Math.max(newest, version));

/** Throws `InvariantError` for an unknown id: this server is older than the leader that wrote the entry. */
export const commandById = (id: number): AnyCommand =>
  must(byId.get(id), `Command ${id} is unknown: this server is older than its leader.`);

export const commandByName = (name: CommandName): AnyCommand =>
  must(byName.get(name), `Command ${name} has no id: give it the next one in commands/ids.ts.`);

for (const name of Object.keys(commands)) commandByName(name as CommandName);
