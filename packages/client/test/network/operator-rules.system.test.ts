import { expect, test } from "@jest/globals";

import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { missing, onNode } from "./firewall-node.js";

/** Another machine has the addresses 192.0.2.2 to 192.0.2.4. `admitted` lists those that reach the allocation. */
const SETUP = String.raw`await add("a", [8001]);
  run("ip netns add other; ip link add wire up type veth peer name eth0 netns other; ip address add 192.0.2.1/24 dev wire");
  run("for at in 2 3 4; do ip -n other address add 192.0.2.$at/24 dev eth0; done; ip -n other link set eth0 up");
  const serve = "require('net').createServer((one) => one.end()).listen(80, console.log); process.stdin.resume().on('end', process.exit)";
  const server = spawn("ip", ["netns", "exec", idOf("a"), process.execPath, "-e", serve]);
  await new Promise((listens) => server.stdout.once("data", listens));
  const call = "import socket, sys; socket.create_connection(('192.0.2.1', 8001), 20, (sys.argv[1], 0))";
  const admitted = () => run('for at in 2 3 4; do ip netns exec other python3 -c "' + call + '" 192.0.2.$at 2>/dev/null && printf $at; done; true');
  const warnings = []; logger.warn = (message) => warnings.push(message);
  // The first check may have begun earlier.
  const check = async () => { for (const _ of [1, 2]) { watch.check(); await watch.idle(); } };
  const repaired = async () => { await until(() => /published-ports[^]*--dport 8001/.test(run("iptables -S; iptables -t nat -S"))); await check(); };
  const hasCopy = () => run("iptables-save").includes("STEPPE-OLD");
  const DENY = "-p tcp -j REJECT --reject-with tcp-reset";
  const allow = (at) => "iptables -A DOCKER-USER -s 192.0.2." + at + " -j RETURN; ";`;

const withRules = (rules: string, steps: string): string =>
  onNode(`${SETUP}; run(${rules}); await startWatch(); await check(); ${steps}; server.stdin.end();`);

const ONLY_SECOND = `allow(2) + "iptables -A DOCKER-USER " + DENY`;

unlessMissing(missing).describe("a port that the operator has closed", () => {
  test("stays closed while a script pauses after its flush, and then follows the new rules", () => {
    const rules = `"iptables -N CLOSED; iptables -A CLOSED " + DENY + "; iptables -A NOMAD-ADMIN -s 192.0.2.4 -j CLOSED; " +
      "iptables -A DOCKER-USER -s 192.0.2.3 -g CLOSED; iptables -A DOCKER-USER -j RETURN"`;
    const steps = `show(admitted()); run(FLUSH); await repaired(); show(admitted(), warnings.length);
      run(allow(3) + "iptables -A DOCKER-USER " + DENY); await check(); show(admitted());
      skippedMs += 300_000; await check(); show(admitted(), hasCopy())`;
    expect(withRules(rules, steps)).toBe("2\n2 1\n3\n3 false\n");
  });

  test("stays closed if the script pauses between its rules, also through a restart of the agent", () => {
    const steps = `run(FLUSH + "; iptables -N DOCKER-USER; " + allow(2) + "iptables -A DOCKER-USER -j RETURN");
      await repaired(); show(admitted());
      await watch.stop(); watch = newWatch(); await startWatch(); await check(); show(admitted());
      skippedMs += 300_000; await check(); show(admitted(), hasCopy())`;
    expect(withRules(ONLY_SECOND, steps)).toBe("2\n2\n234 false\n");
  });

  test("stays closed if the agent dies after each step of recording the rules, copying them and ending the copy", () => {
    const steps = `const phase = (skipMs) => {
        const seen = new Set(), deaths = restartAfterEachChange(() => seen.add(admitted() || "none"), skipMs);
        show([...seen].join(), deaths > 1, hasCopy());
      };
      run(${ONLY_SECOND}); phase();
      run(FLUSH); phase();
      run(allow(3) + "iptables -A DOCKER-USER " + DENY); phase(300_000)`;
    // Each line has who was admitted after a death, whether several agents have died, and whether a copy is left.
    const output = onNode(`${SETUP}; ${steps}; server.stdin.end();`, 600_000);
    expect(output).toBe("2 true false\nnone,2 true true\n3 true false\n");
  });

  test("is closed before the plugins publish it for a new allocation", () => {
    const steps = `const count = (text) => run("iptables-save").split(text).length - 1, addAll = plugins.add.bind(plugins);
      plugins.add = (one) => addAll(one, async () => count("--dport 8002") > 0 && show(count("-j DOCKER-USER")));
      await add("b", [8002])`;
    // Each of the two allocations has a jump of its own.
    expect(withRules(ONLY_SECOND, steps)).toBe("2\n");
  });

  test("stays closed if an allocation starts after a flush that the agent has not noticed", () => {
    const steps = `await watch.stop(); run("iptables -F"); await add("b", [8002]); show(hasCopy());
      watch = newWatch(); await startWatch(); await repaired(); show(admitted())`;
    expect(withRules(ONLY_SECOND, steps)).toBe("true\n2\n");
  });

  test("stays closed if its rule is new, and the agent restarts right after the flush", () => {
    const steps = `run(${ONLY_SECOND}); await until(() => run("cat /run/rules.json 2>&1; true").includes("REJECT"));
      await watch.stop(); run(FLUSH); watch = newWatch(); await startWatch(); await repaired(); show(admitted())`;
    expect(withRules(`"true"`, steps)).toBe("2\n");
  });

  test("stays closed if the agent's record of the rules is damaged while the agent is stopped", () => {
    const steps = `await watch.stop(); run("truncate -s 20 /run/rules.json; " + FLUSH);
      watch = newWatch(); await startWatch(); await repaired(); show(admitted())`;
    expect(withRules(ONLY_SECOND, steps)).toBe("2\n");
  });

  test("loses its copy when the rules are back, or when the operator deletes the jump", () => {
    const steps = `const flush = async () => { run("iptables -F; iptables -t nat -F; iptables -A DOCKER-USER -s 192.0.2.2 -j RETURN"); await repaired(); };
      await flush(); show(hasCopy()); run("iptables -A DOCKER-USER " + DENY); await check(); show(hasCopy());
      await flush(); run("iptables -D DOCKER-USER -j STEPPE-OLD-1"); await check(); show(admitted(), hasCopy())`;
    expect(withRules(ONLY_SECOND, steps)).toBe("true\nfalse\n234 false\n");
  });

  test.each([
    ["deletes the rule", `run("iptables -D DOCKER-USER " + DENY); await check()`],
    [
      "loads a file with other rules",
      `run("printf '%s\\\\n' '*nat' COMMIT '*filter' ':DOCKER-USER -' '-A DOCKER-USER -s 192.0.2.9 -j DROP' COMMIT | iptables-restore");
       await repaired()`,
    ],
  ])("opens at once when the operator %s", (_, change) => {
    expect(withRules(ONLY_SECOND, `${change}; show(admitted(), hasCopy())`)).toBe("234 false\n");
  });
});
