// A database as in the guide to PostgreSQL: it has a volume, and its clients get its address from a template.
import { afterAll, expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
let cluster: ProductionCluster;
afterAll(() => cluster?.destroy());

const onNode = (name: string): string => `constraint {
  attribute = "\${node.unique.name}"
  value     = "${name}"
}`;

const DATABASE = `job "db" {
  group "db" {
    volume "data" {
      type   = "host"
      source = "db-data"
      sticky = true
    }
    network {
      port "db" { static = 5432 }
    }
    service {
      name     = "db"
      port     = "db"
      provider = "nomad"
      check {
        type     = "tcp"
        interval = "2s"
        timeout  = "2s"
      }
    }
    update { min_healthy_time = "1s" }
    task "db" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        ports = ["db"]
        args  = ["sh", "-c", "echo teapot >/data/index.html; exec httpd -f -p 5432 -h /data"]
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}`;

const CLIENT = `job "client" {
  ${onNode("server-2")}
  group "client" {
    update { min_healthy_time = "1s" }
    task "client" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "while sleep 0.2; do timeout 2 wget -qO- http://$DATABASE || echo failed; done >>/local/calls 2>&1"]
      }
      template {
        destination = "local/db.env"
        env         = true
        splay       = "0s"
        data        = "{{ range nomadService \\"db\\" }}DATABASE={{ .Address }}:{{ .Port }}{{ end }}"
      }
    }
  }
}`;

test("the clients of a database with a volume are served without its agent, and restart for no release or reboot", async () => {
  cluster = await ProductionCluster.start({ setup: "commands" });
  const [owner, via] = cluster.servers;
  const volume = `type = "host"\nname = "db-data"\nplugin_id = "mkdir"\n${onNode(owner.name)}`;
  await cluster.desk.write("/root/volume.hcl", volume);
  await cluster.desk.type("steppe volume create volume.hcl");
  await cluster.runJob(DATABASE);
  const copiesOf = (job: string) => cluster.request<Allocation[]>(`/v1/job/${job}/allocations`, { via });
  await until(async () => (await copiesOf("db"))[0]?.DeploymentStatus?.Healthy, "the database");
  await cluster.runJob(CLIENT);
  const client = await until(async () => (await copiesOf("client")).find((one) => one.ClientStatus === "running"));
  const calls = async () =>
    (await via.type(`cat /var/lib/steppe/alloc/${client.ID}/client/local/calls || true`)).split("\n").slice(0, -1);
  const expectServed = async (status: string) => {
    await until(async () => (await copiesOf("db"))[0].ClientStatus === status, `the database to be ${status}`);
    const earlier = (await calls()).length;
    await until(async () => (await calls()).length > earlier + 50, "fifty more calls");
    expect(new Set(await calls())).toEqual(new Set(["teapot"]));
  };
  await owner.type("systemctl stop steppe");
  await expectServed("lost");
  const inConsul = async (path: string) => cluster.request<unknown[]>(`/v1/health/${path}`, { via, port: 8500 });
  await until(async () => (await inConsul("state/critical")).length > 0, "a critical serfHealth");
  const expectPassing = (count: number) =>
    until(async () => (await inConsul("service/db?passing")).length === count, `${count} passing in Consul`);
  await expectPassing(1);
  // Only the leader's probe of the agent's port is dropped, so the client's calls go on.
  const rule = "INPUT -p tcp --dport 4646 -j DROP";
  await owner.type(`iptables -I ${rule}`);
  await expectPassing(0);
  await owner.type(`iptables -D ${rule}`);
  await expectPassing(1);
  expect(await via.type("steppe job why db 2>&1 || true")).toContain("start its agent");
  await owner.type("systemctl start steppe");
  await expectServed("running");
  expect(await copiesOf("db")).toHaveLength(1);

  const servesAgain = async () => {
    const earlier = (await calls()).length;
    const isServed = (all: string[]) => all.length > earlier + 50 && all.slice(-50).every((call) => call === "teapot");
    await until(async () => isServed(await calls()), "fifty calls in a row");
  };
  await cluster.runJob(DATABASE.replace("echo teapot", "echo  teapot"));
  await until(async () => (await copiesOf("db")).some(({ ClientStatus }) => ClientStatus === "complete"), "a release");
  await servesAgain();
  await owner.reboot();
  await servesAgain();
  expect(await copiesOf("client")).toMatchObject([{ ID: client.ID, TaskStates: { client: { Restarts: 0 } } }]);
});
