import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withHostNetwork } from "../../support/downloads.js";

const VERSION = "v0.41.1";
/** Enough for a machine that has to compile all of it. */
const BUILD_TIMEOUT_MS = 500_000;

const directory = mkdtempSync(join(tmpdir(), "steppe-template-"));
const rendered = join(directory, "rendered");
const missing = whyNot();
let cluster: Processes;
let template: ChildProcess | undefined;

/** Installs the program from the Go module proxy; says why that cannot be done here. */
function whyNot(): string | undefined {
  if (spawnSync("go", ["version"]).status !== 0) return "Go is not installed";
  const { status, stderr } = spawnSync(
    ...withHostNetwork("go", ["install", `github.com/hashicorp/consul-template@${VERSION}`]),
    {
      env: { ...process.env, GOBIN: directory },
      encoding: "utf8",
      timeout: BUILD_TIMEOUT_MS,
    },
  );
  return status === 0 ? undefined : `it cannot be installed: ${stderr.trim().split("\n").at(-1)}`;
}

beforeAll(async () => {
  if (missing !== undefined) return;
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
});

afterAll(async () => {
  if (template?.exitCode === null) {
    const gone = once(template, "exit");
    template.kill("SIGKILL");
    await gone;
  }
  if (missing === undefined) await cluster.dispose();
  rmSync(directory, { recursive: true, force: true });
});

const put = async (path: string, body: string): Promise<void> => {
  const answer = await fetch(`http://${cluster.agent("one").consul}${path}`, { method: "PUT", body });
  if (answer.status !== 200) throw statusError(path, answer.status, await answer.text());
};

const shows = (text: string) =>
  until(() => Promise.resolve(readFileSync(rendered, "utf8").trim() === text), `the template to show ${text}`);

unlessMissing(missing).test("consul-template renders keys, trees and services, and follows them", async () => {
  const source = [
    '{{ keyOrDefault "app/name" "nobody" }}:',
    '{{ range ls "app/flags" }}{{ .Key }}={{ .Value }};{{ end }}:',
    '{{ range service "web" }}{{ .Address }}:{{ .Port }};{{ end }}:',
    "{{ range nodes }}{{ .Node }};{{ end }}",
  ].join("");
  writeFileSync(join(directory, "in.ctmpl"), source);
  const words = [`-consul-addr=${cluster.agent("one").consul}`, `-template=${join(directory, "in.ctmpl")}:${rendered}`];
  template = spawn(join(directory, "consul-template"), words, { stdio: "ignore" });
  await shows("nobody:::one;");
  await put("/v1/kv/app/name", "shop");
  await put("/v1/kv/app/flags/blue", "1");
  await shows("shop:blue=1;::one;");
  const check = { TTL: "60s", Status: "passing" };
  await put(
    "/v1/agent/service/register",
    JSON.stringify({ Name: "web", Port: 80, Address: "127.0.0.1", Check: check }),
  );
  await shows("shop:blue=1;:127.0.0.1:80;:one;");
  await put("/v1/agent/check/fail/service:web", "");
  await put("/v1/kv/app/flags/red", "2");
  await shows("shop:blue=1;red=2;::one;");
});
