import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import * as path from "node:path";
import { promisify } from "node:util";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { createDockerDriver } from "../../../drivers/src/docker/index.js";
import { Engine } from "../../../drivers/src/engine/engine.js";
import type { TaskConfig } from "../../../drivers/src/contract/driver.js";
import { RawExecDriver } from "../../../drivers/src/process/raw-exec.js";
import { AllocationNetwork, reviewNetworks } from "../../src/hooks/network/allocation-network.js";
import { findNodeNetworks } from "../../src/network/node-networks.js";
import { BridgeAddresses } from "../../src/network/bridge-addresses.js";
import { TaskEnvironment } from "../../src/tasks/task-environment.js";
import {
  allocation,
  preparedTask,
  openStore,
  quietLogger,
  removeTemporaryDirectories,
  shellTask,
  temporaryDirectory,
} from "../fixtures.js";
import { findEngine, IMAGE } from "../../../drivers/test/docker/engine-socket.js";
import { until } from "../../../../test/support/until.js";
import { freePorts } from "../../../../test/support/ports.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";

const run = promisify(execFile);
const found = await findEngine();
const endpoint = "endpoint" in found ? found.endpoint : "";
const bridge = "steppe-d";
const networks = await findNodeNetworks(
  { bridge_network_name: bridge, bridge_network_subnet: "10.214.1.0/24" },
  quietLogger,
);
const missing = "missing" in found ? found.missing : networks.attributes["steppe.bridge.missing"];
const withBoth = unlessMissing(missing).describe;

const INFRA_IMAGE = `localhost/steppe-test-pause:${process.pid}`;
const HOST_PORT = await freePorts();
const options = { owner: `test-${process.pid}`, clock: systemClock, logger: quietLogger };
const docker = createDockerDriver({
  config: { plugin: { docker: { config: { endpoint, infra_image: INFRA_IMAGE } } } },
  ...options,
});
const rawExec = new RawExecDriver({ enabled: true, ...options });

withBoth("a group with containers and a bridge network", () => {
  const engine = new Engine(endpoint || "unix:///none");

  /** No registry is in reach: an image that waits is made of the one that is there. */
  beforeAll(async () => {
    const body = { Image: IMAGE, Cmd: ["sleep", "infinity"] };
    const { Id: id } = await engine.json<{ Id: string }>({ method: "POST", path: "/containers/create", body });
    const [repository, tag] = INFRA_IMAGE.split(/:(?=\d+$)/);
    await engine.json({ method: "POST", path: `/commit?container=${id}&repo=${repository}&tag=${tag}`, body: {} });
    await engine.json({ method: "DELETE", path: `/containers/${id}?force=1` });
  });

  afterEach(removeTemporaryDirectories);
  afterAll(async () => {
    await docker.sweep(() => false);
    await engine.json({ method: "DELETE", path: `/images/${encodeURIComponent(INFRA_IMAGE)}?force=1` });
    await run("ip", ["link", "delete", bridge]);
    await rm(`/var/run/cni/${bridge}`, { recursive: true });
  });

  test("shares one namespace among its tasks, of whatever driver, and gives it back", async () => {
    const network = { Mode: "bridge", DNS: { Servers: ["${SERVER}"] }, DynamicPorts: [{ Label: "http", To: 8080 }] };
    const row = allocation([shellTask(""), { ...shellTask(""), Name: "c", Driver: "docker" }], {
      ID: randomUUID(),
      group: { Networks: [network] },
    });
    row.AllocatedResources.Shared.Ports = [{ Label: "http", Value: HOST_PORT, To: 8080, HostIP: "127.0.0.1" }];
    const [group] = row.Job.TaskGroups;
    if (!group) throw new Error("no group");
    const store = await openStore(await temporaryDirectory());
    const drivers = new Map([docker, rawExec].map((driver) => [driver.name, driver]));
    const warnings: string[] = [];
    const logger = {
      ...quietLogger,
      warn: (message: string, fields?: object) => void warnings.push(`${message} ${JSON.stringify(fields)}`),
    };
    const resolverFile = path.join(await temporaryDirectory(), "resolv.conf");
    const bridgeAddresses = new BridgeAddresses({ save: async () => {}, networks: () => store.networks() });
    const context = { bridgeAddresses, networks, drivers, store, region: "global", logger, resolverFile };
    const shared = new AllocationNetwork({ ...context, allocation: row, group, network });
    const environment = new TaskEnvironment(() => ({ SERVER: "192.0.2.53" }), new Map());
    await shared.setUp(environment, () => undefined);
    const { Address: address } = shared.status;
    expect(address).toMatch(/^10\.214\./);

    const script = `require("http").createServer((q, r) => r.end(require("fs").readFileSync("/etc/resolv.conf"))).listen(8080)`;
    const common: Partial<TaskConfig> = { allocationId: row.ID, network: shared.namespace };
    const container = await preparedTask({
      ...{ ...common, taskName: "c", ports: [{ label: "http", hostIP: "", hostPort: HOST_PORT, to: 8080 }] },
      config: { image: IMAGE, command: "node", args: ["-e", script], ports: ["http"] },
    });
    const server = await docker.start(container);
    const answer = await until(async () => await (await fetch(`http://127.0.0.1:${HOST_PORT}/`)).text(), "an answer");
    expect(answer).toContain("nameserver 192.0.2.53\n");

    const get = `fetch("http://127.0.0.1:8080/").then((r) => r.text()).then(console.log)`;
    const neighbour = await preparedTask({ ...common, config: { command: process.execPath, args: ["-e", get] } });
    const client = await rawExec.start(neighbour);
    expect(await client.wait()).toMatchObject({ exitCode: 0 });
    expect(await readFile(path.join(path.dirname(neighbour.taskDirectory), "out"), "utf8")).toBe(`${answer}\n`);

    // A new agent finds the same network.
    const again = new AllocationNetwork({ ...context, allocation: row, group, network });
    expect(again.namespace).toEqual(shared.namespace);
    await reviewNetworks(context, () => true);
    await again.setUp(environment, () => undefined);
    expect(again.status).toEqual(shared.status);

    await server.kill("SIGKILL", 1_000);
    await server.dispose?.();
    await again.tearDown();
    expect(warnings).toEqual([]);
    expect([...store.networks()]).toEqual([]);
    await expect(engine.json({ path: `/containers/${shared.namespace?.container}/json` })).rejects.toMatchObject({
      engineStatus: 404,
    });
    expect((await run("iptables-save")).stdout).not.toContain(row.ID);
    await store.close();
  });
});
