// Reloads of the real Caddy in which a step comes late, as on an overloaded machine. The ports 80 and 443 and the
// firewall are those of this file's own network.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { missingPrograms, missingRoot, unlessMissing } from "../../../../../test/support/prerequisite.js";
import { IS_RELEASE } from "../../../../../test/support/search.js";
import { until } from "../../../../../test/support/until.js";
import { DRAIN_MS } from "../../../src/https/caddy-configuration.js";
import { PortSwitch } from "../../../src/https/port-switch.js";
import { listensOn, type OwnAddresses } from "../../../src/https/proxy-listeners.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../../fixtures.js";

/** A hold leaves out the loopback of IPv4. */
const ADDRESS = "192.0.2.1";
const REQUEST = "GET / HTTP/1.0\r\n\r\n";
const RULE_WITH_ADDRESS = ["INPUT", "-d", ADDRESS, "-p", "udp", "-j", "DROP"];

/** A distant caller, whose request comes some time after Caddy has accepted the connection. */
async function call(): Promise<string> {
  const socket = connect(443, ADDRESS);
  const response = text(socket).catch(String);
  socket.once("connect", () => void sleep(200).then(() => socket.write(REQUEST)));
  return (await response).split("\r\n\r\n").at(-1) || "closed without a response";
}

/** Starts a call every 25 ms during the work, and returns the failures. */
async function failuresDuring(work: () => Promise<unknown>): Promise<string[]> {
  const calls = [call()];
  const timer = setInterval(() => calls.push(call()), 25);
  await work().finally(() => clearInterval(timer));
  return (await Promise.all(calls)).filter((outcome) => outcome !== "ok");
}

const rules = (): string => execFileSync("iptables-save", { encoding: "utf8" });
const wildcardCount = (): number =>
  execFileSync("ss", ["-Hltn"], { encoding: "utf8" }).match(/(\*|0\.0):(80|443) /g).length;
const isDirecting = (): boolean => /--date(start|stop)/.test(rules());

unlessMissing(missingRoot ?? missingPrograms("caddy", "ss", "iptables")).describe("a switch", () => {
  let directory: string, ports: PortSwitch, caddy;

  /** Without addresses, it ends without a delay, like the configuration of 0.2.0. */
  function configure(addresses: OwnAddresses, handler = "static_response"): void {
    const server = (port: number) => ({
      listen: ["", ...addresses].map((one) => `${one.includes(":") ? `[${one}]` : one}:${port}`),
      automatic_https: { disable: true },
      routes: [{ handle: [{ handler, body: "ok" }] }],
    });
    const delay = addresses.length > 0 && { shutdown_delay: `${DRAIN_MS}ms` };
    // Caddy would use TLS on its `https_port`.
    const http = { https_port: 1, servers: { plain: server(80), secure: server(443) }, ...delay };
    const file = join(directory, "caddy.json");
    writeFileSync(`${file}~`, JSON.stringify({ admin: { disabled: true }, apps: { http } }));
    renameSync(`${file}~`, file);
  }

  async function start(from: OwnAddresses): Promise<OwnAddresses> {
    configure(from);
    const options = { cwd: directory, env: { PATH: process.env.PATH, HOME: directory } };
    caddy = spawn("caddy", ["run", "--watch", "--config", "caddy.json"], options);
    let log = "";
    caddy.stderr.on("data", (chunk) => (log += chunk));
    await until(() => log.includes("watching config file"), "Caddy");
    return ports.freeAddresses(from);
  }

  async function freezeFor(durationMs: number, meanwhile: () => unknown): Promise<void> {
    caddy.kill("SIGSTOP");
    await Promise.all([meanwhile(), sleep(durationMs).then(() => caddy.kill("SIGCONT"))]);
  }

  async function reloaded(to: OwnAddresses): Promise<void> {
    await until(async () => (await listensOn(to)) && wildcardCount() === 2, "the reload");
    await until(() => !isDirecting(), "the end of the switch");
  }

  /** Returns a function that moves the agent's monotonic clock forward. */
  async function useSkippingClock(): Promise<(ms: number) => void> {
    let skippedMs = 0;
    ports = new PortSwitch({ ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs }, console);
    await ports.prepare();
    return (ms) => void (skippedMs += ms);
  }

  /** Resolves when the agent has renewed or removed its rule. */
  async function nextRule(): Promise<void> {
    const ruleEnd = () => /--date(?:start|stop) (\S+)/.exec(rules())?.[1];
    const before = ruleEnd();
    await until(() => before === undefined || ruleEnd() !== before, "the next rule");
  }

  async function forbidDiversion(): Promise<void> {
    execFileSync("iptables", ["-A", ...RULE_WITH_ADDRESS]);
    await ports.prepare();
    expect(ports.canDivert).toBe(false);
  }

  beforeEach(async () => {
    execFileSync("ip", ["-batch", "-"], {
      input: `link add eth9 type veth peer eth8\nlink set eth8 up\nlink set eth9 up\naddress add ${ADDRESS} dev eth9\n`,
    });
    directory = await temporaryDirectory();
    ports = new PortSwitch(systemClock, console);
    await ports.prepare();
  });
  afterEach(async () => {
    await ports.close();
    await ports.remove();
    execFileSync("iptables", ["-F", "INPUT"]);
    execFileSync("ip", ["link", "delete", "eth9"]);
    if (caddy?.kill("SIGKILL")) await once(caddy, "close");
    await removeTemporaryDirectories();
  });

  test("loses no call if Caddy is late with its first reload", async () => {
    const to = await start([]);
    const failures = await failuresDuring(async () => {
      await ports.begin([], to);
      await freezeFor(8000, () => configure(to));
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("lets a stalled Caddy serve the calls that it has got before the hold", async () => {
    const to = await start([]);
    caddy.kill("SIGSTOP");
    const waiting = connect(443, ADDRESS);
    const response = text(waiting).catch(String);
    await once(waiting, "connect");
    await freezeFor(2500, async () => {
      // As in a handshake, the caller can send its request only after Caddy has run.
      void sleep(2800).then(() => waiting.write(REQUEST));
      await ports.begin([], to);
      configure(to);
    });
    expect(await response).toMatch(/ok$/);
    await reloaded(to);
  });

  test.each([
    ["a hold", false],
    ["a diversion", true],
  ])("keeps %s until the last of the old listeners has closed", async (_, hasAddresses) => {
    const from = hasAddresses ? ports.freeAddresses([]) : [];
    const to = await start(from);
    // Caddy closes its listeners one by one. A second process stands for the one on port 443 that it closes last.
    const args = ["respond", "--listen", ":443", "ok"];
    const last = spawn("caddy", args, { env: { PATH: process.env.PATH, HOME: directory }, stdio: "ignore" });
    try {
      await until(() => wildcardCount() === 3, "the last listener");
      await ports.begin(from, to);
      configure(to);
      await until(async () => (await listensOn(to)) && wildcardCount() === 3, "the other listeners to close");
      await sleep(1000);
      expect(isDirecting()).toBe(true);
    } finally {
      last.kill("SIGKILL");
      await once(last, "close");
    }
    await reloaded(to);
  });

  test("holds no connection while the agent prepares the reload", async () => {
    const to = await start([]);
    const preparation = sleep(500).then(() => expect(isDirecting()).toBe(false));
    await ports.begin([], to, preparation);
    await preparation;
    expect(isDirecting()).toBe(true);
  });

  test("postpones a first reload if the agent has stalled for longer than its hold", async () => {
    const skip = await useSkippingClock();
    const to = await start([]);
    const begun = ports.begin([], to);
    await until(isDirecting, "the hold");
    skip(9000);
    expect(await begun).toBe(false);
    expect(await ports.begin([], to)).toBe(true);
  });

  // These wait for the limits.
  if (!IS_RELEASE) return;

  test("postpones a first reload while Caddy hangs, and loses no call", async () => {
    const to = await start([]);
    const failures = await failuresDuring(async () => {
      caddy.kill("SIGSTOP");
      expect(await ports.begin([], to)).toBe(false);
      await until(() => !isDirecting(), "the end of the hold");
      caddy.kill("SIGCONT");
      expect(await ports.begin([], to)).toBe(true);
      configure(to);
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test.each(["in its drain", "before its first reload"])("holds for as long as Caddy hangs %s", async (when) => {
    const skip = await useSkippingClock();
    await forbidDiversion();
    const from = when === "in its drain" ? ports.freeAddresses([]) : [];
    const to = await start(from);
    await ports.begin(from, to);
    if (from.length === 0) caddy.kill("SIGSTOP");
    configure(to);
    if (from.length > 0) await until(() => listensOn(to), "the new listeners");
    caddy.kill("SIGSTOP");
    await nextRule();
    skip(60_000);
    await nextRule();
    const failures = await failuresDuring(async () => {
      await nextRule();
      expect(isDirecting()).toBe(true);
      caddy.kill("SIGCONT");
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("diverts for as long as Caddy hangs, but not for ever if it serves and does not reload", async () => {
    const skip = await useSkippingClock();
    const from = ports.freeAddresses([]);
    const to = await start(from);
    caddy.kill("SIGSTOP");
    await ports.begin(from, to);
    skip(600_000);
    await nextRule();
    await nextRule();
    expect(isDirecting()).toBe(true);
    caddy.kill("SIGCONT");
    await until(() => (skip(1000), !isDirecting()), "the end of the diversion");
  });

  test("holds instead, if a new rule forbids the diversion before Caddy has reloaded", async () => {
    const from = ports.freeAddresses([]);
    const to = await start(from);
    await ports.begin(from, to);
    execFileSync("iptables", ["-A", ...RULE_WITH_ADDRESS]);
    await until(() => !isDirecting(), "the end of the diversion");
    const failures = await failuresDuring(async () => {
      configure(to);
      await until(() => rules().includes("--datestop"), "the hold");
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("loses no call if the reload comes after the next change is allowed", async () => {
    const from = ports.freeAddresses([]);
    const to = await start(from);
    await ports.begin(from, to);
    await sleep(24_000);
    await ports.idle();
    const failures = await failuresDuring(async () => {
      configure(to);
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("loses no call in the reload after one that Caddy has refused", async () => {
    const from = ports.freeAddresses([]);
    const refused = await start(from);
    await ports.begin(from, refused);
    configure(refused, "unknown");
    await ports.idle();
    const to = ports.freeAddresses([...from, ...refused]);
    const failures = await failuresDuring(async () => {
      await ports.begin(refused, to);
      configure(to);
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("loses no call without a diversion, if Caddy is late with the end of its drain", async () => {
    await forbidDiversion();
    const from = ports.freeAddresses([]);
    const to = await start(from);
    const failures = await failuresDuring(async () => {
      await ports.begin(from, to);
      configure(to);
      await until(() => listensOn(to), "the new listeners");
      await sleep(1000);
      await freezeFor(8000, () => undefined);
      await reloaded(to);
    });
    expect(failures).toEqual([]);
  });

  test("holds before a reload without a diversion, and not for ever if the agent dies", async () => {
    await forbidDiversion();
    const from = ports.freeAddresses([]);
    await ports.begin(from, await start(from));
    // An agent that has closed changes no rule.
    await ports.close();
    expect(rules()).toContain("--datestop");
    expect(await call()).toBe("ok");
  });

  test("ends the hold early if Caddy serves and does not reload", async () => {
    // No limit in time can end it.
    ports = new PortSwitch({ ...systemClock, monotonicMs: () => 0 }, console);
    await ports.prepare();
    const to = await start([]);
    await ports.begin([], to);
    configure(to, "unknown");
    await until(() => !isDirecting(), "the end of the hold");
    expect(await call()).toBe("ok");
  });

  test.each(["first", "later"])("ends the hold within 15 seconds if Caddy hangs before a %s reload", async (which) => {
    if (which === "later") await forbidDiversion();
    const from = which === "later" ? ports.freeAddresses([]) : [];
    const to = await start(from);
    caddy.kill("SIGSTOP");
    const ready = ports.begin(from, to);
    await until(isDirecting, "the hold");
    const limitMs = Date.now() + 15_000;
    await ready;
    // The rule's own end counts, because the agent may be slow to remove it.
    await until(() => {
      const end = /--datestop (\S+)/.exec(rules())?.[1];
      if (end) expect(Date.parse(`${end}Z`)).toBeLessThanOrEqual(limitMs);
      return !end;
    }, "the end of the hold");
    caddy.kill("SIGCONT");
    expect(await call()).toBe("ok");
  });
});
