import { expect, test } from "@jest/globals";

import { CLIENT } from "../../src/config/settings.js";
import { reservedResources } from "../../src/fingerprint/reservations.js";
import { agentNeeds } from "../../src/node/agent-needs.js";
import type { StoredAllocation } from "../../src/state/state-store.js";

function stored(CpuShares: number, MemoryMB: number, State = "running", DesiredStatus = "run"): StoredAllocation {
  const Tasks = { t: { Cpu: { CpuShares }, Memory: { MemoryMB } } };
  const allocation = { DesiredStatus, AllocatedResources: { Tasks, Shared: { DiskMB: 0 } } };
  return { allocation, tasks: { t: { state: { State } } } } as unknown as StoredAllocation;
}

interface Situation {
  agent?: Parameters<typeof agentNeeds>[0];
  config?: Parameters<typeof CLIENT.settle>[0];
  journal?: StoredAllocation[];
  totals?: { cpuShares: number; memoryMB: number };
}

function reserve({ agent = {}, config = {}, journal = [], totals = { cpuShares: 4000, memoryMB: 4000 } }: Situation) {
  const settings = CLIENT.settle(config);
  return reservedResources(settings, totals, agentNeeds(agent, settings, journal));
}

const agent = { hasServer: true };

test.each<[string, Situation, number[]]>([
  ["a node", {}, [100, 192]],
  ["a node with a server", { agent }, [250, 384]],
  ["a small machine", { agent, totals: { cpuShares: 1000, memoryMB: 512 } }, [100, 128]],
  ["a development agent", { agent: { ...agent, devMode: true } }, [0, 0]],
  ["an operator's values", { agent, config: { reserved: { cpu: 0, memory: 3000 } } }, [0, 3000]],
  ["an operator's totals", { agent, config: { cpu_total_compute: 4000, memory_total_mb: 4000 } }, [0, 0]],
  ["an operator's cores", { agent, config: { reserved: { cores: "0" } } }, [0, 384]],
  ["a nearly full node", { agent, journal: [stored(2000, 2000), stored(1950, 1900)] }, [50, 100]],
  ["an overfull node", { agent, journal: [stored(5000, 5000)] }, [0, 0]],
  [
    "a node whose allocations have ended",
    { agent, journal: [stored(4000, 4000, "dead"), stored(4000, 4000, "running", "stop")] },
    [250, 384],
  ],
])("the reserved MHz and MiB of %s", (_name, situation, expected) => {
  const { Cpu, Memory } = reserve(situation);
  expect([Cpu.CpuShares, Memory.MemoryMB]).toEqual(expected);
});

test("the agent's ports are reserved beside the operator's", () => {
  const listeners = (["tcp", "udp"] as const).map((protocol) => ({ protocol, address: "127.0.0.1", port: 8600 }));
  const config = { reserved: { reserved_ports: "22,80-90" } };
  expect(reserve({ agent: { listeners }, config }).Networks.ReservedHostPorts).toBe("22,80-90,4649,8600");
  expect(reserve({ config: { cluster_network: { enabled: false } } }).Networks.ReservedHostPorts).toBe("");
});
