import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../test/support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../../test/support/prerequisite.js";

const sync = (...addresses: string[]) => `"$NODE" --input-type=module -e '
  import { readLinkState, syncLinks } from "./packages/client/dist/cluster-network/links.js";
  const layout = { range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1" };
  for (const address of ${JSON.stringify(addresses)})
    await syncLinks(layout, [{ Assigned: "10.64.2.0", destination: "192.0.2.3" }], { device: "eth0", address }, await readLinkState(layout.range));'`;

const missing = process.getuid() === 0 ? missingPrograms("unshare", "ip", "bridge") : "it needs root";

unlessMissing(missing).describe("a node whose address changes", () => {
  test("sends no packet of the cluster network by its default route, and has all entries again", () => {
    const script = `ip link add eth0 up type veth peer name router; ip link set router up
      ip address add 192.0.2.1/24 dev eth0; ip address add 192.0.2.2/24 dev eth0; ip route add default via 192.0.2.9
      ${sync("192.0.2.1")}
      entries() { ip -4 route; ip -4 neighbor show nud permanent; bridge fdb | grep dst; }
      before=$(entries)
      ${sync("192.0.2.2", "192.0.2.1", "192.0.2.2")} &
      while kill -0 $!; do ip route get 10.64.2.5 || true; done 2>/dev/null
      wait $!; test "$before" = "$(entries)"`;
    const options = { cwd: ROOT, env: { ...process.env, NODE: process.execPath }, encoding: "utf8" } as const;
    const routes = execFileSync("unshare", ["--net", "bash", "-ec", script], options);
    expect(routes).toContain("via 10.64.2.0");
    expect(routes).not.toContain("eth0");
  });
});

unlessMissing(missing).describe("an iproute2 that prints nothing for an empty list", () => {
  test("gives the same state of the links", () => {
    const read = `"$NODE" --input-type=module -e '
      import { readLinkState } from "./packages/client/dist/cluster-network/links.js";
      console.dir(await readLinkState("10.64.0.0/16"), { depth: 9, breakLength: Infinity, compact: true });'`;
    const script = String.raw`ip link add eth0 up type veth peer name router; ip address add 192.0.2.1/24 dev eth0
      ${sync("192.0.2.1")}
      ip neighbor flush nud permanent dev steppe-vxlan
      ${read}
      real=$(command -v ip); mount -t tmpfs tmp /usr/local/sbin
      printf '#!/bin/sh\n%s "$@" | sed "/^\\[\\]$/d"; echo >>/usr/local/sbin/calls\n' "$real" >/usr/local/sbin/ip
      chmod +x /usr/local/sbin/ip
      ${read}
      wc -l </usr/local/sbin/calls`;
    const options = { cwd: ROOT, env: { ...process.env, NODE: process.execPath }, encoding: "utf8" } as const;
    const [usual, old, calls] = execFileSync("unshare", ["--net", "--mount", "bash", "-ec", script], options).split(
      "\n",
    );
    expect(usual).toContain("10.64.2.0");
    expect(old).toBe(usual);
    expect(Number(calls)).toBeGreaterThan(1);
  });
});

unlessMissing(missing ?? missingPrograms("tc", "iptables", "dpkg")).describe("a node's setup", () => {
  test("filters an interface that has replaced another, restores routing rules, and notices the loss of each table", () => {
    const program = `import { execSync } from "node:child_process";
      import { FailClosed } from "./packages/client/dist/cluster-network/fail-closed.js";
      import { LinuxSetup } from "./packages/client/dist/cluster-network/node-setup.js";
      const layout = { range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1" };
      Object.assign(layout, { common: {}, own: { Assigned: "10.64.1.0" }, peers: [], namespaces: new Map(), groups: new Map() });
      const [setup, underlay] = [new LinuxSetup(console, new FailClosed("/dev/null/unwritable")), { device: "lo", address: "127.0.0.1" }];
      const apply = () => setup.apply({ layout, underlay, members: [], connected: [] });
      execSync("ip link set lo up");
      for (const name of ["veth1", "veth2"]) {
        const run = (script) => String(execSync(script.replaceAll("NAME", name)));
        run("ip link add NAME up type veth peer name inner; ip route add 10.64.1.2 dev NAME");
        await apply();
        console.log(name, run("tc filter show dev NAME egress; ip link del NAME").includes("bpf"));
      }
      const rules = String(execSync("ip rule | sort"));
      const filters = () => String(execSync("tc filter show dev steppe-vxlan egress")).includes("bpf");
      for (const to of ["0.3.1", "0.2.0"]) console.log(to, execSync("sh scripts/package/prerm upgrade " + to) && filters());
      execSync("ip rule del pref 4649; ip rule del pref 4647");
      setup.distrust();
      await apply();
      console.log("rules", String(execSync("ip rule | sort")) === rules);
      for (const table of ["mangle", "filter", "nat"]) {
        const before = await setup.hasLostRules();
        execSync("iptables -F -t " + table);
        console.log(table, before, await setup.hasLostRules());
        setup.distrust();
        await apply();
      }
      const saved = execSync("iptables-save");
      layout.peers = [{ Assigned: "10.64.2.0", HostIP: "10.0.0.2" }];
      setup.distrust();
      await apply();
      console.log("saved", await setup.hasLostRules(), execSync("iptables-restore", { input: saved }) && (await setup.hasLostRules()));
      await setup.remove();
      process.stdout.write(execSync("(ip rule; iptables-save) | grep -E '^46|STEPPE' || true"));`;
    const args = ["--net", process.execPath, "--input-type=module", "-e", program];
    const output = execFileSync("unshare", args, { cwd: ROOT, env: { PATH: process.env.PATH }, encoding: "utf8" });
    expect(output).toBe(
      "veth1 true\nveth2 true\n0.3.1 true\n0.2.0 false\nrules true\nmangle false true\nfilter false true\nnat false true\nsaved false true\n",
    );
  });

  test("uses a lost target again at the next repair after its machine has begun to respond", () => {
    const program = `import { execSync } from "node:child_process";
      import { systemClock } from "@steppe/shared";
      import { FailClosed } from "./packages/client/dist/cluster-network/fail-closed.js";
      import { LinuxSetup } from "./packages/client/dist/cluster-network/node-setup.js";
      const entry = { Assigned: "10.64.15.1", Targets: ["10.64.3.2"], LostTargets: ["10.64.2.2"] };
      const layout = { range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1", groups: new Map([["", [entry]]]) };
      Object.assign(layout, { common: {}, own: { Assigned: "10.64.1.0" }, peers: [], namespaces: new Map() });
      const [setup, underlay] = [new LinuxSetup(console, new FailClosed("/dev/null/unwritable")), { device: "lo", address: "127.0.0.1" }];
      async function printTarget(atMs) {
        systemClock.monotonicMs = () => atMs;
        await setup.apply({ layout, underlay, members: [], connected: [] });
        console.log(/NAMES .*--to-destination (.*)/.exec(execSync("iptables-save"))[1]);
      }
      execSync("ip link set lo up");
      await printTarget(0);
      execSync("ip address add 10.64.2.1/32 dev lo");
      await printTarget(1000);
      await printTarget(10_000);
      await setup.remove();`;
    const args = ["--net", process.execPath, "--input-type=module", "-e", program];
    const output = execFileSync("unshare", args, { cwd: ROOT, env: { PATH: process.env.PATH }, encoding: "utf8" });
    expect(output).toBe("10.64.3.2\n10.64.3.2\n10.64.2.2\n");
  });
});

unlessMissing(missing ?? missingPrograms("tc", "iptables")).describe("the periodic repair", () => {
  /** Runs `steps` on a node that is set up. `repair` resolves with the programs that it has started. */
  function onNode(steps: string): string {
    const program = `import { execSync } from "node:child_process";
      import { subscribe } from "node:diagnostics_channel";
      import { FailClosed } from "./packages/client/dist/cluster-network/fail-closed.js";
      import { LinuxSetup } from "./packages/client/dist/cluster-network/node-setup.js";
      const run = (script) => String(execSync(script));
      const peers = [{ Assigned: "10.64.2.0", HostIP: "10.0.0.2" }];
      const layout = { range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1", peers };
      Object.assign(layout, { common: {}, own: { Assigned: "10.64.1.0" }, namespaces: new Map(), groups: new Map() });
      const [setup, underlay] = [new LinuxSetup(console, new FailClosed("/dev/null/unwritable")), { device: "lo", address: "127.0.0.1" }];
      const children = [];
      subscribe("child_process", (event) => children.push(event.process));
      async function repair() {
        setup.distrust();
        await setup.apply({ layout, underlay, members: [], connected: [] });
        return children.splice(0).map(({ spawnfile }) => spawnfile);
      }
      run("ip link set lo up");
      await repair();
      ${steps}
      await setup.remove();`;
    const args = ["--net", process.execPath, "--input-type=module", "-e", program];
    return execFileSync("unshare", args, { cwd: ROOT, env: { PATH: process.env.PATH }, encoding: "utf8" });
  }

  test("starts four programs if nothing has changed", () => {
    expect(onNode("console.log((await repair()).join());")).toBe("ip,iptables-save,bridge,tc\n");
  });

  test("restores each part of the device", () => {
    const damages = [
      "ip link del DEVICE",
      "ip link set DEVICE down",
      "ip link set DEVICE group 7",
      "ip address flush dev DEVICE",
      "ip route flush dev DEVICE",
      "ip neighbor flush dev DEVICE nud permanent",
      "bridge fdb del 02:53:74:0a:40:02 dev DEVICE",
      "tc qdisc del dev DEVICE clsact",
    ];
    const show = `ip -4 address show dev DEVICE | cut -d: -f2-; ip -4 route; ip -4 neighbor show nud permanent | sort
      bridge fdb | grep dst; tc filter show dev DEVICE egress`;
    const steps = `const onDevice = (script) => run(script.replaceAll("DEVICE", "steppe-vxlan"));
      const show = () => onDevice(${JSON.stringify(show)});
      const before = show();
      for (const damage of ${JSON.stringify(damages)}) {
        onDevice(damage);
        await repair();
        if (show() !== before) console.log(damage, show(), before);
      }
      console.log(before.includes("via 10.64.2.0"));`;
    expect(onNode(steps)).toBe("true\n");
  });
});

unlessMissing(missing).describe("the default bridge", () => {
  test("is left for good to a Nomad with its own leases that runs at the node's first start", () => {
    const program = `import { execSync, spawn } from "node:child_process";
      import { once } from "node:events";
      import { bridgeList } from "./packages/client/dist/network/node-networks.js";
      import { chooseBridge, withChosenBridge } from "./packages/client/dist/network/shared-bridge.js";
      execSync("mount -t tmpfs tmp /run; mount -t tmpfs tmp /usr/local/sbin; cp /bin/sh /usr/local/sbin/nomad");
      async function start(node, config = {}) {
        const directory = "/run/" + node;
        await chooseBridge(directory);
        const { name, plugins } = bridgeList(withChosenBridge(config, directory, { info() {} }));
        console.log(node, name, plugins[0].ipam.ranges[0][0].subnet);
      }
      async function runNomad(namespaces, setup) {
        const nomad = spawn("unshare", [namespaces, "/usr/local/sbin/nomad", "-c", setup + "; echo; read _"]);
        await once(nomad.stdout, "data");
        return nomad;
      }
      const all = [await runNomad("-m", "true"), await runNomad("-mn", "mount -t tmpfs tmp /run")];
      await start("old");
      all.push(await runNomad("-m", "mount -t tmpfs tmp /run"));
      await start("new");
      await start("configured", { bridge_network_subnet: "10.1.0.0/24" });
      await start("named", { bridge_network_name: "nomad", bridge_network_subnet: "172.26.64.0/20" });
      await Promise.all(all.map((nomad) => nomad.kill() && once(nomad, "exit")));
      await start("new");`;
    const args = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program];
    expect(execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8" }).trim().split("\n")).toEqual([
      "old nomad 172.26.64.0/20",
      "new steppe0 172.26.80.0/20",
      "configured steppe0 10.1.0.0/24",
      "named nomad 172.26.64.0/20",
      "new steppe0 172.26.80.0/20",
    ]);
  });

  test("is refused while it has another agent's tasks, unless that shares its leases, and so is its subnet", () => {
    const program = `import { execSync } from "node:child_process";
      import { NetworkPlugins } from "./packages/client/dist/network/cni.js";
      const plugins = [{ ipam: { ranges: [[{ subnet: "172.26.64.0/20" }]] } }];
      const check = (name) => new NetworkPlugins([]).assertBridgeIsUsable({ name, plugins }).then(() => "ok", String);
      for (const step of ["mount -t tmpfs tmp /run", "ip link add nomad up type bridge; ip address add 172.26.64.1/20 dev nomad",
        "ip link add veth1 master nomad type veth peer name inner", "mkdir -p /run/cni/nomad"]) {
        execSync(step);
        console.log(await check("nomad"));
      }
      console.log(await check("renamed"));`;
    const args = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program];
    const output = execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8" });
    expect(output).toMatch(/^ok\nok\n.*set another client.bridge_network_name.*\nok\n.*nomad has the subnet.*\n$/);
  });
});
