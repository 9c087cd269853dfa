import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { Target } from "../../support/peers/target.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { job } from "../../support/peers/vault-job.js";

unlessMissing(withoutReleased).test(
  "a job that 06cd51e stored runs on the first upgraded node, unchanged",
  async () => {
    const program = await buildReleased("06cd51e", mkdtempSync(join(tmpdir(), "steppe-released-")));
    const nodes = ["old", "new"].map((name) => ({ name, region: "global", role: "client" as const }));
    const plan = [{ name: "server", region: "global", role: "server" as const }, ...nodes];
    const cluster = await Processes.layOut(plan, { server: { heartbeat_grace: "1h" } });
    const target = new Target(`http://${cluster.agent("server").http}`, () => cluster.dispose());
    const body = job("stored", '{{ with secret "kv/data/app" }}{{ .Data.data.a }}{{ end }}');
    body.Job.TaskGroups.push({ Name: "plain", Tasks: job("", "text", { Vault: null }).Job.TaskGroups[0].Tasks });
    const running = (count: number) =>
      until(async () => {
        const all = await target.json<Record<string, string>[]>("GET /v1/job/stored/allocations");
        const places = all.map((each) => `${each["TaskGroup"]} ${each["ClientStatus"]} on ${each["NodeName"]}`).sort();
        return places.filter((place) => place.includes("running")).length === count && places;
      });
    try {
      for (const name of ["server", "old"]) cluster.start(name, { program });
      await cluster.waitForNodes("server", 1);
      await target.json("PUT /v1/var/kv/app", { Items: { a: "one" } });
      await target.json("PUT /v1/jobs", body);
      await running(1);
      await cluster.kill("server", "SIGTERM");
      cluster.start("server");
      await until(async () => (await target.text("GET /v1/job/stored/why")).includes("upgrade the node agents"));
      cluster.start("new");
      expect(await running(2)).toEqual(["g running on new", "plain running on old"]);
      await target.json("PUT /v1/jobs", body);
      expect(await target.json("GET /v1/job/stored")).toMatchObject({ Version: 0 });
    } finally {
      await target.stop();
    }
  },
);
