import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../../test/support/manual/blocks.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { findNodeNetworks } from "../../src/network/node-networks.js";
import { quietLogger } from "../fixtures.js";

const { attributes } = await findNodeNetworks({}, quietLogger);

/** Starts a shell named `nomad` with its own mounts. `lease` asks the real plugin for an address there. */
function besideNomad(setup: string, steps: string): string {
  const program = String.raw`import { execSync, spawn } from "node:child_process";
    import { once } from "node:events";
    import { systemClock as clock } from "@steppe/shared";
    import { bridgeList } from "./packages/client/dist/network/node-networks.js";
    import { isLeasedByNomad, NomadLeases } from "./packages/client/dist/network/nomad-leases.js";
    const run = (script, input) => String(execSync(script, { input })).trim();
    run("for one in /run /var/lib /usr/local/sbin; do mount -t tmpfs tmp $one; done");
    run("cp /bin/sh /usr/local/sbin/nomad; mkdir -p /run/cni/nomad /var/lib/other");
    const list = bridgeList({}), show = console.log;
    const older = { attachment: { list }, result: { ips: [{ address: "172.26.64.2/20" }] } };
    const create = () => new NomadLeases({ list, networks: () => [["a", older]], clock, logger: { warn: () => show("warning") } });
    const check = () => create().run();
    const nomad = spawn("unshare", ["-m", "/usr/local/sbin/nomad", "-c", "${setup}; echo; read _"]);
    await once(nomad.stdout, "data");
    const inside = (script, input) => run("nsenter -m -t " + nomad.pid + " sh -c '" + script + "'", input);
    const lease = (id) => JSON.parse(inside(
      "PATH=/opt/cni/bin:/usr/lib/cni CNI_PATH=/ CNI_NETNS=/none CNI_IFNAME=eth0 CNI_COMMAND=ADD CNI_CONTAINERID=" + id + " host-local",
      JSON.stringify({ ...list, ...list.plugins[0] }))).ips[0].address;
    try { ${steps} } finally { nomad.kill(); }`;
  const args = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program];
  return execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8" });
}

unlessMissing(attributes["steppe.bridge.missing"]).describe("a Nomad that starts beside a node", () => {
  test("skips the address of an older allocation, and the pool", () => {
    const steps = `await check(); show(lease("a"));
      inside("printf 172.26.75.254 >/run/cni/nomad/last_reserved_ip.0"); show(lease("b"), lease("c"));`;
    expect(besideNomad("mount -t tmpfs tmp /run", steps)).toBe("172.26.64.3/20\n172.26.75.255/20 172.26.64.4/20\n");
  });

  test("is found when a process that the agent has seen becomes it", () => {
    const entryPoint = "exec /bin/sh -c 'echo; read _; exec /usr/local/sbin/nomad -s'";
    const steps = `const leases = create(); leases.stop(); await leases.run();
      nomad.stdin.write("\\necho\\n"); await once(nomad.stdout, "data"); await leases.run(); show(lease("a"));`;
    expect(besideNomad(`mount -t tmpfs tmp /run; ${entryPoint}`, steps)).toBe("172.26.64.3/20\n");
  });

  test("keeps what it has leased in the pool before the node's first allocation", () => {
    const steps = `run("rm -r /run/cni"); lease("a"); inside("printf 172.26.76.6 >/run/cni/nomad/last_reserved_ip.0");
      lease("b"); const leases = create(); await leases.prepare();
      show(leases.has("172.26.76.7"), leases.has("172.26.76.8"), lease("c"), run("ls /run/cni"));`;
    expect(besideNomad("mount -t tmpfs tmp /run", steps)).toBe("true false 172.26.64.3/20 nomad\n");
  });

  test("keeps an address that it was faster to take, and the allocation is told", () => {
    const steps = `run("touch /run/cni/nomad/172.26.64.2"); lease("nomads"); const leases = create();
      leases.onDuplicate.set("a", () => show(leases.isDuplicated("a", "172.26.64.2"))); await leases.run(); leases.stop();
      for (const id of ["nomads", "ended"]) show(await isLeasedByNomad(id, "172.26.64.2"));`;
    expect(besideNomad("mount -t tmpfs tmp /run", steps)).toBe("warning\ntrue\ntrue\nfalse\n");
  });

  test("gets no reservations in leases that it shares with the node", () => {
    expect(besideNomad("true", 'await check(); show(run("ls /run/cni/nomad | wc -l"));')).toBe("0\n");
  });

  test("cannot lead the agent elsewhere with a symlink", () => {
    const setup = "mount -t tmpfs tmp /run; ln -s /var/lib/other /run/cni";
    expect(besideNomad(setup, 'await check(); show(run("ls /var/lib/other | wc -l"));')).toBe("warning\n0\n");
  });
});
