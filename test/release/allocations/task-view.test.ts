// A sample of test/soak/allocations/task-view that needs no Nomad, and mounts that change what a running task sees.
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { block, type Machine, template, valueOf } from "../../support/node-agent/machine.js";
import type { Target } from "../../support/peers/target.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { DIFFERENCES } from "../../support/task-view/differences.js";
import { missingForSite, Site } from "../../support/task-view/site.js";
import { probe, runToEnd } from "../../support/task-view/view.js";

const IN_PLACE = {
  "file.placed-artifact-task-dir": expect.stringMatching(/^local\/c /),
  "file.placed-artifact-secrets-dir": expect.stringMatching(/^secrets /),
  "file.placed-artifact-alloc-dir": expect.stringMatching(/^(ALLOC_ROOT)?\/alloc\/data /),
  "file.placed-artifact-up": expect.stringMatching(/^(ALLOC_ROOT)?\/alloc\/data /),
  "env.with-dash": expect.stringMatching(/\/local$/),
};
const IN_GROUP = {
  "name.hostname": "CONTAINER_ID",
  "hosts.CONTAINER_ID": "group.address",
  "hosts.db.example": "192.0.2.7",
  "hosts.six.example": "2001:db8::7",
};

test("the manual has a row for each difference from Nomad", () => {
  const manual = readFileSync(new URL("../../../docs/reference/compatibility.md", import.meta.url), "utf8");
  expect(Object.keys(DIFFERENCES).filter((topic) => !manual.includes(`| ${topic} `))).toEqual([]);
});

unlessMissing(missingForSite).describe("a task", () => {
  let site: Site;
  let machine: Machine;
  let target: Target;

  beforeAll(async () => {
    await (site = new Site()).start();
    ({ machine, target } = await site.startSteppe());
  });
  afterAll(async () => {
    await target.stop();
    await site.stop();
  });

  const task = (name: string, driver: string, script: string, config: object, inner = ""): string =>
    block(
      `task "${name}"`,
      { driver },
      block("config", { command: "/bin/busybox", args: ["sh", "-c", script], ...config }) + inner,
    );

  test.each([
    ["docker", "bridge-extra", IN_GROUP],
    ["podman", "bridge-extra", IN_GROUP],
    ["docker", "bridge-named", { "name.hostname": "mq-0", "hosts.mq-0": "group.address" }],
    ["docker", "none", { "hosts.CONTAINER_ID": "127.0.1.1" }],
    ["raw_exec", "host", { "file.placed-artifact-absolute-alloc": "alloc/tmp 0:0 755" }],
    [
      "exec",
      "host",
      {
        "env.USER": "nobody",
        "env.NOMAD_HOST_IP_my-http": "127.0.0.1",
        "env.NOMAD_ALLOC_PORT_my-http": "8080",
        "mount./": "rw",
        "mount./proc/sys": "ro",
        "directory.SECRETS_DIR file system": "tmpfs",
        "file.placed-template-alloc": "/alloc/tmp 65534:65534 644",
      },
    ],
    ["java", "host", { "java.heap fits its memory": "true" }],
  ])("under %s with %s finds its name, files and limits", async (driver, setting, cells) => {
    expect(await probe(site, target, driver, setting)).toMatchObject({ ...IN_PLACE, ...cells });
  });

  test("in a group's network can mount its own /etc/hosts, and is told of a bad extra host", async () => {
    const [image, bridge] = [site.images.app, block("network", { mode: "bridge" })];
    const own = task(
      "t",
      "docker",
      "grep -q own.example /etc/hosts",
      { image, volumes: ["local/hosts:/etc/hosts"] },
      template("local/hosts", "192.0.2.1 own.example"),
    );
    expect((await runToEnd(target, "own-hosts", bridge + own)).ClientStatus).toBe("complete");
    const bad = await runToEnd(
      target,
      "bad-hosts",
      bridge + task("t", "docker", "true", { image, extra_hosts: ["db"] }),
    );
    expect(JSON.stringify(bad.TaskStates)).toMatch(/extra_hosts.*NAME:IP.*not db/);
  });

  test.each(["docker", "podman"])(
    "under %s reads the new text of a template that is mounted as a file",
    async (driver) => {
      const id = `file-${driver}`;
      const script =
        "trap 'echo $(cat /etc/a /etc/b) >/local/read; exit' HUP; touch /local/ready; while :; do sleep 0.1; done";
      const mount = [{ type: "bind", source: "secrets/b", target: "/etc/b" }];
      const mounts =
        driver === "docker"
          ? { volumes: ["local/a:/etc/a:ro"], mount }
          : { volumes: ["local/a:/etc/a:ro", "secrets/b:/etc/b"] };
      const signal = { change_mode: "signal", change_signal: "SIGHUP", perms: "0444" };
      const templates = ["local/a", "secrets/b"].map((file) => template(file, `${valueOf(id)}\n`, signal)).join("");
      await machine.setVariable(id, "a longer text");
      await machine.submit(id, task(id, driver, script, { image: site.images.app, ...mounts }, templates), "batch");
      await machine.awaitContent(id, "local/ready", "");
      if (driver === "docker") expect(site.docker(driver, "ps", "--format={{.Image}}")).toContain(site.images.app);
      // The next agent has to know of the mounts too.
      await machine.cluster.kill("node", "SIGKILL");
      machine.startAgent();
      await machine.setVariable(id, "short");
      await machine.awaitStatus(id, "complete");
      expect(await machine.read(id, "local/read")).toBe("short short\n");
      expect(statSync(await machine.taskPath(id, "local/a")).mode & 0o777).toBe(0o444);
    },
  );

  let volumes = 0;
  /** Creates a volume, and returns the outcome of a task that writes to it, and the volume's owner afterwards. */
  async function useVolume(driver: string, { user = "", Parameters = {}, isUsed = false, read_only = false }) {
    const Name = `new-${volumes++}`;
    const { Volume } = await machine.send<{ Volume: { ID: string; HostPath: string } }>(
      "PUT",
      "/v1/volume/host/create",
      { Volume: { Name, PluginID: "mkdir", Parameters } },
    );
    await until(
      async () => (await target.json<{ State: string }>(`GET /v1/volume/host/${Volume.ID}`)).State === "ready",
      "the volume",
    );
    if (isUsed) writeFileSync(join(Volume.HostPath, "data"), "");
    const inner = `user = "${user}"\n${block("volume_mount", { volume: "v", destination: "/volume" })}`;
    const writer = task(
      "t",
      driver,
      "busybox touch /volume/file",
      driver === "exec" ? {} : { image: site.images.user },
      inner,
    );
    const { ClientStatus } = await runToEnd(
      target,
      Name,
      block('volume "v"', { type: "host", source: Name, read_only }) + writer,
    );
    const { uid, gid } = statSync(Volume.HostPath);
    return `${ClientStatus} ${uid}:${gid}`;
  }

  test.each([
    ["docker", {}, "complete 1000:1001"],
    ["podman", {}, "complete 1000:1001"],
    ["docker", { user: "4321:app" }, "complete 4321:1001"],
    ["exec", {}, "complete 65534:65534"],
    ["exec", { isUsed: true }, "failed 0:0"],
    ["exec", { read_only: true }, "failed 0:0"],
    ["exec", { Parameters: { uid: "7" } }, "failed 7:0"],
  ])("under %s gets a created volume only if it is new, and may be written: %j", async (driver, options, outcome) => {
    expect(await useVolume(driver, options)).toBe(outcome);
  });
});
