// What the container drivers tell the node about their use of its disk, with real engines and a real pull.
import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { measureDirectories } from "@steppe/linux";
import { systemClock } from "@steppe/shared";

import { createDockerDriver } from "../../../packages/drivers/src/docker/index.js";
import { Engine } from "../../../packages/drivers/src/engine/engine.js";
import { createPodmanDriver } from "../../../packages/drivers/src/podman/index.js";
import { preparedTask, quietLogger, random } from "../../../packages/drivers/test/fixtures.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../../../packages/drivers/test/fixtures.js";
import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

unlessMissing(missingForEngines).describe("a container's disk", () => {
  const engines = new Engines();
  beforeAll(() => engines.start());
  afterAll(async () => {
    await engines.stop();
    await removeTemporaryDirectories();
  });

  test.each([
    ["docker", createDockerDriver, "endpoint"],
    ["podman", createPodmanDriver, "socket_path"],
  ] as const)("%s shows the layer, and the next agent removes the pulled image", async (name, create, setting) => {
    const config = {
      plugin: { [name]: { config: { [setting]: engines.endpoint(name), gc: { image_delay: "1ms" } } } },
    };
    const common = { enabled: true, owner: "test", clock: systemClock, logger: quietLogger };
    const options = { ...common, config, stateDirectory: await temporaryDirectory() };
    const image = { image: engines.image, auth: [engines.credentials], network_mode: "host" };
    const program = { command: "sh", args: ["-c", "head -c 5000000 /dev/zero >/file; sleep 600"] };
    const hasImage = async (): Promise<boolean> =>
      JSON.stringify(await new Engine(engines.endpoint(name)).json({ path: "/images/json" })).includes("team/app");

    const first = create(options);
    await first.sweep(() => true);
    const handle = await first.start(
      await preparedTask({ allocationId: random.uuid(), config: { ...image, ...program } }),
    );
    const { pid, ephemeralPaths = [], measuredLayer } = (await handle.storage?.()) ?? {};
    expect(pid).toBeGreaterThan(1);
    const layerBytes = async (): Promise<number> =>
      measuredLayer
        ? ((await handle.storage?.())?.measuredLayer?.bytes ?? 0)
        : Math.max(...(await measureDirectories(ephemeralPaths, "bytes")));
    await until(async () => (await layerBytes()) >= 5_000_000, "the file in the layer");
    await handle.kill("SIGKILL", 1000);
    await handle.dispose?.();
    const [store] = await first.imageStores();
    expect([store?.directory, await store?.removeOldest(), await hasImage()]).toEqual([
      expect.any(String),
      false,
      true,
    ]);

    const next = create(options);
    await next.sweep(() => false);
    await until(async () => (await next.fingerprint()).healthy && !(await hasImage()), "the image's removal");
  });
});
