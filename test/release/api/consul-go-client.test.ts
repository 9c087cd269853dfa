import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { jsonOf, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withHostNetwork } from "../../support/downloads.js";

const source = fileURLToPath(new URL("../../support/clients/consul-go", import.meta.url));
const directory = mkdtempSync(join(tmpdir(), "steppe-go-"));
const program = join(directory, "client");
const missing = whyNot();
let cluster: Processes | undefined;

/** Builds the program; says why that cannot be done here. */
function whyNot(): string | undefined {
  if (spawnSync("go", ["version"]).status !== 0) return "Go is not installed";
  const built = spawnSync(...withHostNetwork("go", ["build", "-o", program, "."]), {
    cwd: source,
    encoding: "utf8",
    timeout: 500_000,
  });
  return built.status === 0 ? undefined : `the client cannot be built: ${built.stderr.trim().split("\n").at(-1)}`;
}

beforeAll(async () => {
  if (missing !== undefined) return;
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  const nodes = `http://${cluster.agent("one").consul}/v1/catalog/nodes`;
  await until(async () => (await jsonOf<unknown[]>(await fetch(nodes))).length === 1, "the catalog's node");
});

afterAll(async () => {
  await cluster?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

unlessMissing(missing).test("the official Go client makes its tour: keys, locks, services, watches", () => {
  const address = cluster?.agent("one").consul ?? "";
  expect(execFileSync(program, [address], { encoding: "utf8", timeout: 500_000 }).trim()).toBe("ok");
});
