import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { DriverInfo } from "@steppe/structs";

import type { DriverSettings } from "../src/config/driver-settings.js";
import { createDrivers } from "../src/create-drivers.js";
import { describeDrivers } from "../src/availability.js";
import { quietLogger } from "./fixtures.js";

async function descriptions(config: DriverSettings, names: readonly string[]): Promise<string[]> {
  const common = { devMode: true, owner: "n1", clock: systemClock, logger: quietLogger };
  const drivers = createDrivers({ config, ...common });
  return await Promise.all(names.map(async (name) => (await drivers.get(name)?.fingerprint())?.description ?? ""));
}

test("a node offers the drivers that its lists let through", async () => {
  const names = ["raw_exec", "mock_driver"];
  const [healthy, ...others] = ["Healthy", "it is not in driver.allowlist", "it is in driver.denylist"];
  const by = (options: Record<string, string>): Promise<string[]> => descriptions({ options }, names);
  expect(await by({ "driver.allowlist": "docker, raw_exec" })).toEqual([healthy, others[0]]);
  expect(await by({ "driver.denylist": "raw_exec" })).toEqual([others[1], healthy]);
});

test("a node does not offer a driver whose configuration asks for what it cannot do", async () => {
  const plugin = {
    docker: { config: { allow_runtime: ["runc"] } },
    raw_exec: { config: { enabled: true, denied_envvars: "AWS_*" } },
    exec: { config: { allow_caps: ["chown"], no_pivot_root: false } },
  };
  const [docker, rawExec, exec] = await descriptions({ plugin }, ["docker", "raw_exec", "exec"]);
  expect(docker).toBe('plugin "docker": config: allow_runtime is not a field of the docker driver');
  expect(rawExec).toBe('plugin "raw_exec": config: denied_envvars must be a list of strings');
  expect(exec).not.toContain("plugin");
});

test("a node runs proxies of the mesh whatever its lists say, unless it uses an outside Consul", async () => {
  expect(await descriptions({ options: { "driver.allowlist": "docker" } }, ["mesh_proxy"])).toEqual(["Healthy"]);
  const common = { config: {}, devMode: true, owner: "n1", clock: systemClock, logger: quietLogger };
  expect(
    await createDrivers({ ...common, usesExternalConsul: true })
      .get("mesh_proxy")
      ?.fingerprint(),
  ).toMatchObject({
    healthy: false,
    description: expect.stringContaining("outside Consul"),
  });
});

test("what a node offers is one line, with the reasons for what it does not", () => {
  const info = (Detected: boolean, HealthDescription: string) => ({ Detected, HealthDescription }) as DriverInfo;
  expect(describeDrivers({ exec: info(true, "Healthy"), java: info(false, "java is not installed") })).toBe(
    "this node offers the drivers exec; not java (java is not installed)",
  );
  expect(describeDrivers({})).toBe("this node offers no driver");
});
