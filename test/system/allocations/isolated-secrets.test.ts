import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { block, Machine, NO_ATTEMPTS, template, valueOf } from "../../support/node-agent/machine.js";

unlessMissing(missingForEngines).describe("a task with a file system of its own", () => {
  const engines = new Engines();
  let machine: Machine;

  beforeAll(async () => {
    await engines.start();
    const plugin = {
      docker: { config: { endpoint: engines.endpoint("docker") } },
      podman: { config: { socket_path: engines.endpoint("podman") } },
    };
    machine = await Machine.start({ options: { "driver.allowlist": "docker,podman,exec" } }, undefined, { plugin });
  });
  afterAll(() => machine.cluster.dispose().finally(() => engines.stop()));

  test.each(["docker", "podman", "exec"])(
    "of %s has its secrets in memory, and follows them under the next agent",
    async (driver) => {
      const script =
        "while :; do echo $(busybox stat -f -c %T /secrets) $(cat /secrets/value) >/local/seen; sleep 0.1; done";
      const auth = block("auth", { ...engines.credentials, ...(driver === "podman" && { tls_verify: false }) });
      const command = { command: "/bin/busybox", args: ["sh", "-c", script] };
      const config =
        driver === "exec"
          ? block("config", command)
          : block("config", { ...command, image: engines.image, network_mode: "host" }, auth);
      const files = template("secrets/value", valueOf(driver), { change_mode: "noop" });
      await machine.setVariable(driver, "one");
      await machine.submit(
        driver,
        NO_ATTEMPTS + block(`task "${driver}"`, { driver, kill_signal: "SIGKILL" }, config + files),
      );
      await machine.awaitState(driver, driver, ({ State }) => State === "running");
      await machine.awaitContent(driver, "local/seen", "tmpfs one\n");
      await machine.cluster.kill("node", "SIGKILL");
      await machine.setVariable(driver, "two");
      machine.startAgent();
      await machine.awaitContent(driver, "local/seen", "tmpfs two\n");
      await machine.send("DELETE", `/v1/job/${driver}`);
      const { Events } = await machine.awaitState(driver, driver, ({ State }) => State === "dead");
      expect(Events?.filter(({ Type }) => Type === "Started")).toHaveLength(1);
    },
  );
});
