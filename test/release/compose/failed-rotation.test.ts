import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

// The database's stand-in serves files, so the name of its one file is the password.
const FILE = `
name: shop
x-app: &app
  image: busybox:1
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 3s }, restart_policy: { delay: 200ms } }
  environment: { LOGIN: "\${LOGIN}" }
  command: sleep inf
services:
  db:
    <<: *app
    image: postgres:15
    command: httpd -f -p 5432 -h /var/lib/postgresql/data
    environment: { POSTGRES_PASSWORD: "\${LOGIN}" }
    volumes: ["pgdata:/var/lib/postgresql/data"]
  worker: { <<: *app }
  web:
    <<: *app
    # No old copy is left to show before the revert that the old password fails.
    deploy: { update_config: { monitor: 3s, order: stop-first } }
    command: "sh -c 'sleep \${START_SECONDS:-0}; mkdir -p /tmp; touch /tmp/started; exec sleep inf'"
    healthcheck: { test: "test -e /tmp/started && wget -qO- db:5432/$$LOGIN", interval: 1s }
  broken:
    <<: *app
    environment: {}
    command: "\${COMMAND}"
    expose: [80]
volumes: { pgdata: {} }
`;

/** The site and the worker are in one step of a release, and the site's new copy starts beside the old one. */
const sideBySide = (name: string, workerRules = "") => `
name: ${name}
x-app: &app
  image: busybox:1
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 3s, order: start-first }, restart_policy: { delay: 200ms } }
  expose: [80]
services:
  ${name}-store: { <<: *app, command: "sh -c 'mkdir -p /tmp; touch /tmp/old; httpd -f -h /tmp'" }
  ${name}-worker: { <<: *app, command: "\${COMMAND}", ${workerRules} }
  ${name}-site:
    <<: *app
    command: sleep inf
    environment: { LOGIN: "\${LOGIN}" }
    healthcheck: { test: "wget -qO- ${name}-store/$$LOGIN", interval: 1s }
`;

/** Only the images differ between its releases. */
const correction = (name: string) => `
name: ${name}
x-app: &app
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 3s, order: stop-first }, restart_policy: { delay: 200ms } }
  expose: [80]
services:
  ${name}-schema: { <<: *app, image: "busybox:1", command: "sh -c 'mkdir -p /tmp; touch /tmp/1 /tmp/2; httpd -f -h /tmp'" }
  ${name}-worker: { <<: *app, image: "${REGISTRY}/worker:\${TAG}" }
  ${name}-site:
    <<: *app
    image: "${REGISTRY}/site:\${TAG}"
    command: "sh -c 'wget -qO- ${name}-schema/$$SCHEMA && exec sleep inf'"
    depends_on: [${name}-schema]
`;

unlessMissing(missingForDockerMachine).describe("a release that changes a password, and fails", () => {
  const machine = new DockerMachine();
  beforeAll(() => machine.start().then(() => machine.startRegistry()));
  afterAll(() => machine.stop());

  const inside = (service: string, script: string) =>
    machine.containers(service).map((id) => machine.docker("exec", id, "sh", "-c", script));

  test("leaves the services that were healthy able to log in", async () => {
    writeFileSync(machine.path("compose.yaml"), FILE);
    expect(await machine.steppe("compose up", { LOGIN: "index.html", COMMAND: "sleep inf" })).toMatchObject({
      code: 0,
    });
    inside("db", "cd /var/lib/postgresql/data; mv index.html new");
    const { code, output } = await machine.steppe("compose up", { LOGIN: "new", COMMAND: "false" });
    expect(output).toMatch(/no longer works for web[^]*the version before it runs\.[^]*Not released: broken\./);
    expect(code).toBe(1);
    await until(() => machine.containers("web").length === 1, "one copy of web");
    for (const service of ["web", "worker"])
      expect(inside(service, "wget -qO- db:5432/$LOGIN")).toEqual(["of the image\n"]);
  }, 400_000);

  test("does so for a detached command and a slow start too, and the team learns of it", async () => {
    const values = { LOGIN: "newer", COMMAND: "false", START_SECONDS: "35" };
    expect(await machine.steppe("compose up", { LOGIN: "new", COMMAND: "sleep inf" })).toMatchObject({ code: 0 });
    inside("db", "cd /var/lib/postgresql/data; mv new newer");
    // Without the database's own change, the release has one step, and the command leaves at once.
    writeFileSync(
      machine.path("compose.yaml"),
      FILE.replace('POSTGRES_PASSWORD: "${LOGIN}"', "POSTGRES_PASSWORD: new"),
    );
    expect(await machine.steppe("job run -detach compose.yaml", values)).toMatchObject({
      code: 0,
    });
    const deployments = async () => (await machine.steppe("job deployments shop")).output;
    const health = async () => (await machine.steppe("cluster health")).output;
    await until(async () => /not recovered yet .*none of web/.test(await health()), "the outage to be listed");
    const hasGoneForward = async () =>
      /a mix of two releases[^]*no longer works for web/.test(await health()) ||
      notYet((await machine.steppe("job status -all-allocs shop")).output + (await deployments()));
    await until(hasGoneForward, "the servers to go forward", 300_000);
    const releases = async () => (await machine.steppe("compose releases")).output;
    await until(async () => (await releases()).includes("healthy, current"), "that version to become healthy");
    expect(inside("web", "wget -qO- db:5432/$LOGIN")).toEqual(["of the image\n"]);
  }, 500_000);

  test.each(["attached", "detached"])(
    "keeps the only copy that works, when the command is %s",
    async (name) => {
      const [site, store] = [`${name}-site`, `${name}-store`];
      writeFileSync(machine.path("compose.yaml"), sideBySide(name));
      expect(await machine.steppe("compose up", { LOGIN: "old", COMMAND: "sleep inf" })).toMatchObject({ code: 0 });
      const [old] = machine.containers(site);
      inside(store, "mv /tmp/old /tmp/new");
      const flag = name === "detached" ? " -detach" : "";
      const { outcome } = machine.begin(`job run${flag} compose.yaml`, { LOGIN: "new", COMMAND: "false" });
      const copy = await until(() => machine.containers(site).find((id) => id !== old), "the new copy");
      expect(await outcome).toMatchObject(
        flag ? { code: 0 } : { code: 1, output: expect.stringContaining(`a mix of its ${site}`) },
      );
      const isReverted = async () =>
        (await machine.steppe("compose releases")).output.includes("healthy, current, revert");
      await until(isReverted, "the revert");
      await until(() => !machine.containers(site).includes(old), "the old copy to stop");
      expect(machine.containers(site)).toEqual([copy]);
    },
    300_000,
  );

  test("keeps a service whose old copy has failed in the release, also once that copy is stopped", async () => {
    const [site, store] = ["late-site", "late-store"];
    // The worker has no canary, so the site's old copy is stopped before the worker crashes.
    const rules =
      'deploy: { update_config: { monitor: "${MONITOR}", order: stop-first }, restart_policy: { delay: 1s } }';
    writeFileSync(machine.path("compose.yaml"), sideBySide("late", rules));
    const first = { LOGIN: "old", COMMAND: "sleep inf", MONITOR: "3s" };
    expect(await machine.steppe("compose up", first)).toMatchObject({ code: 0 });
    const [old] = machine.containers(site);
    const COMMAND = `sh -c 'until wget -qO- ${store}/crash; do sleep 1; done; exit 1'`;
    const { outcome } = machine.begin("compose up", { LOGIN: "new", COMMAND, MONITOR: "4m" });
    const copy = await until(() => machine.containers(site).find((id) => id !== old), "the new copy");
    inside(store, "rm /tmp/old");
    const copies = async () => JSON.parse((await machine.steppe("job allocs -json late")).output);
    const hasFailed = ({ JobVersion, TaskStates }) => JobVersion === 0 && TaskStates[site]?.Health === "unhealthy";
    await until(async () => (await copies()).some(hasFailed), "the old copy to fail");
    inside(store, "touch /tmp/new");
    await until(() => !machine.containers(site).includes(old), "the old copy to stop");
    inside(store, "touch /tmp/crash");
    const { code, output } = await outcome;
    expect(output).toContain(`a mix of its ${site}`);
    expect(output).not.toContain("no longer works for");
    expect([code, machine.containers(site)]).toEqual([1, [copy]]);
  }, 300_000);

  test.each(["running", "restarted"])(
    "ends with a service's new image if the old one fails when it is %s",
    async (name) => {
      for (const tag of [1, 2]) {
        machine.push(`site:${tag}`, `ENV SCHEMA=${tag}`);
        machine.push(`worker:${tag}`, tag === 1 ? 'CMD ["sleep", "inf"]' : 'CMD ["false"]');
      }
      const site = `${name}-site`;
      writeFileSync(machine.path("compose.yaml"), correction(name));
      expect(await machine.steppe("compose up", { TAG: "1" })).toMatchObject({ code: 0 });
      inside(`${name}-schema`, "rm /tmp/1");
      if (name === "running") {
        machine.docker("kill", ...machine.containers(site));
        const copies = async () => JSON.parse((await machine.steppe(`job allocs -json ${name}`)).output);
        await until(async () => (await copies()).some(({ TaskStates }) => TaskStates[site]?.Restarts > 1), "its crash");
      }
      const { code, output } = await machine.steppe("compose up", { TAG: "2" });
      expect(output).toContain(`a mix of its ${site} and the version before it runs`);
      expect(output.includes("no longer works for")).toBe(name === "restarted");
      expect(code).toBe(1);
      expect(inside(site, "echo $SCHEMA")).toEqual(["2\n"]);
      expect((await machine.steppe("compose releases")).output).toContain(`mixed: ${site} not reverted`);
    },
    300_000,
  );
});
