import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../test/support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../../test/support/prerequisite.js";

const missing = process.getuid() === 0 ? missingPrograms("unshare", "ip", "tc", "iptables") : "it needs root";

/** A node with the allocations `web` and `db`, which is also the router between the nodes `left` and `right`. */
const NODE = String.raw`import { execSync } from "node:child_process";
  import { writeFileSync } from "node:fs";
  import { FailClosed } from "./packages/client/dist/cluster-network/fail-closed.js";
  import { LinuxSetup } from "./packages/client/dist/cluster-network/node-setup.js";
  const run = (script, input) => String(execSync("set -e; " + script, { input }));
  const addresses = { web: "10.64.1.2", db: "10.64.1.3", left: "10.0.0.2", right: "10.0.0.3" };
  run("mount -t tmpfs tmp /run; mount -t tmpfs tmp /usr/local/sbin; ip link set lo up; ip address add 10.0.0.1 dev lo");
  writeFileSync("/proc/sys/net/ipv4/ip_forward", "1");
  for (const [name, address] of Object.entries(addresses))
    for (const command of ["netns add @", "link add veth@ up type veth peer eth0 netns @", "route add % dev veth@",
      "address add 10.0.0.1 dev veth@", "-n @ link set eth0 up", "-n @ address add % dev eth0",
      "-n @ route add default via 10.0.0.1 dev eth0 onlink"])
      run("ip " + command.replaceAll("@", name).replace("%", address));
  let setup = new LinuxSetup(console, new FailClosed("/run/providers/remover"));
  const apply = (AllowedFrom, webNamespace = "web") => setup.apply({
    layout: {
      range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1", common: {}, own: { Assigned: "10.64.1.0" },
      peers: [2, 3].map((n) => ({ Assigned: "10.64." + n + ".0", HostIP: "10.0.0." + n })), groups: new Map(),
      namespaces: new Map(["db", "web", "other"].map((Namespace, at) =>
        [Namespace, { Namespace, Assigned: String(at + 1), AllowedFrom: at === 0 ? AllowedFrom : [] }])),
    },
    underlay: { device: "vethleft", address: "10.0.0.1" }, connected: [],
    members: [[addresses.web, webNamespace], [addresses.db, "db"]]
      .map(([address, namespace]) => ({ address, namespace, declaredPorts: [], hostsFiles: [] })),
  });
  // A veth delivers a datagram before the sender's call returns.
  const arrives = (from, to, port = 7000) => {
    const counters = () => run("ip netns exec " + to + " grep Udp: /proc/net/snmp");
    const before = counters();
    run("ip netns exec " + from + " bash --norc -c 'echo >/dev/udp/" + addresses[to] + "/" + port + "'");
    return counters() !== before;
  };
  const refuse = (program, word) => writeFileSync("/usr/local/sbin/" + program,
    '#!/bin/sh\ninput=$(cat); case "$* $input" in *' + word + '*) echo unsupported >&2; exit 1; esac\n' +
    'printf "%s\\n" "$input" | ' + run("command -v " + program).trim() + ' "$@"', { mode: 0o755 });
  const show = console.log;`;

function onNode(steps: string): string[] {
  const program = `${NODE}\n try { ${steps} } finally { await setup.remove(); }`;
  const args = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program];
  const options = { cwd: ROOT, env: { PATH: process.env.PATH }, encoding: "utf8" } as const;
  return execFileSync("unshare", args, options).trim().split("\n");
}

unlessMissing(missing).describe("a node's firewall", () => {
  test.each([
    ["a withdrawn permission", "[]"],
    ["the permission of an address's earlier owner", '["web"], "other"'],
  ])("does not get back %s from a saved file", (_, change) => {
    const seen = onNode(`await apply(["web"]);
      const saved = run("iptables-save");
      run("iptables-restore", saved); show(arrives("web", "db"));
      await apply(${change});
      run("iptables-restore", saved); show(arrives("web", "db"));
      await apply(["web"]); show(arrives("web", "db"));`);
    expect(seen).toEqual(["true", "false", "true"]);
  });

  test("counts as incomplete after the flush of any one built-in chain", () => {
    const seen = onNode(`for (const chain of ["FORWARD", "PREROUTING -t nat"]) {
        await apply([]); const before = await setup.hasRules();
        run("iptables -F " + chain); show(before, await setup.hasRules());
      }`);
    expect(seen).toEqual(["true false", "true false"]);
  });

  test("drops invalid segments only if conntrack picks up connections that it does not know", () => {
    const seen = onNode(`const drops = () => apply([]).then(() => show(run("iptables-save").includes("INVALID")));
      await drops(); run("echo 0 >/proc/sys/net/netfilter/nf_conntrack_tcp_loose"); await drops();`);
    expect(seen).toEqual(["true", "false"]);
  });

  test("drops no permitted packet while a restarted agent changes the permissions", () => {
    const seen = onNode(`await apply(["*"]);
      setup.close(); setup = new LinuxSetup(console, new FailClosed("/run/providers/remover"));
      refuse("iptables-restore", "RETURN");
      await apply(["web"]).catch(() => show(arrives("web", "db")));`);
    expect(seen).toEqual(["true"]);
  });

  test("has a route instead of its filters after tc is uninstalled and the agent restarts", () => {
    const seen = onNode(`const tc = run("command -v tc").trim();
      await apply(["web"]);
      refuse("tc", "");
      setup.close(); setup = new LinuxSetup(console, new FailClosed("/run/providers/remover"));
      await apply(["web"]);
      run("timeout 60 sh -c 'while " + tc + " filter show dev vethdb egress | grep bpf; do sleep 0.1; done'");
      show(arrives("web", "db")); run("iptables -t mangle -F"); show(arrives("web", "db"));`);
    expect(seen).toEqual(["true", "false"]);
  });

  test("stays closed without its agent under saved rules of 0.2.0", () => {
    const seen = onNode(`await apply([]);
      run("iptables -t mangle -F; iptables -F; iptables -A STEPPE-NET-OUTPUT -j REJECT");
      writeFileSync("/usr/local/sbin/sleep", "#!/bin/sh\\ntouch /run/checked; exec /bin/sleep 1", { mode: 0o755 });
      setup.close();
      run("timeout 60 sh -c 'until [ -e /run/checked ]; do /bin/sleep 0.1; done'");
      show(arrives("web", "db"));`);
    expect(seen).toEqual(["false"]);
  });

  test.each([
    ["the remover is killed after the agent", 'setup.close(); kill("stepp[e]-filter");'],
    ["the supervisor is killed after the agent", 'setup.close(); kill("filter-superviso[r]");'],
    ["the supervisor is killed before the agent", 'await killSupervisor(); setup.close(); kill("stepp[e]-filter");'],
    [
      "both are killed",
      'setup.close(); kill("filter-superviso[r]"); kill("stepp[e]-filter"); run("/run/providers/remover fingerprint");',
    ],
  ])("has no filters for 0.2.0 although %s", (_, steps) => {
    const seen = onNode(`const until = (command) => run("timeout 60 sh -c 'until " + command + "; do sleep 0.1; done'");
      const find = (name) => "pgrep --ns $$ --nslist net -f " + name;
      const kill = (name) => { until(find("stepp[e]-filter")); run("kill -9 $(" + find(name) + " -o)"); };
      async function killSupervisor() {
        const removers = () => run(find("stepp[e]-filter") + " -o || true");
        until(find("stepp[e]-filter"));
        const first = removers();
        kill("filter-superviso[r]");
        for (let tries = 0; tries < 600 && removers() === first; tries++) await new Promise((go) => setTimeout(go, 100));
      }
      await apply(["web"]); ${steps}
      run("iptables -t mangle -F; iptables -F; iptables -A STEPPE-NET-OUTPUT -j REJECT"); show(arrives("web", "db"));
      run("ip neighbor del 10.64.1.0 dev steppe-vxlan");
      until("! tc filter show dev vethdb egress | grep bpf"); show(arrives("web", "db"));`);
    expect(seen).toEqual(["false", "true"]);
  });

  test("keeps its device groups after a single failed write", () => {
    const seen =
      onNode(`writeFileSync("/usr/local/sbin/iptables-restore", '#!/bin/sh\\nrm "$0"; exit 1', { mode: 0o755 });
      await apply(["web"]); show(run("iptables-save").includes("devgroup"));`);
    expect(seen).toEqual(["true"]);
  });

  test("reports a kernel without the match devgroup, and keeps its allocations connected", () => {
    const seen = onNode(`refuse("iptables-restore", "devgroup");
      for (const allowed of [["web"], []]) { await apply(allowed); show(arrives("web", "db")); }
      show(setup.filterFailure);
      run("rm /usr/local/sbin/iptables-restore"); await apply([]); show(setup.filterFailure);`);
    expect(seen).toEqual(["true", "false", expect.stringContaining("needs the iptables match devgroup"), "undefined"]);
  });

  test.each([
    ["everything", ""],
    ["no policy routing", 'refuse("ip", "rule");'],
    ["no tc", 'refuse("tc", "bpf");'],
  ])("forwards other nodes' packets, and is closed without its rules, with %s", (_, kernel) => {
    const seen = onNode(`${kernel} await apply(["web"]);
      show(setup.filterFailure, arrives("web", "db"), arrives("right", "left", 4649));
      run("iptables -t mangle -F");
      show(arrives("web", "db"), arrives("web", "left", 4649), arrives("right", "left"));`);
    expect(seen).toEqual(["undefined true true", "false false true"]);
  });

  test("reports that it has neither, and keeps its allocations connected", () => {
    const seen = onNode(`refuse("ip", "rule"); refuse("tc", "bpf"); await apply(["web"]);
      show(setup.filterFailure); show(arrives("web", "db"));`);
    expect(seen).toEqual([expect.stringMatching(/or policy routing: .*unsupported/), "true"]);
  });
});
