import { existsSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { FLUSH, type MachineName, missingForTwoNodes, TwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { until } from "../../support/until.js";

const EACH_DEVICE = "for one in $(cut -f 1 /proc/net/route | grep -E 'veth|vxlan' | sort -u); do";
/** With another kind of filter in its place, the kernel refuses the agent's, as it does without the module. */
const OTHER_FILTER = "tc filter add dev steppe-vxlan egress pref 4649 protocol ip u32 match ip dst 192.0.2.1";
const FIND_REMOVERS = "pgrep --ns $$ --nslist net -f 'steppe-filter-remove[r]'";
const publish = (port: number) => ({ network: `mode = "cluster"\nport "open" {\nstatic = ${port}\nto = 7000\n}` });

for (const hasFilters of [true, false])
  unlessMissing(missingForTwoNodes ?? withoutReleased).describe(`a node ${hasFilters ? "with" : "without"} tc`, () => {
    let cluster: TwoNodes, program: string;
    let db: Allocation, web: Allocation, late: Allocation;

    const who = (from: Allocation | MachineName, host: string, more = {}) =>
      cluster.probe(from, "who", { host, timeoutMs: 400, ...more });
    const reaches = (from: Allocation, to: Allocation) =>
      until(async () => (await who(from, to.NetworkStatus!.Address)).id === to.ID, to.Name);
    const isClosed = () =>
      cluster
        .shell("b", `${EACH_DEVICE} tc filter show dev $one egress; done; ip route show table all`)
        .includes(hasFilters ? "bpf" : "table 4649");
    const removers = () => cluster.shell("b", `${FIND_REMOVERS} | wc -l`).trim();

    beforeAll(async () => {
      cluster = await TwoNodes.start();
      program = await buildReleased("4a4472b5", join(cluster.agents.directory, "released"));
      cluster.shell("b", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter");
      const groups = [cluster.group("db", "b", publish(17000)), cluster.group("web", "a")];
      [db, web] = await cluster.run(`job "shop" {\n${groups.join("\n")}\n}`);
      await reaches(web, db);
      await cluster.agents.kill("b", "SIGTERM");
      if (!hasFilters)
        cluster.shell("b", `${EACH_DEVICE} tc filter del dev $one egress pref 4649; done; ${OTHER_FILTER}`);
      cluster.startAgent("b");
    });

    afterAll(() => cluster?.dispose());

    test("takes allocations, passes packets in all directions, and keeps one remover", async () => {
      [late] = await cluster.run(`job "late" {\n${cluster.group("g", "b", publish(17001))}\n}`);
      expect(isClosed()).toBe(true);
      for (const from of [web, db, late]) for (const to of [web, db, late]) await reaches(from, to);
      for (const from of [web, db, late])
        await until(async () => (await who(from, "db.shop")).id === db.ID, "the name");
      for (const from of ["s", "b", web, late] as const)
        expect(await who(from, cluster.address("b"), { port: 17000, timeoutMs: 5000 })).toMatchObject({ id: db.ID });
      expect(await who(db, cluster.address("s"), { timeoutMs: 5000 })).toMatchObject({ caller: cluster.address("b") });
      expect(await who("b", "127.0.0.1", { port: 17001, timeoutMs: 5000 })).toMatchObject({ id: late.ID });
      await until(() => removers() === "1", "the earlier agent's remover to exit");
    });

    test("gives a port to its present allocation after a saved firewall is loaded", async () => {
      const [ended, file] = [late, join(cluster.agents.directory, "rules")];
      cluster.shell("b", `iptables-save >${file}`);
      await cluster.api("/v1/job/late", "DELETE");
      await until(() => !existsSync(`/run/netns/${ended.ID}`), "its network to end");
      [late] = await cluster.run(`job "later" {\n${cluster.group("g", "b", publish(17001))}\n}`);
      cluster.shell("b", `iptables-restore <${file}`);
      await until(async () => (await who("s", cluster.address("b"), { port: 17001 })).id === late.ID, "the port");
      expect(cluster.shell("b", "iptables-save")).not.toContain(ended.ID);
    });

    test("has no filters once its agent and their remover have both been told to exit", async () => {
      cluster.shell("b", `kill $(${FIND_REMOVERS})`);
      await cluster.agents.kill("b", "SIGTERM");
      await until(() => !isClosed() && removers() === "0", "the filters to go");
      if (!hasFilters) cluster.shell("b", OTHER_FILTER);
      cluster.startAgent("b");
      await cluster.run(`job "last" {\n${cluster.group("g", "b")}\n}`);
      expect(isClosed()).toBe(true);
    });

    test("is closed without its agent and its firewall", async () => {
      await cluster.agents.kill("b", "SIGKILL");
      cluster.shell("b", `${FLUSH}; iptables -P FORWARD ACCEPT`);
      for (const from of [web, late, "b"] as const)
        expect(await who(from, db.NetworkStatus!.Address)).toEqual({ error: "timeout" });
      cluster.startAgent("b");
      await reaches(web, db);
    });

    test("keeps its addresses when it goes back to 0.2.0, and recovers from a reload of the firewall", async () => {
      await until(() => cluster.shell("b", "iptables-save").includes("17000"), "the agent to have recovered");
      await cluster.agents.kill("b", "SIGKILL");
      expect(isClosed()).toBe(true);
      cluster.startAgent("b", { program });
      await until(() => !isClosed() && removers() === "0", "the filters to go");
      cluster.shell("b", FLUSH);
      await reaches(db, web);
      await reaches(web, db);
      expect(cluster.shell("b", "ip rule")).not.toContain("blackhole");
    });

    test("also if the remover and its supervisor were killed before", async () => {
      await cluster.agents.kill("b", "SIGKILL");
      if (!hasFilters) cluster.shell("b", OTHER_FILTER);
      cluster.startAgent("b");
      await cluster.run(`job "upgraded" {\n${cluster.group("g", "b")}\n}`);
      await cluster.agents.kill("b", "SIGKILL");
      cluster.shell("b", "kill -9 -$(pgrep --ns $$ --nslist net -of 'tc-filter-superviso[r]')");
      await until(() => removers() === "0", "the remover to end");
      // A further agent is killed between writing its neighbor entry and starting its remover.
      const entry = `${db.NetworkStatus!.Address.replace(/\d+$/, "0")} lladdr 06:00:00:00:00:01 dev steppe-vxlan`;
      cluster.shell("b", `ip neighbor change ${entry} nud permanent`);
      cluster.shell("b", FLUSH);
      expect(isClosed()).toBe(true);
      cluster.startAgent("b", { program });
      await reaches(db, web);
      await reaches(web, db);
      await until(() => !isClosed() && removers() === "0", "the filters to go");
    });
  });
