import { artifactsHook } from "./hooks/artifacts/hook.js";
import { csiHooks, csiVolumeHook } from "./hooks/csi/hook.js";
import { CSI_ENDPOINTS } from "./hooks/csi/server-calls.js";
import { databasesHook } from "./hooks/databases/hook.js";
import { dependenciesHook } from "./hooks/dependencies/hook.js";
import { directoryHook } from "./hooks/directory/hook.js";
import { gpusHook } from "./hooks/gpus/hook.js";
import { httpsHook } from "./hooks/https/hook.js";
import { identityHook } from "./hooks/identity/hook.js";
import { meshHook } from "./hooks/mesh/hook.js";
import { networkHook } from "./hooks/network/hook.js";
import type { HookFactory } from "./hooks/node-context.js";
import { previousAllocationHook } from "./hooks/previous-allocation/hook.js";
import { registryLoginHook } from "./hooks/registry-login/hook.js";
import { secretsHook } from "./hooks/secrets/hook.js";
import { servicesHook } from "./hooks/services/hook.js";
import { taskApiHook } from "./hooks/task-api/hook.js";
import { templatesHook } from "./hooks/templates/hook.js";
import { vaultHook } from "./hooks/vault/hook.js";
import { volumesHook } from "./hooks/volumes/hook.js";

/**
 * The hooks in the order in which they are ensured before a start. They are stopped in reverse. A hook can use what
 * earlier hooks add to the task: `secrets` needs the identity's token, an artifact's source may contain a secret, and a
 * template's source may come from an artifact.
 */
export const HOOKS: readonly HookFactory[] = [
  previousAllocationHook,
  dependenciesHook,
  networkHook,
  volumesHook,
  csiHooks,
  gpusHook,
  directoryHook,
  taskApiHook,
  identityHook,
  meshHook,
  httpsHook,
  vaultHook,
  secretsHook,
  registryLoginHook,
  artifactsHook,
  templatesHook,
  databasesHook,
  servicesHook,
];

/** The routes on which servers call hooks. Each has a handler in the `calls` of a provider. */
export const HOOK_ENDPOINTS = { ...CSI_ENDPOINTS };

/** The subdirectories of the client's directory in which hooks keep state files. */
export const HOOK_STATE_DIRECTORIES: readonly string[] = ["csi", "host-names"];

// These need no operating system, so the simulator's node agents run them too.
export { csiVolumeHook, dependenciesHook, previousAllocationHook, servicesHook, templatesHook, volumesHook };
export { ClusterMembership } from "./hooks/network/cluster-membership.js";
export type { TemplateStorage } from "./hooks/templates/template-files.js";
export type { VolumeContext } from "./hooks/csi/context.js";
