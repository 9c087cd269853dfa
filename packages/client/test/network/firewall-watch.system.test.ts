import { expect, test } from "@jest/globals";

import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { missing, onNode } from "./firewall-node.js";

unlessMissing(missing).describe("a reload of the firewall", () => {
  test("costs one run of the plugins for each kind of allocation, and leaves the same rules", () => {
    const steps = `await add("a", [8001]); await add("b", [8002]); await add("c", [8003, 8004, 8005, 8006]);
      await add("d", [8007], "127.0.0.1"); await add("e", [8008], "127.0.0.1"); await add("f", [8009]);
      await startWatch(); await remove("f");
      const before = rules(); run(FLUSH); await until(() => rules() === before); await watch.stop();
      show(rules() === before, logged.filter((line) => line.includes("an allocation's missing")).length);
      for (const name of "abcde") await remove(name);
      show(/172.26|CNI-DN/.test(rules()));`;
    expect(onNode(steps)).toBe("true 2\nfalse\n");
  });

  test("by a slow script is not disturbed by the checks that callers and the timer start", () => {
    const steps = `await add("a", [8001]); run("iptables -A NOMAD-ADMIN -j DROP");
      await startWatch(); run("iptables -F"); await until(() => watch.isReloading);
      const rest = "sleep 3; iptables -X; iptables -N NOMAD-ADMIN; iptables -A NOMAD-ADMIN -j DROP";
      const script = spawn("sh", ["-ec", rest]);
      await until(() => watch.check() ?? script.exitCode !== null);
      await until(() => run("iptables-save").includes("steppe-published-ports")); show(script.exitCode);`;
    expect(onNode(steps)).toBe("0\n");
  });

  test("by a slow script is not disturbed by an allocation that starts", () => {
    const steps = `await add("a", [8001]); run("iptables -A NOMAD-ADMIN -j DROP");
      await startWatch(); run("iptables -F"); await until(() => watch.isReloading);
      const rest = "sleep 3; iptables -X; iptables -N NOMAD-ADMIN; iptables -A NOMAD-ADMIN -j DROP";
      const script = spawn("sh", ["-ec", rest]);
      await add("b", [8002]); await until(() => script.exitCode !== null);
      show(script.exitCode, rules().includes("--dport 8002"));`;
    expect(onNode(steps)).toBe("0 true\n");
  });

  test("by a script is not disturbed either if its flush has too many events for the monitor", () => {
    const steps = `await add("a", [8001]);
      run("(echo '*filter'; seq -f '-A INPUT -p tcp --dport %g' 5000; echo COMMIT) | iptables-restore --noflush");
      await startWatch();
      const rest = "for at in $(seq 30); do iptables -A INPUT; sleep 0.1; done; iptables -X; iptables -N NOMAD-ADMIN";
      const script = spawn("sh", ["-ec", "iptables -F; " + rest]);
      await until(() => script.exitCode !== null);
      await until(() => run("iptables-save").includes("steppe-published-ports")); show(script.exitCode);`;
    expect(onNode(steps)).toBe("0\n");
  });

  test("from an old file does not leave a port with an ended allocation", () => {
    const steps = `await add("a", [8001]); run("iptables-save >/run/saved"); await remove("a"); await add("b", [8001]);
      await startWatch(); run("iptables-restore </run/saved");
      await until(() => run("iptables-save").includes("--to-destination 172.26.64.3:80"));
      show(rules().includes(idOf("a")));`;
    expect(onNode(steps)).toBe("false\n");
  });

  test("ends the connections that an old rule has led to the next holder of its address", () => {
    const steps = `await add("a", [8001, 8002]); run("iptables-save >/run/saved"); await remove("a");
      run("rm /run/cni/nomad/last_reserved_ip.*"); await add("b", [8002]); run("iptables-restore </run/saved");
      const socket = createSocket("udp4");
      await new Promise((sent) => socket.send("?", 8001, "172.26.64.1", sent)); socket.close();
      for (const port of [8001, 8002])
        run("conntrack -I -p tcp -s 192.0.2.2 -d 172.26.64.1 --sport " + port + " --dport " + port + " -g 172.26.64.2:80 --state ESTABLISHED -t 600 2>&1");
      const ports = () => run("conntrack -L -r 172.26.64.2 2>&1").match(/(?<=dport=)\\d+(?=.*src)/g).sort().join();
      show(ports()); await startWatch(); await watch.stop(); show(ports());`;
    expect(onNode(steps)).toBe("8001,8001,8002\n8002\n");
  });

  test("is not assumed at a start because another address has UDP flows with a published port", () => {
    const steps = `await add("a", [8001]); await add("b", [8002], "172.26.64.1");
      for (const to of ["172.26.64.1 --dport 8001 -g 172.26.64.2:80", "192.0.2.3 --dport 8001", "127.0.0.53 --dport 8002"])
        run("conntrack -I -p udp -s 192.0.2.2 --sport 9 -t 600 -d " + to + " 2>&1");
      const deleteFlows = plugins.deleteStaleFlows.bind(plugins); let checked = 0;
      plugins.deleteStaleFlows = (...args) => deleteFlows(...args).then(() => checked++);
      await startWatch(); await until(() => checked === 2); show(run("conntrack -L -p udp 2>&1 | grep -c ^udp"));`;
    expect(onNode(steps)).toBe("3\n");
  });

  const server =
    "require('dgram').createSocket('udp4', () => process.exit(7)).bind(80); process.stdin.resume().on('end', process.exit)";

  test.each(["172.26.64.1", "192.0.2.7"])("does not cut off UDP to %s if the agent dies in the repair", (address) => {
    const steps = `await add("a", [8001]); const before = rules(); run("ip route add local 192.0.2.0/24 dev nomad src 172.26.64.1");
      const server = spawn("ip", ["netns", "exec", idOf("a"), process.execPath, "-e", "${server}"]);
      const socket = createSocket("udp4"); run("iptables -t nat -I OUTPUT -j ACCEPT");
      await new Promise((sent) => socket.send("?", 8001, "${address}", sent)); run("iptables -t nat -D OUTPUT 1");
      show(run("conntrack -L -p udp -r ${address} 2>&1").includes("dport=8001")); await startWatch();
      await until(() => socket.send("?", 8001, "${address}") ?? server.exitCode);
      socket.close(); await watch.stop(); show(server.exitCode, rules() === before);`;
    expect(onNode(steps)).toBe("true\n7 true\n");
  });

  test("does not cut off UDP either if the agent ends in the repair on a node that cannot list flows", () => {
    const steps = `await add("a", [8001]); await add("b", [8002]); await startWatch();
      const restore = plugins.restoreCopies.bind(plugins);
      run("mount --bind /bin/false $(command -v conntrack)");
      const files = (await import("node:fs")).promises, { readFile } = files;
      files.readFile = (file, ...rest) => readFile(file === "/proc/net/nf_conntrack" ? "/run/absent" : file, ...rest);
      (await import("node:module")).syncBuiltinESMExports();
      let stopped; plugins.restoreCopies = (copies) => restore(copies).then(() => void (stopped = watch.stop()));
      const server = spawn("ip", ["netns", "exec", idOf("b"), process.execPath, "-e", "${server}"]);
      const socket = createSocket("udp4"); run("iptables -t nat -F; iptables -t nat -A OUTPUT -d 192.0.2.9 -j REDIRECT");
      await until(() => socket.send("?", 8002, "172.26.64.1") ?? stopped); await stopped; show(server.exitCode);
      watch = newWatch(); await startWatch();
      await until(() => socket.send("?", 8002, "172.26.64.1") ?? server.exitCode);
      await until(() => !run("ls /run").includes("repair")); socket.close(); show(server.exitCode);`;
    expect(onNode(steps)).toBe("null\n7\n");
  });

  test("does not cut off a UDP flow that begins while the rules are missing", () => {
    const steps = `await add("a", [8001]); await add("b", [8002]); await startWatch();
      const server = spawn("ip", ["netns", "exec", idOf("b"), process.execPath, "-e", "${server}"]);
      const socket = createSocket("udp4"); run("iptables -t nat -F; iptables -t nat -A OUTPUT -d 192.0.2.9 -j REDIRECT");
      await until(() => socket.send("?", 8002, "172.26.64.1") ?? server.exitCode);
      socket.close(); show(server.exitCode);`;
    expect(onNode(steps)).toBe("7\n");
  });
});
