import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

unlessMissing(missingForDockerMachine || missingPrograms("restic")).describe("a built image", () => {
  let machine: DockerMachine;

  async function steppe(words: string): Promise<string> {
    const { code, output } = await machine.steppe(words, {
      DOCKER_HOST: `unix://${machine.directory}/docker.sock`,
      DOCKER_BUILDKIT: "0",
    });
    expect(`${output}exit code ${code}`).toMatch(/exit code 0$/);
    return output;
  }

  afterAll(() => machine?.stop());

  test("runs on a new machine that has only the backups", async () => {
    const [repository, safe] = ["repository-", "safe-"].map((name) => mkdtempSync(join(tmpdir(), name)));
    await (machine = new DockerMachine()).start();
    writeFileSync(machine.path("code"), "own code");
    writeFileSync(machine.path("Dockerfile"), 'FROM busybox:1\nCOPY code /\nCMD ["sleep", "inf"]\n');
    writeFileSync(
      machine.path("compose.yaml"),
      "services:\n  web: { build: ., deploy: { update_config: { monitor: 1s } } }\n  tool: { build: ., profiles: [tools] }\n",
    );
    await steppe("compose up");
    // A service that is not released is built for its one command.
    expect(await steppe("compose run -T -i=false tool cat /code")).toContain("own code");
    await steppe(`setup backup -repository ${repository} -key ${safe}/backup.key`);
    await steppe("backup now");
    const [{ ID }] = JSON.parse(await steppe("node status -json"));
    const { token } = machine;
    await machine.stop();

    await (machine = new DockerMachine()).start();
    const restore = machine.begin(`backup restore-cluster -old-cluster-is-off -key ${safe}/backup.key`);
    machine.token = token;
    await until(async () => (await machine.steppe("job inspect shop")).code === 0, "the restored job");
    // These machines wait an hour for a silent node.
    machine.shell(`curl -s -X PUT -H "X-Nomad-Token: ${token}" http://127.0.0.1:4646/v1/node/${ID}/purge`);
    const id = await until(() => machine.containers("web")[0], "a container");
    expect(machine.docker("exec", id, "cat", "/code")).toBe("own code");
    expect((await restore.outcome).code).toBe(0);
  });
});
