import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { until } from "../../../../test/support/until.js";
import type { Caller, Stage } from "./caller.js";
import { withTlsProxy } from "./local.js";

const JOB = `job "moved" {
  group "g" {
    update { min_healthy_time = "0s" }
    ephemeral_disk { sticky = true }
    task "t" {
      driver = "mock_driver"
      config { run_for = "1h" }
    }
  }
}`;

/** The flags that lead to the old Nomad or Consul, through a proxy that demands a client certificate. */
const connection = (prefix: string, address: string): string =>
  `-${prefix}=${address} -${prefix}-ca-cert=ca.pem -${prefix}-tls-server-name=a.extra ` +
  `-${prefix}-client-cert=global-cli-test.pem -${prefix}-client-key=global-cli-test-key.pem`;

/** A second Steppe stands in for Nomad and Consul. */
async function migration({ steppe }: Stage): Promise<void> {
  const [old, here] = await Promise.all([createCluster({ acl: true }), createCluster({ acl: true })]);
  const { NOMAD_ADDR, NOMAD_TOKEN } = process.env;
  Object.assign(process.env, { NOMAD_ADDR: here.address, NOMAD_TOKEN: here.token });
  try {
    writeFileSync("moved.hcl", JOB);
    await steppe.ok(`job run -address=${old.address} -token=${old.token} moved.hcl`);
    await withTlsProxy(old.address, (address) => moveIn(steppe, old, address));
  } finally {
    Object.assign(process.env, { NOMAD_ADDR, NOMAD_TOKEN });
    await Promise.all([old.stop(), here.stop()]);
  }
}

async function moveIn(steppe: Caller, old: Cluster, address: string): Promise<void> {
  const nomad = `${connection("from", address)} -token=${old.token}`;
  const both = `${nomad} ${connection("consul", `${address}/consul`)} -consul-token=${old.token}`;
  const places = (): Promise<object[]> => steppe.json(`migrate status ${nomad}`);
  for (const prefix of ["from", "consul"])
    await steppe.fails(`migrate ${both} -${prefix}-tls-server-name=other`, "other");
  expect((await steppe.run(`migrate ${both} -dry-run`)).out).toContain("nothing was changed");
  expect(await places()).toMatchObject([{ Nomad: "running", Steppe: "absent" }]);
  expect((await steppe.run(`migrate ${both}`)).out).toContain("Copied jobs are held");
  await steppe.fails(`migrate switch ${nomad} -use-version=newest moved`, "must be stable or latest");
  await steppe.fails(`migrate switch ${nomad} -prefer=both moved`, "must be nomad or steppe");
  await steppe.fails(`migrate switch ${both} -use-version=stable -prefer=nomad -split-mesh moved`, "-discard-disks");
  await steppe.shows(
    `migrate switch ${nomad} -all -stop-first -discard-disks -timeout=5m`,
    "stopping it in Nomad first (-stop-first)",
  );
  expect(await places()).toMatchObject([{ RunsIn: "Steppe" }]);
  await steppe.shows(`migrate switch ${nomad} -back -discard-disks -drain=1ms moved`, "it runs in Nomad");
  await steppe.ok("job stop -purge -detach moved");

  const written = { out: "", err: "" };
  let ended = false;
  const mirror = steppe.run(`migrate mirror ${both}`, written).finally(() => (ended = true));
  await until(() => ended || (written.out + written.err).includes("Consul catalogs"), "the mirror's first round");
  if (!ended) process.listeners("SIGINT").at(-1)!("SIGINT");
  expect(await mirror).toMatchObject({ code: 0, out: expect.stringContaining("stay listed") });
  await steppe.fails(`migrate finish ${both}`, "-force");
  await steppe.shows(`migrate finish ${both} -force`, "The migration is finished");
}

export const migrationAreas = [migration];
