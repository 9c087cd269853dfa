import type { Logger } from "@steppe/shared";
import type { Allocation, Job, Task, TaskGroup } from "@steppe/structs";

import { quietLogger, random, removeTemporaryDirectories as removeDirectories } from "../../drivers/test/fixtures.js";
import { StateStore } from "../src/state/state-store.js";

export { quietLogger, random };
export { preparedTask, temporaryDirectory } from "../../drivers/test/fixtures.js";

/** A log that is kept: what it says, with the fields as JSON. */
export function recordingLogger(): { logger: Logger; lines: string[] } {
  const lines: string[] = [];
  const write = (level: string) => (message: string, fields?: object) =>
    lines.push(`${level} ${message} ${JSON.stringify(fields ?? {})}`);
  const logger = { error: write("error"), warn: write("warn"), info: write("info"), debug: write("debug") };
  return { logger: { ...logger, isLevelEnabled: () => true }, lines };
}

const stores: StateStore[] = [];

/** A node agent's journal, closed with the directories: Node takes a file that nobody closes for an error. */
export async function openStore(directory: string): Promise<StateStore> {
  const store = await StateStore.open(directory, quietLogger);
  stores.push(store);
  return store;
}

export async function removeTemporaryDirectories(): Promise<void> {
  for (const store of stores.splice(0)) await store.close();
  await removeDirectories();
}

/** A shell task under raw_exec. */
export function shellTask(script: string, overrides: Partial<Task> = {}): Task {
  return task({ Driver: "raw_exec", Config: { command: "/bin/sh", args: ["-c", script] }, ...overrides });
}

export function mockTask(config: Record<string, unknown>, overrides: Partial<Task> = {}): Task {
  return task({ Driver: "mock_driver", Config: config, ...overrides });
}

function task(overrides: Partial<Task>): Task {
  const base = {
    Name: "t",
    Driver: "mock_driver",
    User: "",
    Config: null,
    Env: null,
    RestartPolicy: { Attempts: 0, Interval: 60e9, Delay: 0, Mode: "fail", RenderTemplates: false },
    DispatchPayload: null,
    Lifecycle: null,
    Meta: null,
    KillTimeout: 5e9,
    LogConfig: { MaxFiles: 3, MaxFileSizeMB: 1, Disabled: false },
    Leader: false,
    ShutdownDelay: 0,
    KillSignal: "",
  };
  return { ...base, ...overrides } as Task;
}

let registrations = 0;

/** An allocation of one group; only the fields that a client reads. */
export function allocation(
  tasks: Task[],
  overrides: Partial<Allocation> & { type?: string; group?: Partial<TaskGroup>; job?: Partial<Job> } = {},
): Allocation {
  const { type = "batch", group, job, ...rest } = overrides;
  const strategy = { HealthCheck: "checks", MinHealthyTime: 20e6, HealthyDeadline: 30e9, MaxParallel: 1 };
  const taskGroup = {
    Name: "g",
    Count: 1,
    Tasks: tasks,
    Meta: null,
    ShutdownDelay: null,
    Update: strategy,
    Migrate: strategy,
    EphemeralDisk: { Sticky: false, SizeMB: 300, Migrate: false },
    ...group,
  };
  const id = rest.ID ?? random.uuid();
  const base = {
    ID: id,
    Namespace: "default",
    EvalID: "",
    Name: "web.g[2]",
    NodeID: "",
    NodeName: "n1",
    JobID: "web",
    Job: {
      ID: "web",
      Name: "web",
      Namespace: "default",
      Version: 0,
      JobModifyIndex: ++registrations,
      ParentID: "",
      Type: type,
      Meta: { owner: "me" },
      Payload: null,
      TaskGroups: [taskGroup],
      ...job,
    },
    TaskGroup: "g",
    AllocatedResources: {
      Tasks: Object.fromEntries(
        tasks.map(({ Name: name }) => [
          name,
          {
            Cpu: { CpuShares: 100, ReservedCores: null },
            Memory: { MemoryMB: 64, MemoryMaxMB: 0 },
            Networks: null,
            Devices: null,
          },
        ]),
      ),
      TaskLifecycles: null,
      Shared: { Networks: null, DiskMB: 300, Ports: [{ Label: "http", Value: 24980, HostIP: "127.0.0.1" }] },
    },
    DesiredStatus: "run",
    ClientStatus: "pending",
    CreateIndex: 10,
    ModifyIndex: 10,
    AllocModifyIndex: 10,
    CreateTime: 1,
    ModifyTime: 1,
    ...rest,
  };
  return base as unknown as Allocation;
}
