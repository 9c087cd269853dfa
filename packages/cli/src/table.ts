import type { Command } from "./command.js";
import { aclCommands } from "./commands/access/acl.js";
import { securityCommands } from "./commands/access/security.js";
import { allocationCommands } from "./commands/allocations.js";
import { backupCommands } from "./commands/backup.js";
import { clusterCommands } from "./commands/cluster.js";
import { composeCommands } from "./commands/compose.js";
import { contextCommands } from "./commands/contexts.js";
import { hostAgentCommands } from "./commands/controller.js";
import { deploymentCommands } from "./commands/deployments.js";
import { evaluationCommands } from "./commands/evaluations.js";
import { jobHistoryCommands } from "./commands/jobs/job-history.js";
import { jobCommands } from "./commands/jobs/jobs.js";
import { registryCommands } from "./commands/jobs/registries.js";
import { scalingCommands } from "./commands/jobs/scaling.js";
import { keyringCommands } from "./commands/keyring.js";
import { machineCommands } from "./commands/machines.js";
import { regionCommands } from "./commands/regions.js";
import { httpsCommands } from "./commands/https.js";
import { imageCommands } from "./commands/images.js";
import { problemCommands } from "./commands/problems.js";
import { meshCommands } from "./commands/mesh.js";
import { migrateCommands } from "./commands/migration.js";
import { namespaceCommands } from "./commands/namespaces.js";
import { nodeCommands } from "./commands/nodes/nodes.js";
import { poolCommands } from "./commands/nodes/pools.js";
import { serviceCommands } from "./commands/services.js";
import { variableCommands } from "./commands/variables.js";
import { volumeCommands } from "./commands/volumes.js";

/** All commands. Dispatch, help, suggestions and completion loop over this table. */
export const commands: readonly Command[] = [
  ...jobCommands,
  ...jobHistoryCommands,
  ...composeCommands,
  ...registryCommands,
  ...nodeCommands,
  ...allocationCommands,
  ...deploymentCommands,
  ...evaluationCommands,
  ...aclCommands,
  ...namespaceCommands,
  ...poolCommands,
  ...variableCommands,
  ...volumeCommands,
  ...httpsCommands,
  ...imageCommands,
  ...problemCommands,
  ...meshCommands,
  ...clusterCommands,
  ...machineCommands,
  ...regionCommands,
  ...contextCommands,
  ...backupCommands,
  ...keyringCommands,
  ...scalingCommands,
  ...serviceCommands,
  ...securityCommands,
  ...hostAgentCommands,
  ...migrateCommands,
];

/** Commands by each of their names. */
export const byName: ReadonlyMap<string, Command> = new Map(
  commands.flatMap((command) => [command.name, ...(command.aliases ?? [])].map((name) => [name, command])),
);
