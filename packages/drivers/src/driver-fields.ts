import type { Fields } from "./config/fields.js";
import { DOCKER_PLUGIN_FIELDS } from "./docker/plugin-fields.js";
import { DOCKER_TASK_FIELDS } from "./docker/task-fields.js";
import { PODMAN_PLUGIN_FIELDS, PODMAN_TASK_FIELDS } from "./podman/podman-fields.js";
import * as processes from "./process/process-fields.js";
import { QEMU_PLUGIN_FIELDS, QEMU_TASK_FIELDS } from "./qemu/qemu-fields.js";

/** All fields of each driver: those of a task's `config` block, and those of the agent's `plugin` block. */
export const DRIVER_FIELDS = {
  docker: { task: DOCKER_TASK_FIELDS, plugin: DOCKER_PLUGIN_FIELDS },
  podman: { task: PODMAN_TASK_FIELDS, plugin: PODMAN_PLUGIN_FIELDS },
  exec: { task: processes.EXEC_TASK_FIELDS, plugin: processes.ISOLATED_PLUGIN_FIELDS },
  java: { task: processes.JAVA_TASK_FIELDS, plugin: processes.ISOLATED_PLUGIN_FIELDS },
  raw_exec: { task: processes.RAW_EXEC_TASK_FIELDS, plugin: processes.RAW_EXEC_PLUGIN_FIELDS },
  qemu: { task: QEMU_TASK_FIELDS, plugin: QEMU_PLUGIN_FIELDS },
  mock_driver: { task: processes.MOCK_TASK_FIELDS, plugin: processes.MOCK_PLUGIN_FIELDS },
} satisfies Readonly<Record<string, { task: Fields; plugin: Fields }>>;

export type DriverName = keyof typeof DRIVER_FIELDS;
