import { type Command, flag } from "../command.js";
import type { FlagSpecs } from "../flags.js";

const tlsFlags = (prefix: string, name: string): FlagSpecs => ({
  [`${prefix}-ca-cert`]: flag.text(`the CA certificate file of ${name}`),
  [`${prefix}-client-cert`]: flag.text(`your certificate file for ${name}`),
  [`${prefix}-client-key`]: flag.text(`your key file for ${name}`),
  [`${prefix}-tls-server-name`]: flag.text(`the name to expect in ${name}'s certificate`),
});

const NOMAD: FlagSpecs = {
  from: flag.text("the URL of the old Nomad (STEPPE_MIGRATE_FROM)"),
  token: flag.text("Nomad's management token (STEPPE_MIGRATE_TOKEN). This cluster's is NOMAD_TOKEN"),
  ...tlsFlags("from", "Nomad"),
};

const CONSUL: FlagSpecs = {
  consul: flag.text("the URL of the old Consul (STEPPE_MIGRATE_CONSUL)"),
  "consul-token": flag.text("Consul's management token (STEPPE_MIGRATE_CONSUL_TOKEN)"),
  ...tlsFlags("consul", "Consul"),
};

/** Commands that move in from a running Nomad and Consul. */
export const migrateCommands: readonly Command[] = [
  {
    name: "migrate",
    summary: "copies a running Nomad and Consul into this cluster",
    flags: { ...NOMAD, ...CONSUL, "dry-run": flag.switch("only report, and say whether each job would run here") },
    run: async (invocation) => (await import("../handlers/migration/migrate.js")).copyCluster(invocation),
  },
  {
    name: "migrate switch",
    arguments: "[JOB...]",
    summary: "starts copied jobs here, waits until they are healthy, and stops them in Nomad",
    flags: {
      ...NOMAD,
      ...CONSUL,
      all: flag.switch("every job of the namespace, one after the other"),
      back: flag.switch("the other way: start in Nomad, and stop here"),
      "stop-first": flag.switch("never run the job on both sides, as for one that holds a lock"),
      "use-version": flag.text("stable or latest, for a job whose deployment is open, paused or failed"),
      prefer: flag.text("nomad or steppe: whose version to run, if both sides have changed the job"),
      "discard-disks": flag.switch("switch a job although its sticky disks arrive empty"),
      "split-mesh": flag.switch("switch a job although its calls through the mesh fail until its peers follow"),
      drain: flag.duration("the time between delisting the old instances and stopping them (5s)"),
      timeout: flag.duration("how long a job may take to stop, or to become healthy (10m)"),
    },
    run: async (invocation) => (await import("../handlers/migration/migrate.js")).switchNamedJobs(invocation),
  },
  {
    name: "migrate status",
    summary: "lists where each job runs",
    flags: { ...NOMAD, json: flag.switch("print the list as JSON") },
    run: async (invocation) => (await import("../handlers/migration/migrate.js")).showStatus(invocation),
  },
  {
    name: "migrate mirror",
    summary: "lists each side's healthy service instances on the other side, until it is interrupted",
    flags: { ...NOMAD, ...CONSUL },
    run: async (invocation) => (await import("../handlers/migration/migrate.js")).mirrorServices(invocation),
  },
  {
    name: "migrate finish",
    summary: "compares both sides once more, removes mirrored instances, and forgets which objects are copies",
    flags: { ...NOMAD, ...CONSUL, force: flag.switch("finish although something is left in the old cluster") },
    run: async (invocation) => (await import("../handlers/migration/migrate.js")).finishMigration(invocation),
  },
];
