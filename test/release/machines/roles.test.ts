// Machines change their roles and lose their servers' data, with default settings. The tests build on each other.
import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const PROJECT = `services:
  db: { image: "${IMAGE}", init: true, command: "sh -c 'echo started >>/data/log; sleep inf'", volumes: ["data:/data"] }
volumes: { data: {} }
`;
const DAMAGE = "systemctl stop steppe; echo garbage >/var/lib/steppe/raft/CURRENT; systemctl start --no-block steppe";

unlessMissing(missingForMachines).describe("a machine stays the same node, with its task and its volume,", () => {
  let cluster: ProductionCluster;
  let first: Machine, second: Machine, third: Machine;
  let before: object;

  const token = async (role: string) => (await first.type(`steppe cluster token create -quiet ${role}`)).trim();
  const rejoin = async (machine: Machine, role: string) =>
    machine.type(`steppe cluster join -reset ${await token(role)} 2>&1`);
  const rows = async (path: string, ...fields: string[]) =>
    JSON.parse(await first.type(`steppe operator api '/v1/${path}'`))
      .map((row) => fields.map((field) => row[field]).join(" "))
      .sort();
  const roles = async () => (await rows("cluster/machines", "Name", "Role")).map((row) => row.split(" ")[1]);
  const state = async () => ({
    nodes: await rows("nodes", "ID", "Status"),
    volumes: await rows("volumes?type=host", "ID", "NodeID", "State"),
    allocations: await rows("allocations", "ID", "DesiredStatus", "ClientStatus"),
    tasks: await Promise.all(
      cluster.servers.map((each) =>
        each.type("id=$(docker ps -qf name=^db-); echo $id; docker exec $id cat /data/log"),
      ),
    ),
  });

  async function expectRefusalOfClone(original: Machine): Promise<void> {
    const files = await original.type("tar -cC / etc/steppe.d var/lib/steppe/tls var/lib/steppe/node-id | base64");
    await cluster.desk.type("rm -rf /etc/steppe.d; base64 -d | tar -xC /", files);
    await expect(rejoin(cluster.desk, "node")).rejects.toThrow("runs with this machine's key");
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands" });
    [first, second, third] = cluster.servers;
    await first.write("/root/compose.yaml", PROJECT);
    await Promise.all(
      cluster.servers.map(({ name }) => first.type(`steppe job run -project-name ${name} -node ${name} compose.yaml`)),
    );
    await first.type("steppe operator snapshot save early.snap");
    before = await state();
  });
  afterEach(async () => {
    await until(async () => (await first.type("steppe cluster health >&2 && echo passed; true")).includes("passed"));
    expect(await state()).toEqual(before);
  });
  afterAll(() => cluster?.destroy());

  test("when its damaged server is reset", async () => {
    await third.type(DAMAGE);
    await expect(third.type("steppe cluster init -reset")).rejects.toThrow("would start an empty cluster");
    expect(await rejoin(third, "server")).toContain("has joined the cluster as a server");
    expect(await roles()).toEqual(["server", "server", "server"]);
  });

  test("when a clone of it is reset", () => expectRefusalOfClone(third));

  test("when it is reset while it leads", async () => {
    expect(await rejoin(await cluster.leader(), "server")).toContain("has joined the cluster as a server");
  });

  test("when it becomes a node, also after an interruption, and its own settings are not lost", async () => {
    const [join, oldToken] = [
      `steppe cluster join ${await token("node")}`,
      await third.type("cat /var/lib/steppe/tls/token"),
    ];
    await expect(third.type(join)).rejects.toThrow("add -reset");
    const reset = join.replace("join", "join -reset");
    await third.type(`echo 'log_level = "DEBUG"' >>/etc/steppe.d/00-cluster.hcl`);
    await expect(third.type(reset)).rejects.toThrow("your changes of log_level");
    // A mount point cannot be moved, so the command fails when it has moved a part of the files.
    await third.type(
      "sed -i /log_level/d /etc/steppe.d/00-cluster.hcl; cd /var/lib/steppe; mount --bind keystore keystore",
    );
    await expect(third.type(reset)).rejects.toThrow("keystore");
    await third.type(`umount /var/lib/steppe/keystore; ${reset}`);
    const id = await third.type("cat /var/lib/steppe/node-id");
    expect(await third.type(`${reset} >&2; cat /var/lib/steppe/node-id`)).toContain(id);
    await expect(first.type(`steppe node status -token ${oldToken}`)).rejects.toThrow("403");
    expect(await roles()).toEqual(["server", "server", "node"]);
    await expectRefusalOfClone(third);
  });

  test("when it was one of two servers, and through a restore from before", async () => {
    await rejoin(second, "node");
    await expect(rejoin(first, "node")).rejects.toThrow("no other server");
    await first.type("steppe operator snapshot restore early.snap");
    expect(await roles()).toEqual(["server", "node", "node"]);
  });

  test("when it is the only server, and is restored after damage", async () => {
    await first.type(`steppe operator snapshot save state.snap; rm -rf /var/lib/steppe/server.old-*; ${DAMAGE}`);
    await first.type("steppe cluster init -reset");
    await first.type(
      "steppe operator snapshot restore -key /var/lib/steppe/server.old-*/keystore/server.key state.snap",
    );
    await first.type("steppe operator recovery-key status");
  });

  test("when it becomes a server", async () => {
    for (const machine of [second, third]) await rejoin(machine, "server");
    expect(await roles()).toEqual(["server", "server", "server"]);
    expect((await third.type("steppe operator raft list-peers")).match(/ true/g)).toHaveLength(3);
  });

  test("when it returns after a removal, except that the task has restarted", async () => {
    await first.type(`steppe cluster remove -yes -force ${third.name}`);
    await until(async () => (await third.type("docker ps -qf name=^db-")) === "", "the task's end");
    await rejoin(third, "server");
    const log = () => third.type("docker exec $(docker ps -qf name=^db-) cat /data/log 2>/dev/null || true");
    await until(async () => (await log()).match(/started/g)?.length === 2, "the task on its volume");
    before = { ...before, allocations: expect.any(Array), tasks: expect.any(Array) };
  });
});
