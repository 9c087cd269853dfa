import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { jsonOf, NotYet, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { freePorts } from "../../support/ports.js";

const version = spawnSync("prometheus", ["--version"], { encoding: "utf8" });
const isInstalled = version.status === 0 && !version.output.join().includes("debian");
const missing = isInstalled ? undefined : "Prometheus is not installed, or is Debian's build, which lacks Consul";

let cluster: Processes | undefined;
let prometheus: ChildProcess | undefined;

afterAll(async () => {
  if (prometheus?.kill("SIGKILL") === true) await once(prometheus, "exit");
  await cluster?.dispose();
});

interface Target {
  readonly health: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Starts Prometheus with Consul's discovery, and returns its address. */
async function startPrometheus(directory: string, server: string): Promise<string> {
  const job = {
    job_name: "discovered",
    scrape_interval: "1s",
    metrics_path: "/v1/metrics",
    params: { format: ["prometheus"] },
    consul_sd_configs: [{ server, tags: ["metrics"], refresh_interval: "1s" }],
    relabel_configs: [{ source_labels: ["__meta_consul_service_metadata_team"], target_label: "team" }],
  };
  const file = join(directory, "prometheus.yml");
  writeFileSync(file, JSON.stringify({ scrape_configs: [job] }));
  const address = `127.0.0.1:${await freePorts(1)}`;
  const flags = [`--config.file=${file}`, `--storage.tsdb.path=${directory}/series`, `--web.listen-address=${address}`];
  prometheus = spawn("prometheus", flags, { stdio: "ignore" });
  return address;
}

unlessMissing(missing).test("Prometheus finds services by tag, scrapes them, and follows changes", async () => {
  const config = { telemetry: { prometheus_metrics: true } };
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server", config }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  const { consul, http } = cluster.agent("one");
  const put = (path: string, body = {}) =>
    until(async () => (await fetch(`http://${consul}${path}`, { method: "PUT", body: JSON.stringify(body) })).ok, path);
  const register = (team: string, Tags: string[]) =>
    put("/v1/agent/service/register", {
      Name: team,
      Address: "127.0.0.1",
      Port: Number(http.split(":")[1]),
      Tags,
      Meta: { team },
    });
  await register("shop", ["metrics"]);
  await register("untagged", []);

  const address = await startPrometheus(cluster.directory, consul);
  const waitForTargets = (wanted: string) =>
    until(async () => {
      const { data } = await jsonOf<{ data: { activeTargets: Target[] } }>(
        await fetch(`http://${address}/api/v1/targets`),
      );
      const found = data.activeTargets.map(({ labels, health }) => `${labels["team"]} ${health}`).join();
      if (found !== wanted) throw new NotYet(`they are "${found}"`);
      return true;
    }, `the targets "${wanted}"`);
  await waitForTargets("shop up");
  await register("search", ["metrics"]);
  await put("/v1/agent/service/deregister/shop");
  await waitForTargets("search up");
});
