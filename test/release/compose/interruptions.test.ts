import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const FILE = `
services:
  web:
    image: app:1
    command: [sh, -c, '[ $$0 != bad ] && exec httpd -f -p 8000 -h /app/uploads', "\${RELEASE}"]
    ports: ["18000:8000"]
    x-https: shop.example.com
    stop_grace_period: 1s
    deploy: { update_config: { monitor: 3s }, restart_policy: { delay: 200ms } }
`;

unlessMissing(missingForDockerMachine).describe(
  "the release of a service with a domain and a port, on one node",
  () => {
    const machine = new DockerMachine();
    const run = (RELEASE: string) => machine.begin("job run compose.yaml", { RELEASE });
    const served = () => machine.shell("curl -sf --max-time 20 http://10.0.0.1:18000/logo || true");

    beforeAll(async () => {
      await machine.start();
      writeFileSync(machine.path("compose.yaml"), FILE);
      expect(await run("1").outcome).toMatchObject({ code: 0, output: expect.any(String) });
    });
    afterAll(() => machine.stop());

    test("is reverted, although the old version has to wait for the port", async () => {
      expect(await run("bad").outcome).toMatchObject({
        code: 1,
        output: expect.stringMatching(/no other node has its `ports` free[^]*the version before it runs\./),
      });
      expect(served()).toBe("of the image\n");
    });

    test("is reverted by the server after the command was killed", async () => {
      const { child, output, outcome } = run("bad");
      await until(() => output().includes("Releasing version"), "the registration");
      child.kill("SIGKILL");
      await outcome;
      const reverted = /successful.*\n.*Failed because web keeps crashing - rolling back/;
      await until(async () => reverted.test((await machine.steppe("job deployments shop")).output), "the revert");
      expect(served()).toBe("of the image\n");
    });

    test("outlasts the expiry of its lock, and a time without a server", async () => {
      const { child, output, outcome } = run("2");
      await until(() => output().includes("Releasing version"), "the registration");
      child.kill("SIGSTOP");
      const readLock = async () =>
        JSON.parse((await machine.steppe("var get -out json nomad/jobs/shop/~compose")).output).Lock;
      expect(await readLock()).toBeTruthy();
      await until(async () => !(await readLock()), "the lock's expiry");
      await machine.killAgent();
      child.kill("SIGCONT");
      await until(() => output().includes("Retrying") || child.exitCode !== null, "the outage");
      machine.startAgent();
      expect(await outcome).toMatchObject({ code: 0, output: expect.stringContaining("is healthy") });
      expect(await readLock()).toBeFalsy();
    });
  },
);
