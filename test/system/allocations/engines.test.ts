import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { unlessMissing } from "../../support/prerequisite.js";

/** No text in any encoding. */
const KEY = Buffer.from("cafe0080ff310a", "hex");
/** An engine cuts it in three. */
const LONG_LINE = 40_000;

const SCRIPT = [
  "echo started >>/data/$NOMAD_JOB_ID",
  `busybox printf '%0${LONG_LINE}d' 0; echo`,
  "exec busybox httpd -f -p $NOMAD_ADDR_http -h /",
].join("; ");

const PAGE = "from an archive";

const jobFile = (id: string, node: string, driver: string, archive: string, config: string): string => `
job "${id}" {
  constraint {
    attribute = "\${node.unique.name}"
    value     = "${node}"
  }
  update { min_healthy_time = "100ms" }
  group "g" {
    network {
      port "http" {}
    }
    volume "data" {
      type   = "host"
      source = "data"
    }
    service {
      name     = "${id}"
      provider = "nomad"
      port     = "http"
      check {
        type     = "http"
        path     = "/local/site/page"
        interval = "1s"
        timeout  = "5s"
      }
    }
    task "web" {
      driver = "${driver}"
      config {
        command = "/bin/busybox"
        args    = ["sh", "-c", ${JSON.stringify(SCRIPT)}]
        ${config}
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      artifact {
        source      = "${archive}"
        destination = "local/site"
      }
      template {
        data        = "{{ with nomadVar \\"nomad/jobs/${id}\\" }}{{ .key | base64Decode }}{{ end }}"
        destination = "secrets/key"
      }
      resources {
        cpu    = 100
        memory = 64
      }
    }
  }
}`;

function packedPage(): Buffer {
  const directory = mkdtempSync(join(tmpdir(), "steppe-archive-"));
  writeFileSync(join(directory, "page"), PAGE);
  const packed = execFileSync("tar", ["-C", directory, "-cJ", "page"]);
  rmSync(directory, { recursive: true });
  return packed;
}

interface Row {
  readonly ID: string;
  readonly ClientStatus: string;
  readonly DeploymentStatus: { readonly Healthy: boolean | null } | null;
  readonly AllocatedResources: {
    readonly Shared: { readonly Ports: readonly { readonly HostIP: string; readonly Value: number }[] };
  };
  readonly TaskStates: { readonly web: { readonly Restarts: number; readonly State: string } };
}

unlessMissing(missingForEngines).describe("one job file", () => {
  const engines = new Engines();
  const volume = mkdtempSync(join(tmpdir(), "steppe-volume-"));
  const archives = createServer((_request, response) => response.end(packedPage()));
  let archive = "";
  let cluster: Processes;

  beforeAll(async () => {
    await engines.start();
    await new Promise<void>((resolve) => archives.listen(0, "127.0.0.1", resolve));
    archive = `http://127.0.0.1:${(archives.address() as AddressInfo).port}/site.tar.xz`;
    chmodSync(volume, 0o777);
    const plugin = (name: "docker" | "podman") => ({
      config: { plugin: [{ docker: [{ config: [{ endpoint: engines.endpoint(name) }] }] }] },
    });
    const plan: AgentPlan[] = [
      { name: "s", region: "global", role: "server" },
      { name: "docker", region: "global", role: "client", ...plugin("docker") },
      { name: "podman", region: "global", role: "client", ...plugin("podman") },
    ];
    cluster = await Processes.layOut(plan, {
      client: { host_volume: [{ data: { path: volume } }] },
      // On a busy machine an agent may take longer to come back than its node is waited for.
      server: { heartbeat_grace: "1h" },
    });
    cluster.startAll();
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("s", 2);
  });

  afterAll(async () => {
    const ended = async (): Promise<boolean> => {
      const rows = await cluster.json<Row[]>("s", "/v1/allocations");
      return rows.every(({ ClientStatus }) => ["complete", "failed"].includes(ClientStatus));
    };
    for (const { ID } of await cluster.json<{ ID: string }[]>("s", "/v1/jobs"))
      await cluster.json("s", `/v1/job/${ID}`, { method: "DELETE" });
    await until(ended, "the end of all tasks");
    await cluster.dispose();
    await engines.stop();
    archives.closeAllConnections();
    archives.close();
    rmSync(volume, { recursive: true, force: true });
  });

  const { username, password } = engines.credentials;
  const container = (): string =>
    `image = "${engines.image}"
     network_mode = "host"
     auth {
       username = "${username}"
       password = "${password}"
     }`;

  test.each([
    ["Docker's engine", "docker", "docker", container],
    ["Podman", "podman", "docker", container],
    ["exec, without its image", "docker", "exec", () => ""],
  ])("runs with %s, and is still the same task after its agent was killed", async (_name, node, driver, config) => {
    const id = `app-${node}-${driver}`;
    const variable = { Path: `nomad/jobs/${id}`, Items: { key: KEY.toString("base64") } };
    await cluster.json("s", `/v1/var/${variable.Path}`, { method: "PUT", body: variable });
    const body = { JobHCL: jobFile(id, node, driver, archive, config()), Canonicalize: true };
    const job = await cluster.json("s", "/v1/jobs/parse", { method: "POST", body });
    await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job: job } });
    const healthy = await until(async () => {
      const rows = await cluster.json<Row[]>("s", `/v1/job/${id}/allocations`);
      return rows.find(({ DeploymentStatus }) => DeploymentStatus?.Healthy);
    }, `a healthy allocation of ${id}`);
    const look = async () => {
      const row = await cluster.json<Row>("s", `/v1/allocation/${healthy.ID}`);
      const [port] = row.AllocatedResources.Shared.Ports;
      const served = async (path: string): Promise<Buffer> =>
        Buffer.from(await (await fetch(`http://${port?.HostIP}:${port?.Value}${path}`)).arrayBuffer());
      const key = (await served("/secrets/key")).toString("hex");
      const page = (await served("/local/site/page")).toString();
      const output = await cluster.request(
        node,
        `/v1/client/fs/logs/${row.ID}?task=web&type=stdout&plain=true&origin=start`,
      );
      const { State, Restarts } = row.TaskStates.web;
      return { State, Restarts, key, page, output: output.text };
    };
    const output = `${"0".repeat(LONG_LINE)}\n`;
    const expected = { State: "running", Restarts: 0, key: KEY.toString("hex"), page: PAGE, output };
    expect(await look()).toEqual(expected);
    const merged = async () =>
      (await cluster.request("s", `/v1/job/${id}/logs?lines=all&type=stdout`)).text.match(/.*"Data".*/g) ?? [];
    const lines = await until(async () => (await merged()).length > 0 && merged(), "the line with its time");
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ Data: output, Time: expect.any(String) }]);
    if (driver === "docker") expect(lines[0]).not.toContain("Estimated");

    await cluster.kill(node, "SIGKILL");
    cluster.start(node);
    const statistics = `/v1/client/allocation/${healthy.ID}/stats`;
    await until(async () => (await cluster.request(node, statistics)).status === 200, "the agent to know its task");
    expect(await look()).toEqual(expected);
    expect(await until(async () => (await merged()).length > 0 && merged(), "the same line")).toEqual(lines);
    expect(readFileSync(join(volume, id), "utf8")).toBe("started\n");
  });
});
