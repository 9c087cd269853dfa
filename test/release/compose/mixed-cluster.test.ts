import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { CHECKOUT, ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withoutReleased } from "../../support/processes/released.js";
import { notYet, until } from "../../support/until.js";

const FILE = `name: shop
x-common: &common
  image: app
  init: true
  command: sleep inf
  deploy: { update_config: { monitor: 1s } }
services:
  queue: { <<: *common, volumes: ["data:/data"], environment: ["A=\${QUEUE:-1}"], tmpfs: ["/own:exec"] }
  seed:
    image: app
    command: sh -c 'echo ran >>/data/seeds'
    restart: "no"
    volumes: ["data:/data"]
  web: { <<: *common, environment: ["A=\${WEB:-1}"] }
volumes: { data: {} }
`;

unlessMissing(missingForMachines ?? withoutReleased).describe("a project that 0.2.0 has released", () => {
  let cluster: ProductionCluster;
  let storage: Machine;
  let hostname: string;

  const run = (variables = ""): Promise<string> => cluster.desk.type(`${variables} steppe job run compose.yaml 2>&1`);
  const containersOf = async (service: string): Promise<string> =>
    (await Promise.all(cluster.servers.map((each) => each.type(`docker ps -q --filter name=^${service}-`)))).join("");
  const inQueue = (script: string): Promise<string> =>
    until(
      () => storage.type(`docker exec $(docker ps -q --filter name=^queue-) sh -c '${script}'`).catch(notYet),
      script,
    );
  const buildImage = (machine: Machine, version: number): Promise<string> =>
    machine.type(`docker import -c 'ENV PATH=/bin VERSION=${version}' /srv/busybox.tar app`);

  async function upgrade(machine: Machine): Promise<void> {
    await cluster.install(machine, CHECKOUT);
    await cluster.waitUntilHealthy();
  }

  beforeAll(async () => {
    const configuration = HEARTBEAT_GRACE + PATIENT_RAFT;
    cluster = await ProductionCluster.start({ release: "4a4472b5", setup: "commands", configuration });
    storage = cluster.machine("server-3");
    for (const server of cluster.servers) await buildImage(server, 1);
    const first = cluster.machine("server-1");
    for (const each of [first, cluster.desk]) await each.write("compose.yaml", FILE);
    await cluster.waitUntilHealthy();
    await first.type("steppe job run -node server-3 compose.yaml");
    hostname = await inQueue("hostname");
  });

  afterAll(() => cluster?.destroy());

  test("can be released during the upgrade, which restarts nothing", async () => {
    const queue = await containersOf("queue");
    expect(await run()).toContain('Job "shop" is unchanged');
    expect(await run("WEB=2")).toContain("upgrade is not complete");
    await upgrade(cluster.machine("server-1"));
    expect(await run("WEB=3")).toContain("upgrade is not complete");
    const web = await until(async () => /^\w+\n$/.exec(await containersOf("web"))?.[0], "one copy of web");
    for (const server of cluster.servers.slice(1)) await upgrade(server);
    expect(await run("WEB=3")).toContain('Job "shop" is unchanged');
    expect([await containersOf("queue"), await containersOf("web")]).toEqual([queue, web]);
    expect(await inQueue("cat /data/seeds; nslookup -type=a web 127.0.0.11 | grep -c ^Name:")).toBe("ran\n1\n");
  });

  test("keeps its image and its host name through a reboot", async () => {
    await buildImage(storage, 2);
    await storage.reboot();
    expect(await inQueue("echo $VERSION; hostname")).toBe(`1\n${hostname}`);
    await cluster.waitUntilHealthy();
  });

  test("keeps its data and its host name through a change, which fixes the image", async () => {
    expect(await run("WEB=3 QUEUE=2")).toMatch(/queue: app is sha256:/);
    expect(await inQueue("echo $A; cat /data/seeds; hostname")).toBe(`2\nran\n${hostname}`);
  });
});
