// As a container's first process, PostgreSQL adopts orphans, and takes the death of one for that of a backend.
import { execFileSync } from "node:child_process";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { Engines, missingForEngines } from "../../../../test/support/containers/engines.js";
import { missingPrograms, unlessMissing } from "../../../../test/support/prerequisite.js";
import { until } from "../../../../test/support/until.js";
import { DEFAULT_CAPABILITIES } from "../../src/config/capabilities.js";
import type { TaskHandle } from "../../src/contract/driver.js";
import { DockerDriver } from "../../src/docker/docker-driver.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

const BUILD_IMAGES = fileURLToPath(new URL("../../../../test/support/machines/build-images.sh", import.meta.url));
const CHECKPOINTER = `psql -h 127.0.0.1 -U postgres -Atc "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"`;

const INTERRUPTED = [
  ["a pipeline", "sleep 600 | gzip"],
  ["a script that restarts its child", "trap '' INT; while :; do sleep 600; done"],
  ["a subshell that restarts its child", "(trap '' INT; while :; do sleep 600; done) | cat"],
  ["a script with a job in the background", "(sleep 600; sleep 600) & sleep 600; true"],
  ["a program that never reaps its child", "sleep 600 & exec sleep 601"],
];

unlessMissing(missingForEngines || missingPrograms("docker", "psql")).describe("PostgreSQL", () => {
  const engines = new Engines();

  beforeAll(async () => {
    await engines.start();
    const directory = await temporaryDirectory();
    execFileSync(BUILD_IMAGES, [directory, "postgres"]);
    const changes = ["-c", 'ENTRYPOINT ["entrypoint"]', "-c", 'CMD ["postgres"]'];
    execFileSync("docker", ["-H", engines.endpoint("docker"), "import", ...changes, "postgres.tar", "postgres:15"], {
      cwd: directory,
    });
  });
  afterAll(async () => {
    await engines.stop();
    await removeTemporaryDirectories();
  });

  /** Declares a server for the tests of a block. */
  function serverWith(config: object) {
    let handle: TaskHandle;
    const start = (script: string, tty = false) => handle.exec!({ command: ["sh", "-c", script], tty });
    async function run(script: string): Promise<string> {
      const command = await start(script);
      command.stderr?.resume();
      return (await Promise.all([text(command.stdout), command.exited]))[0];
    }
    const runningSleeps = async () => (await run("ps -o stat,args")).match(/^[^TZ].*sleep 60.*/gm) ?? [];
    beforeAll(async () => {
      const driver = new DockerDriver({
        enabled: true,
        endpoints: [engines.endpoint("docker")],
        rules: { privileged: false, volumes: false, capabilities: DEFAULT_CAPABILITIES, labels: [] },
        authFile: "",
        pullTimeoutMs: 60_000,
        infraImage: "",
        infraPullTimeoutMs: 60_000,
        owner: "test",
        clock: systemClock,
        logger: quietLogger,
      });
      const task = await preparedTask({
        allocationId: random.uuid(),
        config: { image: "postgres:15", network_mode: "none", ...config },
        env: { PATH: "/bin", POSTGRES_PASSWORD: "secret" },
        resources: { cpuShares: 1000, cpuFraction: 1, cores: [], memoryMB: 512, memoryMaxMB: 0 },
      });
      handle = await driver.start(task);
    });
    afterAll(async () => {
      await handle.kill("SIGINT", 30_000);
      expect(await handle.wait()).toMatchObject({ exitCode: 0 });
      await handle.dispose?.();
    });
    /** A crash replaces the checkpointer. */
    async function expectNoCrash(during: () => Promise<unknown>): Promise<void> {
      const checkpointer = await until(() => run(CHECKPOINTER), "the server");
      await during();
      await until(async () => (await runningSleeps()).length === 0, "the end of the command");
      expect(await run(CHECKPOINTER)).toBe(checkpointer);
    }
    async function interrupt(script: string, tty = false): Promise<void> {
      const command = await start(script, tty);
      await until(async () => (await runningSleeps()).some((line) => /^\S+ +sleep 600/.test(line)), "the child");
      command.kill();
      await command.exited;
    }
    return { run, expectNoCrash, interrupt };
  }

  describe("by default", () => {
    const { run, expectNoCrash, interrupt } = serverWith({});

    test.each(INTERRUPTED)("outlasts the interruption of %s, which leaves no process", async (_, script) => {
      await expectNoCrash(() => interrupt(script));
      await until(async () => !(await run("ps")).includes("sleep"), "the end of all processes");
    });

    test.each([
      ["fails", "exit 2"],
      ["is killed", "kill -9 $$"],
    ])("outlasts a child that a command leaves behind, and that %s", (_, end) =>
      expectNoCrash(async () => {
        const child = await run(`sh -c 'while [ -e /proc/$0 ]; do usleep 10000; done; ${end}' $$ >&- 2>&- & echo $!`);
        await until(async () => (await run(`ls -d /proc/${child}`)) === "", "the end of the child");
      }),
    );
  });

  describe("as the first process", () => {
    const { run, expectNoCrash, interrupt } = serverWith({ init: false });

    test("has no init", async () => expect(await until(() => run("grep -x postgres /proc/1/comm"))).toBe("postgres\n"));

    test.each(INTERRUPTED)("outlasts the interruption of %s", (_, script) => expectNoCrash(() => interrupt(script)));

    test("outlasts the interruption of a terminal with jobs", () =>
      expectNoCrash(() => interrupt("set -m; sleep 601 & kill -STOP $!; sleep 600; true", true)));
  });
});
