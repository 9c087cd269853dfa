import { execFileSync } from "node:child_process";

import { ROOT } from "../../../../test/support/manual/blocks.js";
import { missingPrograms } from "../../../../test/support/prerequisite.js";
import { findNodeNetworks } from "../../src/network/node-networks.js";
import { quietLogger } from "../fixtures.js";

const { attributes } = await findNodeNetworks({}, quietLogger);

/** Runs the real plugins in new namespaces. The watch has no timer, so only an event of the kernel starts a repair. */
export function onNode(steps: string): string {
  const program = String.raw`import { execSync, spawn } from "node:child_process";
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
    run("mount -t tmpfs tmp /run; ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad");
    const logged = [], logger = { info: (message) => logged.push(message), warn: show };
    const { plugins } = await findNodeNetworks({}, logger), list = bridgeList({}, true), records = new Map();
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
    const operatorRules = { read: () => readState("/run/rules.json", "", logger), write: (rows) => writeState("/run/rules.json", rows) };
    const newWatch = () => new FirewallWatch({ plugins, lists: [list], networks: () => records, repairMarker: "/run/repair", operatorRules, clock, logger });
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
  return execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8", timeout: 150_000 });
}

export const missing = attributes["steppe.bridge.missing"] ?? missingPrograms("xtables-monitor", "conntrack");
