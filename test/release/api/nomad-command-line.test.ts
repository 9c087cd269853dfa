import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { NomadCommand } from "../../support/peers/nomad-command-line/nomad-command.js";
import { AREAS } from "../../support/peers/nomad-command-line/steps.js";

// The real `nomad` command against one Steppe agent that is server and node, in a region that is not called global.
unlessMissing(missingPrograms("nomad")).describe("the real nomad command", () => {
  let cluster: Cluster;
  let nomad: NomadCommand;

  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), "nomad-command-"));
    const port = await freePorts();
    cluster = await createCluster({
      nodes: 0,
      configuration: {
        region: "dc1",
        log_file: join(directory, "agent.log"),
        log_level: "INFO",
        acl: { enabled: true },
        server: { encrypt: Buffer.alloc(32, 1).toString("base64") },
        consul_api: { enabled: true, port, dns: { enabled: false } },
        client: {
          enabled: true,
          network_interface: "lo",
          cpu_total_compute: 4000,
          options: { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" },
        },
      },
    });
    // Without these, some commands would contact Consul's and Vault's default addresses.
    const addresses = {
      NOMAD_ADDR: cluster.address,
      CONSUL_HTTP_ADDR: `127.0.0.1:${port}`,
      VAULT_ADDR: cluster.address,
    };
    nomad = new NomadCommand(directory, addresses);
  });

  afterAll(() => cluster?.stop());

  test.each(AREAS.map((area) => [area.name, area] as const))("%s", (_name, area) => area(nomad));

  test("every command of nomad -help has been called", async () => {
    const names = await nomad.listCommands();
    expect(names.length).toBeGreaterThan(150);
    // `agent` is Nomad itself, and no client of the API.
    expect(names.filter((name) => !nomad.hasCalled(name))).toEqual(["agent"]);
  });
});
