import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { sectionOf } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, timed } from "../../support/machines/timing.js";
import { CONSUL_API } from "../../support/machines/web-service.js";

const INTENTION = "/v1/connect/intentions/exact?source=*&destination=*";

/** A group for one machine. It serves a template, and calls itself through its sidecar, which needs an intention. */
const probeGroup = ({ name }: Machine): string => `group "${name}" {
  constraint {
    attribute = "\${node.unique.name}"
    value     = "${name}"
  }
  network {
    mode = "bridge"
  }
  service {
    name = "${name}"
    port = "80"
    connect {
      sidecar_service {
        proxy {
          upstreams {
            destination_name = "${name}"
            local_bind_port  = 9000
          }
        }
      }
    }
  }
  task "probe" {
    driver      = "docker"
    kill_signal = "SIGKILL"
    config {
      image = "${IMAGE}"
      args  = ["httpd", "-f", "-h", "/local"]
    }
    template {
      data        = "{{ with nomadVar \\"nomad/jobs/probe\\" }}{{ .value }}{{ end }}"
      destination = "local/index.html"
      change_mode = "noop"
    }
  }
}`;

unlessMissing(missingForMachines).describe("three servers that run jobs, and a fourth node", () => {
  let cluster: ProductionCluster;
  let node: Machine;

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ configuration: CONSUL_API + HEARTBEAT_GRACE });
    node = await cluster.addNode();
    await setVariable("first", cluster.servers[0]);
    await cluster.runJob(`job "probe" {\n${cluster.nodes.map(probeGroup).join("\n")}\n}`);
  });

  afterAll(() => cluster?.destroy());

  /** Both writes can be repeated, so they are retried during an election. */
  async function write(path: string, body: object, via: Machine, port?: number): Promise<void> {
    await until(() => cluster.request(path, { method: "PUT", body, via, port }), `a response to ${path}`);
  }
  const setVariable = (value: string, via: Machine) => write("/v1/var/nomad/jobs/probe", { Items: { value } }, via);
  const allowCalls = (via: Machine) => write(INTENTION, { Action: "allow" }, via, 8500);

  /** Waits until a request to this port, from inside each machine's allocation, has the expected outcome. */
  async function waitForProbes(machines: readonly Machine[], port: number, expected: RegExp): Promise<void> {
    const probe = `nsenter --net=/run/netns/$(ls /run/netns) curl -s --max-time 5 127.0.0.1:${port} || echo -n failed`;
    for (const machine of machines) {
      await until(async () => {
        const outcome = await machine.type(probe);
        return expected.test(outcome) || notYet(outcome);
      }, `${expected} from port ${port} on ${machine.name}`);
    }
  }
  const waitForTemplates = (machines: Machine[], value: string) => waitForProbes(machines, 80, new RegExp(value));
  const waitForAllowedCalls = (machines: Machine[]) => waitForProbes(machines, 9000, /^(?!failed)./);

  async function serverOfNode(): Promise<Machine> {
    const read = 'curl -sSk -H "X-Nomad-Token: $(cat)" https://127.0.0.1:4646/v1/agent/servers';
    const [address] = JSON.parse(await node.type(read, await cluster.desk.type("echo $NOMAD_TOKEN"))) as string[];
    return cluster.servers.find((server) => Object.values(cluster.addresses(server)).includes(address.split(":")[0]))!;
  }

  async function makeLeader(server: Machine): Promise<void> {
    await until(async () => {
      if ((await cluster.leader()) === server) return true;
      const path = "/v1/operator/raft/configuration";
      const { Servers } = await cluster.request<{ Servers: { ID: string; Node: string }[] }>(path);
      const id = Servers.find(({ Node }) => Node === `${server.name}.global`)?.ID;
      await cluster.request(`/v1/operator/raft/transfer-leadership?id=${id}`, { method: "PUT" });
      return false;
    }, `${server.name} to lead`);
  }

  test("the step that adds a node refuses a server's machine, and changes nothing there", async () => {
    const server = cluster.machine("server-2");
    const state = (): Promise<string> => server.type("md5sum /etc/steppe.d/*; systemctl show -P MainPID steppe");
    const before = await state();
    await cluster.desk.copyTo(server, "node-1.sh", "node-1.sh");
    const [, step] = sectionOf("cluster.md", "Secure the nodes");
    expect(await server.type(`exec 2>&1\n${step.lines}`)).toContain("This machine is a server");
    expect(await state()).toBe(before);
  });

  test.each(["follower", "leader"])(
    "a variable and an intention reach all other nodes while the fourth node's server, a %s, is silent",
    async (role) => {
      await cluster.waitUntilHealthy();
      const silent = await serverOfNode();
      const [other] = cluster.servers.filter((server) => server !== silent);
      await makeLeader(role === "leader" ? silent : other);
      // The mesh works on every node, so only the missing intention makes calls fail.
      await allowCalls(other);
      await waitForAllowedCalls(cluster.nodes);
      await cluster.request(INTENTION, { method: "DELETE", port: 8500 });
      await waitForProbes(cluster.nodes, 9000, /failed/);

      const nodes = cluster.nodes.filter((machine) => machine !== silent);
      const containers = () => Promise.all(nodes.map((machine) => machine.type("docker ps --quiet")));
      const before = await containers();
      silent.silence();
      try {
        await Promise.all([
          timed(
            `silent ${role}, variable`,
            setVariable(role, other).then(() => waitForTemplates(nodes, role)),
          ),
          timed(
            `silent ${role}, intention`,
            allowCalls(other).then(() => waitForAllowedCalls(nodes)),
          ),
        ]);
        expect(await containers()).toEqual(before);
      } finally {
        silent.resume();
      }
      await waitForTemplates([silent], role);
    },
  );
});
