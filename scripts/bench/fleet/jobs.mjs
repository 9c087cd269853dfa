// The jobs of a simulated fleet.

/** What a task of a service job reserves. A task of a system job reserves 1 MHz. */
export const TASK_MHZ = 100;

/** Without a deployment, so that an allocation is reported once. */
export const serviceJob = (ID, Count) => job(ID, "service", { Count, Update: { MaxParallel: 0 } });

export const systemJob = (ID) => job(ID, "system", { Count: 1 });

function job(ID, Type, group) {
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/true" },
    Resources: { CPU: Type === "system" ? 1 : TASK_MHZ, MemoryMB: 16 },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
  };
  const TaskGroups = [{ Name: "g", ...group, EphemeralDisk: { SizeMB: 10 }, Tasks: [task] }];
  return { ID, Type, Datacenters: ["dc1"], TaskGroups };
}
