import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { afterAll, expect, test } from "@jest/globals";
import { freePorts } from "../../../test/support/ports.js";

/** A link named `nomad`, as other people's test helpers start a server. Needs the build. */
const directory = mkdtempSync(join(tmpdir(), "steppe-nomad-"));
const nomad = join(directory, "nomad");
symlinkSync(fileURLToPath(new URL("../bin/steppe.js", import.meta.url)), nomad);
let agent: ChildProcess | undefined;

afterAll(() => {
  if (agent?.exitCode === null) agent.kill("SIGKILL");
  rmSync(directory, { recursive: true, force: true });
});

test("-version names the Nomad that it stands for", () => {
  const out = execFileSync(process.execPath, [nomad, "-version"], { encoding: "utf8" });
  expect(out).toMatch(/^Nomad v1\.\d+\.\d+\nSteppe v\d+\.\d+\.\d+\n(Revision [0-9a-f]{8}(\.dirty)?\n)?$/);
});

/** What helpers ask until it is there: null while nobody answers. */
async function asked(address: string, path: string): Promise<unknown> {
  const answer = await fetch(address + path).catch(() => undefined);
  return answer?.ok === true ? ((await answer.json()) as unknown) : null;
}

test("a helper's server: agent -dev -config FILE, ready when there is a leader and a node, gone after SIGINT", async () => {
  const [http, rpc, serf] = [await freePorts(), await freePorts(), await freePorts()];
  const file = join(directory, "nomad.json");
  const log = join(directory, "nomad.log");
  // What such helpers write, whether they need it or not.
  const configuration = {
    ...{ name: "node-test", region: "global", data_dir: join(directory, "data"), log_level: "DEBUG", log_file: log },
    ...{ disable_update_check: true, bind_addr: "127.0.0.1", ports: { http, rpc, serf } },
    ...{
      server: { enabled: true, bootstrap_expect: 1 },
      client: { enabled: true, options: { "test.tighten": "true" } },
    },
    ...{
      vault: { enabled: false, allow_unauthenticated: true },
      consul: { auto_advertise: false },
      acl: { enabled: false },
    },
    ...{ telemetry: { disable_hostname: true }, consul_api: { enabled: false }, controller_api: { enabled: false } },
  };
  writeFileSync(file, JSON.stringify(configuration));
  agent = spawn(process.execPath, [nomad, "agent", "-dev", "-config", file, "-meta", "rack=r1"], { stdio: "ignore" });
  const exited = once(agent, "exit");
  const address = `http://127.0.0.1:${http}`;
  const ready = async (): Promise<boolean> => {
    const nodes = (await asked(address, "/v1/nodes")) as { Status: string }[] | null;
    return Boolean(await asked(address, "/v1/status/leader")) && nodes?.[0]?.Status === "ready";
  };
  while (!(await ready())) {
    if (agent.exitCode !== null) throw new Error(`it ended with ${agent.exitCode}:\n${readFileSync(log, "utf8")}`);
    await delay(50);
  }
  const environment = { ...process.env, NOMAD_ADDR: address };
  const call = (...words: string[]): string =>
    execFileSync(process.execPath, [nomad, ...words], { encoding: "utf8", cwd: directory, env: environment });
  call("job", "init", "-short");
  expect(call("job", "run", "-detach", "example.nomad.hcl")).toContain("Job registration successful");
  expect(call("server", "members")).toContain("node-test.global");
  agent.kill("SIGINT");
  expect(await exited).toEqual([0, null]);
});
