import { execFileSync } from "node:child_process";

import { ROOT } from "../../../../test/support/manual/blocks.js";
import { missingPrograms } from "../../../../test/support/prerequisite.js";
import { findNodeNetworks } from "../../src/network/node-networks.js";
import { quietLogger } from "../fixtures.js";

const { attributes } = await findNodeNetworks({}, quietLogger);

/** The parts of an agent. */
const AGENT = String.raw`import { execSync, spawn } from "node:child_process";
    import { createSocket } from "node:dgram";
    import { setTimeout } from "node:timers/promises";
    import { systemClock } from "@steppe/shared";
    import { FirewallWatch } from "./packages/client/dist/network/firewall-watch.js";
    import { bridgeList, findNodeNetworks } from "./packages/client/dist/network/node-networks.js";
    import { readState, writeState } from "./packages/client/dist/state/state-file.js";
    let skippedMs = 0;
    const clock = Object.assign(Object.create(systemClock), { monotonicMs: () => systemClock.monotonicMs() + skippedMs });
    const run = (script) => String(execSync(script)).trim(), show = console.log;
    const until = async (holds) => { while (!holds()) await setTimeout(50); };
    const logged = [], logger = { info: (message) => logged.push(message), warn: show };
    const { plugins } = await findNodeNetworks({}, logger), list = bridgeList({}, true), records = new Map();
    const operatorRules = { read: () => readState("/run/rules.json", "", logger), write: (rows) => writeState("/run/rules.json", rows) };
    const newWatch = () => new FirewallWatch({ plugins, lists: [list], networks: () => records, repairMarker: "/run/repair", operatorRules, clock, logger });`;

/** An agent that exits as soon as a program or a write of its own has changed the firewall or the stored rules. */
const SHORT_LIVED_AGENT = String.raw`${AGENT}
    import { ChildProcess } from "node:child_process";
    import fs from "node:fs";
    import { syncBuiltinESMExports } from "node:module";
    const { allocations, skipMs } = JSON.parse(process.argv[1]);
    for (const [id, record] of allocations) records.set(id, record);
    logger.warn = () => undefined;
    const state = () => run("(iptables-save; ip6tables-save) | grep '^[-:]' | sed 's/ [[].*//'; cat /run/rules.json /run/rules.json.copy 2>&1; true");
    const first = state(), exitIfChanged = () => state() === first || process.exit(3);
    const { emit } = ChildProcess.prototype, { rename } = fs.promises;
    ChildProcess.prototype.emit = function (...event) { if (event[0] === "exit") exitIfChanged(); return emit.apply(this, event); };
    fs.promises.rename = (...paths) => rename(...paths).then(exitIfChanged);
    syncBuiltinESMExports();
    const watch = newWatch();
    for (skippedMs of [0, skipMs]) { watch.check(); await watch.idle(); }
    await watch.stop();`;

/** Runs the real plugins in new namespaces. The watch has no timer, so only an event of the kernel starts a repair. */
export function onNode(steps: string, timeoutMs = 150_000): string {
  const program = String.raw`${AGENT}
    import { spawnSync } from "node:child_process";
    run("mount -t tmpfs tmp /run; ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad");
    const idOf = (name) => name.repeat(36);
    async function add(name, ports, hostIP) {
      const containerId = idOf(name), namespace = "/run/netns/" + containerId;
      run("ip netns add " + containerId);
      const portMappings = ports.flatMap((hostPort) => ["tcp", "udp"].map((protocol) => ({ hostPort, containerPort: 80, protocol, hostIP })));
      const attachment = { list, containerId, namespace, interfaceName: "eth0", args: "", portMappings };
      records.set(containerId, { attachment, result: await plugins.add(attachment), status: {} });
    }
    async function remove(name) {
      const { attachment, result } = records.get(idOf(name));
      await plugins.remove(attachment, result);
      records.delete(idOf(name));
      run("ip netns delete " + idOf(name));
    }
    const rules = () => run("(iptables-save; ip6tables-save) | grep '^-A' | sort");
    // Starts agents until one changes nothing, and returns how many have died. Their programs end with their PID namespace.
    function restartAfterEachChange(afterDeath, skipMs = 0) {
      const args = ["--pid", "--fork", process.execPath, "--input-type=module", "-e", ${JSON.stringify(SHORT_LIVED_AGENT)}];
      for (let deaths = 0; ; deaths++) {
        const { status, stderr } = spawnSync("unshare", [...args, JSON.stringify({ allocations: [...records], skipMs })]);
        if (status === 0) return deaths;
        if (status !== 3) throw new Error("the agent has failed: " + stderr);
        afterDeath();
      }
    }
    let watch = newWatch();
    async function startWatch() {
      let isCopied = false;
      records.set("last", { get attachment() { isCopied = true; } });
      watch.check();
      await until(() => isCopied && /^\S+ +12 +\d+ +0*[1-9a-f]/m.test(run("cat /proc/net/netlink")));
      records.delete("last");
    }
    const FLUSH = "for i in iptables ip6tables; do for t in raw nat filter; do $i -t $t -F; $i -t $t -X; done; done";
    ${steps}
    await watch.stop();`;
  const args = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program];
  return execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8", timeout: timeoutMs });
}

export const missing = attributes["steppe.bridge.missing"] ?? missingPrograms("xtables-monitor", "conntrack");
