import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withHostNetwork } from "../../support/downloads.js";

/** How many requests are made up for each operation: a number and not a time, so that every machine asks the same. */
const EXAMPLES = process.env["STEPPE_SCHEMATHESIS_EXAMPLES"] ?? "4";
const SEED = process.env["STEPPE_SCHEMATHESIS_SEED"] ?? "1";
const SECRET = "5ec2e7ab-0000-4000-8000-000000000001";

const directory = mkdtempSync(join(tmpdir(), "steppe-schemathesis-"));
const python = join(directory, "python", "bin", "python");
const requirements = fileURLToPath(new URL("../../support/clients/schemathesis/requirements.txt", import.meta.url));

function fault(program: string, words: readonly string[]): string | undefined {
  const { error, status, stderr } = spawnSync(...withHostNetwork(program, words), {
    cwd: directory,
    encoding: "utf8",
    timeout: 300_000,
  });
  if (error !== undefined) return error.message;
  return status === 0 ? undefined : (stderr.trim().split("\n").at(-1) ?? `${program} failed`);
}

const missing =
  fault("python3", ["-m", "venv", "python"]) ?? fault(python, ["-m", "pip", "install", "-q", "-r", requirements]);

let cluster: Processes | undefined;

const send = async (method: string, path: string, body?: unknown, token = SECRET): Promise<unknown> => {
  const response = await fetch(`http://${cluster?.agent("one").http}${path}`, {
    method,
    headers: { "X-Nomad-Token": token },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const text = await response.text();
  if (!response.ok) throw statusError(`${method} ${path}`, response.status, text);
  return text === "" ? undefined : (JSON.parse(text) as unknown);
};

/** Things to be asked about: without them most requests would only learn that there is nothing. */
async function furnish(): Promise<readonly { path: string; parameter: string; values: readonly string[] }[]> {
  await until(async () => {
    const nodes = await send("GET", "/v1/nodes").catch(() => []);
    return (nodes as { Status: string }[]).some(({ Status }) => Status === "ready");
  }, "a ready node");
  await until(async () => {
    const { keys } = (await send("GET", "/.well-known/jwks.json")) as { keys: unknown[] };
    return keys.length > 0;
  }, "the first root key");
  const Job = (id: string, more: object = {}): object => ({
    Job: {
      ID: id,
      Datacenters: ["*"],
      TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver", Config: { run_for: "1h" } }] }],
      ...more,
    },
  });
  await send("PUT", "/v1/jobs", Job("demo"));
  await send("PUT", "/v1/jobs", Job("other", { Type: "batch", Periodic: { Spec: "0 0 1 1 *", Enabled: true } }));
  await send("PUT", "/v1/jobs", Job("launched", { Type: "batch", ParameterizedJob: {} }));
  await send("PUT", "/v1/var/demo", { Items: { key: "value" } });
  await send("PUT", "/v1/node/pool/demo", { Name: "demo" });
  await send("PUT", "/v1/namespace/demo", { Name: "demo" });
  await send("PUT", "/v1/quota/demo", { Name: "demo", Limits: [{ Region: "global", RegionLimit: { CPU: 1000 } }] });
  await send("PUT", "/v1/acl/policy/demo", { Name: "demo", Rules: 'namespace "default" { policy = "read" }' });
  await until(
    async () => ((await send("GET", "/v1/allocations")) as { ClientStatus: string }[])[0]?.ClientStatus === "running",
    "a running allocation",
  );
  const first = async (path: string): Promise<string> => ((await send("GET", path)) as { ID: string }[])[0]?.ID ?? "";
  const allocation = await first("/v1/allocations");
  const unknown = "00000000-0000-4000-8000-000000000000";
  return [
    { path: "/v1/job/", parameter: "id", values: ["demo", "other", "launched", "no/such"] },
    { path: "/v1/node/\\{id", parameter: "id", values: [await first("/v1/nodes"), unknown] },
    { path: "allocation/\\{id|/client/fs", parameter: "id", values: [allocation, unknown] },
    { path: "/v1/evaluation/", parameter: "id", values: [await first("/v1/evaluations"), unknown] },
    { path: "/v1/deployment/", parameter: "id", values: [await first("/v1/deployments"), unknown] },
    { path: "/v1/(node/pool|namespace|quota|acl/policy)/", parameter: "name", values: ["demo", "nobody"] },
  ];
}

const CONFIGURATION = `
seed = ${SEED}
continue-on-failure = true
request-timeout = 60
suppress-health-check = ["all"]
hooks = ${JSON.stringify(fileURLToPath(new URL("../../support/clients/schemathesis/hooks.py", import.meta.url)))}
[parameters]
"query.region" = "global"
"query.wait" = "1ms"
`;
const NAMESPACES = ["default", "*", "demo", "none"];

beforeAll(async () => {
  if (missing !== undefined) return;
  const client = { enabled: true, network_interface: "lo", options: { "driver.mock_driver.enable": "true" } };
  const config = { client, acl: { enabled: true }, limits: { http_max_conns_per_client: 0 } };
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server", config }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  await send("PUT", "/v1/acl/bootstrap", { BootstrapSecret: SECRET }, "");
});

afterAll(async () => {
  await cluster?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

/** What is not asked for: answers without an end, and what is known to be unsupported (501). */
const ENDLESS = "event/stream|agent/monitor|agent/pprof|fs/logs|fs/stream";
const CHECKS = [
  "not_a_server_error",
  "status_code_conformance",
  "content_type_conformance",
  "response_headers_conformance",
  "response_schema_conformance",
];

unlessMissing(missing).test(
  "whatever is asked, no answer is a server's error or other than its description says",
  async () => {
    const file = join(directory, "schemathesis.toml");
    writeFileSync(file, CONFIGURATION);
    const things = JSON.stringify({ paths: await furnish(), query: { namespace: NAMESPACES } });
    const words = [
      ...["-m", "schemathesis.cli", `--config-file=${file}`, "--no-color", "run"],
      ...[`http://${cluster?.agent("one").http}/v1/openapi.json`, "-H", `X-Nomad-Token: ${SECRET}`],
      ...["--phases=fuzzing", `--max-examples=${EXAMPLES}`, "--no-shrink", "--checks", CHECKS.join(",")],
      ...["--exclude-path-regex", ENDLESS, "--exclude-by", "/x-unsupported == true"],
    ];
    const found = await promisify(execFile)(python, words, {
      cwd: directory,
      maxBuffer: 64 << 20,
      env: { ...process.env, STEPPE_THINGS: things },
    }).then(
      ({ stdout }) => ({ code: 0, stdout }),
      (error: unknown) => error as { code: number; stdout: string },
    );
    console.info(found.stdout.slice(-1500));
    const failures = /=+ FAILURES =+[^]*/.exec(found.stdout)?.[0].slice(0, 20_000);
    expect(failures ?? "").toBe("");
    expect(found.code).toBe(0);
  },
);
