// Tags: never-repeat
// The user's Docker is another engine than the node's, so an image can reach the node only through the server.
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { Engines } from "../../support/containers/engines.js";
import { layerOf } from "../../support/images/archives.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const FILE = `name: shop
services:
  migrate: { build: { context: ., args: [WORD=hello] }, command: "true" }
  tool: { build: ., profiles: [tools] }
  web:
    build: { context: ., args: [WORD=hello] }
    deploy: { update_config: { monitor: 1s } }
    depends_on: { migrate: { condition: service_completed_successfully } }
`;
const DOCKERFILE = `FROM busybox:1
LABEL own=1
ARG WORD
ENV WORD=$WORD PATH=/bin
COPY code /code
CMD ["sh", "-c", "trap exit TERM; sleep inf & wait"]
`;

unlessMissing(missingForDockerMachine).describe("images that the server stores", () => {
  const machine = new DockerMachine();
  const engines = new Engines();
  const env = { DOCKER_HOST: engines.endpoint("docker"), DOCKER_BUILDKIT: "0" };
  const store = join(machine.directory, "data/images");
  let count = 0;

  const ownDocker = (...args: string[]): string =>
    execFileSync("docker", args, { env: { ...process.env, ...env }, encoding: "utf8", stdio: "pipe" });

  async function steppe(words: string, code = 0): Promise<string> {
    const outcome = await machine.steppe(words, env);
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  const writeCode = (version: string): void =>
    writeFileSync(machine.path("code"), Buffer.concat([Buffer.from(`${version}\n`), layerOf(version, 200_000)]));

  async function running(): Promise<string> {
    const id = await until(() => (machine.containers("web").length === 1 ? machine.containers("web")[0] : undefined));
    return machine.docker("exec", id, "sh", "-c", "echo $WORD $(head -n 1 /code)").trim();
  }

  async function push(name: string, version: string): Promise<string> {
    writeCode(version);
    ownDocker("build", "--tag", name, machine.path());
    return /^steppe\.invalid.*/m.exec(await steppe(`image push ${name}`))![0];
  }

  /** A batch job that succeeds if the image has this version of the code. */
  function runOnce(
    Config: object,
    version: string,
    { code = 0, Namespace = "default", Driver = "docker", Meta = {} } = {},
  ) {
    const command = { command: "sh", args: ["-c", `test $(head -n 1 /code) = ${version}`], network_mode: "none" };
    const once = { RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
    const TaskGroups = [{ Name: "g", ...once, Tasks: [{ Name: "t", Driver, Config: { ...command, ...Config } }] }];
    writeFileSync(
      machine.path("job.json"),
      JSON.stringify({ ID: `once-${++count}`, Type: "batch", Namespace, Meta, TaskGroups }),
    );
    return steppe("job run -wait job.json", code);
  }

  beforeAll(async () => {
    await engines.start();
    process.env["CONTAINER_HOST"] = engines.endpoint("podman");
    await machine.start();
    ownDocker("import", join(machine.directory, "image.tar"), "busybox:1");
    writeFileSync(machine.path("compose.yaml"), FILE);
    writeFileSync(machine.path("Dockerfile"), DOCKERFILE);
  });

  afterAll(async () => {
    await machine.stop();
    await engines.stop();
  });

  test("a change of 200 kB sends that much to the server and to the node, and no change makes no version", async () => {
    writeCode("one");
    expect((await steppe("job run compose.yaml")).match(/sent \d of \d/g)).toEqual(["sent 2 of 2"]);
    expect(await running()).toBe("hello one");
    expect(await steppe("job run compose.yaml")).toMatch(/the cluster has this image[^]*Job "shop" is unchanged/);
    await steppe("job plan compose.yaml");
    writeCode("two");
    const before = readdirSync(store);
    await steppe("job plan compose.yaml", 1);
    expect(readdirSync(store)).toEqual(before);
    expect(await steppe("image push shop-web")).toMatch(/sent 1 of 2 layers, (19\d|20\d)(\.\d+)? KiB/);
    // The node has the base, and so must not need the server's.
    const base = join(
      store,
      before.find((name) => /\.\d{7}$/.test(name))!,
    );
    renameSync(base, machine.path("../base"));
    await runOnce({ image: JSON.parse(await steppe("image list -json")).Images[0].Reference }, "two").finally(() =>
      renameSync(machine.path("../base"), base),
    );
    await steppe("job run compose.yaml");
    expect(await running()).toBe("hello two");
    expect(ownDocker("images")).not.toContain("steppe-build");
  });

  test("a build that fails changes nothing, and a revert needs no build", async () => {
    writeFileSync(machine.path("Dockerfile"), `${DOCKERFILE}COPY absent /`);
    expect(await steppe("job run compose.yaml", 1)).toContain("cannot build migrate: docker build has exited with 1");
    writeFileSync(machine.path("Dockerfile"), DOCKERFILE);
    await steppe("job revert shop 0");
    expect(await running()).toBe("hello one");
  });

  test("run and rollback use the released images, whatever the directory has now", async () => {
    writeCode("unreleased");
    const line = "compose run -T -i=false web head -n 1 /code";
    expect(await steppe(line)).toMatch(/^one$/m);
    // The node has to load it from the server again.
    machine.docker("image", "prune", "--all", "--force", "--filter", "label=own");
    expect(await steppe("compose rollback 1")).not.toContain("building");
    expect(await running()).toBe("hello two");
    expect(await steppe(line)).toMatch(/^two$/m);
    expect(await steppe("compose run -T -i=false tool head -n 1 /code")).toMatch(/^unreleased$/m);
  });

  test("a mount of the build's context is read-only, with the mounts inside it", async () => {
    mkdirSync(machine.path("src"));
    writeFileSync(machine.path("src/main.py"), "source");
    const volumes = '["./src:/src", "/src/modules", "./Dockerfile:/src/notes:ro"]';
    writeFileSync(machine.path("mounts.yaml"), `services: { web: { volumes: ${volumes} } }`);
    expect(await steppe("compose up -f compose.yaml -f mounts.yaml --no-deps web")).not.toContain("migrate: building");
    expect(await steppe("compose exec -i=false web cat /src/main.py /src/notes")).toContain("sourceFROM");
    await steppe("compose exec -i=false web touch /src/modules/a");
    expect(await steppe("compose exec -i=false web touch /src/upload", 1)).toContain("Read-only");
  });

  test.each(["docker", "podman"])(
    "%s: a push takes no name on the node, and no other namespace runs it",
    async (Driver) => {
      const idOf = () => machine.docker("images", "--quiet", "postgres:15");
      const before = idOf();
      await runOnce({ image: await push("postgres:15", "first") }, "first", { Driver });
      const image = await push("postgres:15", "private");
      await runOnce({ image }, "private", { Driver });
      expect(idOf()).toBe(before);
      await steppe("namespace apply other");
      const other = { Driver, Namespace: "other", code: 1 };
      const id = image.split("@")[1];
      expect(await runOnce({ image }, "private", other)).toContain('namespace "other" of region global does not have');
      expect(await runOnce({ image: "${NOMAD_META_i}" }, "private", { ...other, Meta: { i: image } })).toContain(
        "no such image",
      );
      for (const Config of [
        { image: id },
        ...(Driver === "docker" ? [{ image: "busybox:1", image_digests: [id] }] : []),
      ])
        expect(await runOnce(Config, "private", other)).toContain("belongs to another namespace");
      expect(await steppe("image push -namespace other shop-web")).toContain("steppe.invalid/shop-web@");
    },
  );

  test("a damaged layer is not run, and another push mends it", async () => {
    const before = readdirSync(store);
    const image = await push("app:2", "damaged");
    const file = join(
      store,
      readdirSync(store).find((name) => !before.includes(name) && /\.\d{6}$/.test(name))!,
    );
    writeFileSync(file, readFileSync(file).fill(1, 5000, 5010));
    expect(await runOnce({ image }, "damaged", { code: 1 })).toContain("push it again");
    expect(await steppe("image push app:2")).toContain("sent 1 of 2 layers");
    expect(await runOnce({ image: "${NOMAD_META_i}" }, "damaged", { code: 1, Meta: { i: image } })).toContain(
      "without variables",
    );
    await runOnce({ image }, "damaged");
  });
});
