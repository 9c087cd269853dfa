import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { running, type Stage, UUID } from "./caller.js";

async function nodeReports({ steppe, cluster }: Stage): Promise<void> {
  const { ID } = await steppe.json("node status node-1");
  const self = `-self -address=${cluster.nodes[0].address}`;
  await steppe.template(`node status ${self}`, "ID", ID);
  expect(await steppe.ok("node status -quiet -filter 'Name == `node-1`'")).toBe(ID);
  await steppe.pages("node status");
  await steppe.adds("node status", "-verbose", ID);
  await steppe.adds("node status", "-allocs", "Running Allocs");
  await steppe.adds("node status", "-os", " OS ");
  await steppe.adds("node status node-1", "-stats", "Host Resource Utilization");
  await steppe.removes("node status node-1", "-short", "Node Events");
  await steppe.shows("node status -short node-1", /Host Volumes += [^]*Drivers += .*raw_exec/);
  await steppe.formats("node pool nodes default -filter 'Name == `node-1`'", "0.ID", ID);
  await steppe.adds("node pool nodes default", "-verbose", ID);
  await steppe.pages("node pool nodes default");
  await steppe.ok("node meta apply -node-id=node-1 rack=r1 old=x");
  await steppe.ok(`node meta apply -yes -node-id=${ID.slice(0, 7)} -unset=old`);
  await steppe.formats("node meta read -node-id=node-1", "Meta.rack", "r1");
  expect((await steppe.json("node meta read -node-id=node-1")).Meta).not.toHaveProperty("old");
  await until(async () => (await steppe.run("node identity get node-1")).out.includes(ID), "the node's identity");
  await steppe.formats("node identity get node-1", "Claims.nomad_node_id", ID);
  const server = cluster.address.replace("http://", "");
  await steppe.sends(
    `node config -address=${cluster.nodes[0].address} -update-servers ${server}`,
    /PUT .*agent\/servers/,
  );
  await steppe.shows(`node config -address=${cluster.nodes[0].address} -servers`, "127.0.0.1:");
}

async function introductions({ steppe }: Stage): Promise<void> {
  const { JWT } = await steppe.json("node intro create -node-name=n -node-pool=p -ttl=2m");
  const claims = JSON.parse(Buffer.from(JWT.split(".")[1], "base64url").toString());
  expect(claims).toMatchObject({ nomad_node_name: "n", nomad_node_pool: "p", exp: claims.iat + 120 });
  expect(await steppe.run("node intro create -ttl=100h -t {{.JWT}}")).toEqual({
    code: 0,
    out: expect.stringMatching(/^eyJ/),
    err: expect.stringContaining("valid for only 30m0s"),
  });
}

async function drains({ steppe, cluster }: Stage): Promise<void> {
  const self = `-self -address=${cluster.nodes[1].address}`;
  const eligibility = async (): Promise<string> => (await steppe.json("node status node-2")).SchedulingEligibility;
  await steppe.ok(`node eligibility -disable ${self}`);
  expect(await eligibility()).toBe("ineligible");
  await steppe.ok("node eligibility -enable node-2");
  expect(await eligibility()).toBe("eligible");
  const drain = "node drain -enable -detach";
  await steppe.onTerminal(`${drain} -yes -deadline=2m -ignore-system -m=why -meta a=b ${self}`);
  expect(steppe.requests).toContain('"DrainSpec":{"Deadline":120000000000,"IgnoreSystemJobs":true}');
  expect((await steppe.json("node status node-2")).LastDrain.Meta).toEqual({ a: "b", message: "why" });
  await steppe.sends(`${drain} -no-deadline node-2`, '"Deadline":0');
  await steppe.sends(`${drain} -force node-2`, '"Deadline":-1');
  await steppe.shows("node drain -monitor -verbose node-2", "Drain complete");
  await steppe.ok("node drain -disable -keep-ineligible node-2");
  expect(await eligibility()).toBe("ineligible");
  await steppe.ok("node drain -disable node-2");
  expect(await eligibility()).toBe("eligible");
}

const CROWDED = `job "crowded" {
  group "g" {
    count = 2
    update {
      min_healthy_time = "0s"
      max_parallel     = 2
    }
    migrate { min_healthy_time = "0s" }
    task "t" {
      driver = "mock_driver"
      config { run_for = "1h" }
    }
  }
}`;

async function rebalancing(stage: Stage): Promise<void> {
  const { steppe, cluster } = stage;
  writeFileSync("crowded.hcl", CROWDED);
  await steppe.ok("node eligibility -disable node-2");
  await steppe.ok("job run crowded.hcl");
  await steppe.ok("node eligibility -enable node-2");
  await steppe.shows("job rebalance -node-pool=default", /crowded\.g\[\d\] +node-1 +node-2 [^]*Nothing was moved/);
  await steppe.shows("job rebalance -dry-run -yes crowded", /node-1 +node-2 .*$/);
  expect(steppe.requests).not.toContain("PUT");
  await steppe.fails(`node adopt ${(await steppe.json("node status node-1")).ID}`, 'the ID of the node "node-1"');
  await steppe.adds("job rebalance crowded", "-verbose", UUID);
  await steppe.shows("job rebalance -cancel crowded", /^Cancelled 0 move\(s\)$/);
  await steppe.shows("job rebalance -yes -detach crowded", /The servers move 1 allocation.*$/);
  await until(
    async () => (await cluster.allocations("crowded")).some(({ NodeName }) => NodeName === "node-2"),
    "the move",
  );
  await running(stage, "crowded", 2);
  await steppe.ok("job stop -purge -detach crowded");
}

export const nodeAreas = [nodeReports, introductions, rebalancing, drains];
