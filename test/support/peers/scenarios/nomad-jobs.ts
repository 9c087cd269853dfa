// Which jobs are accepted, and which changes replace an allocation.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { until } from "../../until.js";
import type { Scenario } from "../scenario.js";
import type { Target } from "../target.js";

const SECOND = 1e9;

interface Fields {
  readonly job?: object;
  readonly group?: object;
  readonly task?: object;
}

interface CheckResult {
  readonly Check: string;
  readonly Status: string;
}

const makeTask = (Name: string, fields: object = {}) => ({
  Name,
  Driver: "mock_driver",
  Config: { run_for: "1h" },
  Resources: { CPU: 10, MemoryMB: 20 },
  ...fields,
});

const makeJob = (ID: string, { job, group, task }: Fields = {}) => ({
  Job: { ID, Type: "service", TaskGroups: [{ Name: "g", Tasks: [makeTask("t", task)], ...group }], ...job },
});

const taskPort = { Resources: { Networks: [{ DynamicPorts: [{ Label: "http" }] }] } };
const spread = { Attribute: "${node.datacenter}", Weight: 50 };
const affinity = { LTarget: "${node.class}", Operand: "=", RTarget: "a", Weight: 50 };
const template = { EmbeddedTmpl: "a", DestPath: "local/a" };
const secret = { Name: "a", Provider: "nomad", Path: "a" };
const volume = (fields: object) => ({ Volumes: { v: { Name: "v", Type: "host", Source: "v", ...fields } } });
const staticPorts = (first: object, second: object) => ({
  Networks: [
    {
      ReservedPorts: [
        { Label: "a", Value: 53, ...first },
        { Label: "b", Value: 53, ...second },
      ],
    },
  ],
});
const withCheck = (check: object, service: object = {}): Fields => ({
  group: {
    ShutdownDelay: 0,
    Networks: [{ DynamicPorts: [{ Label: "http" }] }],
    Services: [
      {
        Name: "web",
        Provider: "nomad",
        PortLabel: "http",
        Checks: [{ Type: "tcp", Interval: 5 * SECOND, Timeout: SECOND, ...check }],
        ...service,
      },
    ],
  },
});

const csiVolume = (AccessMode: string, fields: object = {}): object =>
  volume({ Type: "csi", AccessMode, AttachmentMode: "file-system", ...fields });

const ACCEPTED: Record<string, Fields> = {
  "a CSI volume for each of two": { group: { Count: 2, ...csiVolume("single-node-writer", { PerAlloc: true }) } },
  "two readers of a CSI volume": { group: { Count: 2, ...csiVolume("multi-node-single-writer", { ReadOnly: true }) } },
  "a CSI plugin": { task: { CSIPluginConfig: { ID: "p", Type: "monolith" } } },
  "only a prestart task": { task: { Lifecycle: { Hook: "prestart" } } },
  "one port label in two tasks": { group: { Tasks: [makeTask("a", taskPort), makeTask("b", taskPort)] } },
  "one static port on two networks": { group: staticPorts({}, { HostNetwork: "lan" }) },
  "one static port twice with ignore_collision": {
    group: staticPorts({ IgnoreCollision: true }, { IgnoreCollision: true }),
  },
  "an action with an underscore": { task: { Actions: [{ Name: "get_address", Command: "a" }] } },
  "an action with punctuation": { task: { Actions: [{ Name: "db:migrate/v1.2", Command: "a" }] } },
  "dispatch_payload without parameters": { job: { Type: "batch" }, task: { DispatchPayload: { File: "a" } } },
  "spread and affinity in a sysbatch job": { job: { Type: "sysbatch", Spreads: [spread], Affinities: [affinity] } },
  "migrate switched off": { group: { Migrate: { MaxParallel: 0, HealthCheck: "" } } },
  "two dots inside a task's name": { task: { Name: "a..b" } },
  "a service with a check": withCheck({}),
  "a service name with a variable": withCheck({}, { Name: "web-${NOMAD_ALLOC_INDEX}" }),
  "a template in the shared directory": { task: { Templates: [{ ...template, DestPath: "../alloc/a" }] } },
};

const REFUSED_BY_NOMAD: Record<string, Fields> = {
  "a task named alloc": { task: { Name: "alloc" } },
  "lost_after with stop_on_client_after": { group: { Disconnect: { LostAfter: SECOND, StopOnClientAfter: SECOND } } },
  "stop_on_client_after in a system job": {
    job: { Type: "system" },
    group: { Disconnect: { StopOnClientAfter: SECOND } },
  },
  "spread in a system job": { job: { Type: "system" }, group: { Spreads: [spread] } },
  "kill_timeout above progress_deadline": { task: { KillTimeout: 601 * SECOND } },
  "per_alloc with canaries": { group: { Update: { Canary: 1 }, ...volume({ PerAlloc: true }) } },
  "per_alloc with sticky": { group: volume({ PerAlloc: true, Sticky: true }) },
  "a CSI volume without modes": { group: volume({ Type: "csi" }) },
  "a single-node CSI volume for two": { group: { Count: 2, ...csiVolume("single-node-writer") } },
  "one CSI writer for two": { group: { Count: 2, ...csiVolume("multi-node-single-writer") } },
  "a CSI reader that writes": { group: csiVolume("multi-node-reader-only") },
  "a block device with mount options": {
    group: csiVolume("single-node-writer", { AttachmentMode: "block-device", MountOptions: { FSType: "xfs" } }),
  },
  "a CSI plugin without a type": { task: { CSIPluginConfig: { ID: "p" } } },
  "two secrets of one name": { task: { Secrets: [secret, secret] } },
  "an affinity without weight": { job: { Affinities: [{ ...affinity, Weight: 0 }] } },
  "spread targets above 100": { job: { Spreads: [{ ...spread, SpreadTarget: [{ Value: "a", Percent: 101 }] }] } },
  "a malformed regexp": { job: { Constraints: [{ LTarget: "a", Operand: "regexp", RTarget: "(" }] } },
  "a malformed version": { task: { Constraints: [{ LTarget: "a", Operand: "version", RTarget: "x" }] } },
  "distinct_hosts in a task": { task: { Constraints: [{ Operand: "distinct_hosts" }] } },
  "attempts with unlimited": { group: { ReschedulePolicy: { Attempts: 3, Interval: 3600 * SECOND } } },
  "more attempts than fit": {
    job: { Type: "batch" },
    group: { ReschedulePolicy: { Attempts: 9, Interval: 20 * SECOND } },
  },
  "two templates for one file": { task: { Templates: [template, template] } },
  "a signal for an env template": {
    task: { Templates: [{ ...template, Envvars: true, ChangeMode: "signal", ChangeSignal: "SIGHUP" }] },
  },
  "an artifact outside the allocation": { task: { Artifacts: [{ GetterSource: "a", RelativeDest: "../../a" }] } },
  "an identity with a space": { task: { Identities: [{ Name: "a b", Audience: ["a"] }] } },
  "a service with an underscore": withCheck({}, { Name: "a_b" }),
  "a check without a port": withCheck({}, { PortLabel: "" }),
  "an http check without a path": withCheck({ Type: "http" }),
  "a check without a timeout": withCheck({ Timeout: 0 }),
  "a grpc check for provider nomad": withCheck({ Type: "grpc" }),
  "a group's service with the driver's address": withCheck({}, { AddressMode: "driver" }),
};

/** The names of the cases for which the response to a validation passes the test. */
async function casesWhere(
  target: Target,
  cases: Record<string, Fields>,
  test: (response: { Error: string; Warnings: string }) => boolean,
): Promise<string[]> {
  const names = [];
  for (const [name, fields] of Object.entries(cases))
    if (test(await target.json("PUT /v1/validate/job", makeJob("validated", fields)))) names.push(name);
  return names;
}

const CHANGES: Record<string, readonly [Fields, "InPlaceUpdate" | "DestructiveUpdate"]> = {
  "logs.max_files": [{ task: { LogConfig: { MaxFiles: 2 } } }, "InPlaceUpdate"],
  "logs.max_file_size": [{ task: { LogConfig: { MaxFileSizeMB: 2 } } }, "InPlaceUpdate"],
  kill_signal: [{ task: { KillSignal: "SIGTERM" } }, "InPlaceUpdate"],
  kill_timeout: [{ task: { KillTimeout: SECOND } }, "InPlaceUpdate"],
  leader: [{ task: { Leader: true } }, "InPlaceUpdate"],
  action: [{ task: { Actions: [{ Name: "a", Command: "a" }] } }, "InPlaceUpdate"],
  "logs.disabled": [{ task: { LogConfig: { Disabled: true } } }, "DestructiveUpdate"],
  "resources.secrets": [{ task: { Resources: { CPU: 10, MemoryMB: 20, SecretsMB: 2 } } }, "DestructiveUpdate"],
  render_templates: [{ task: { RestartPolicy: { RenderTemplates: true } } }, "DestructiveUpdate"],
  env: [{ task: { Env: { A: "b" } } }, "DestructiveUpdate"],
};

/** Registers a version, waits for its deployment to have the status, and returns the allocations that are to run. */
async function deploy(target: Target, id: string, fields: Fields, status: string): Promise<string[]> {
  await target.json("PUT /v1/jobs", makeJob(id, { job: { Update: { MinHealthyTime: 1e6 } }, ...fields }));
  const { Version } = await target.json<{ Version: number }>(`GET /v1/job/${id}`);
  await until(async () => {
    const deployment = await target.json<{ JobVersion: number; Status: string } | null>(`GET /v1/job/${id}/deployment`);
    return deployment?.JobVersion === Version && deployment.Status === status;
  }, `a deployment that is ${status}`);
  type Stub = { Name: string; JobVersion: number; DesiredStatus: string };
  const allocs = await target.json<Stub[]>(`GET /v1/job/${id}/allocations`);
  return allocs
    .filter((one) => one.DesiredStatus === "run")
    .map((one) => `${one.Name} v${one.JobVersion}`)
    .sort();
}

export const NOMAD_JOB_SCENARIOS: readonly Scenario[] = [
  {
    name: "the jobs that Nomad accepts are accepted",
    run: (target) =>
      casesWhere(target, ACCEPTED, ({ Error, Warnings }) => Error !== "" || Warnings.includes("Nomad refuses")),
    expected: [],
  },
  {
    name: "the jobs that Nomad refuses get an error or a warning",
    run: (target) => casesWhere(target, REFUSED_BY_NOMAD, ({ Error, Warnings }) => Error === "" && Warnings === ""),
    expected: [],
  },
  {
    name: "a plan says which changes replace the allocation",
    async run(target) {
      await target.json("PUT /v1/jobs", makeJob("planned"));
      await until(async () => (await target.text("GET /v1/job/planned/allocations")).includes('"running"'), "a task");
      const outcome: Record<string, string> = {};
      for (const [name, [fields]] of Object.entries(CHANGES)) {
        const plan = await target.json<{ Annotations: { DesiredTGUpdates: { g: Record<string, number> } } }>(
          "PUT /v1/job/planned/plan",
          makeJob("planned", fields),
        );
        const updates = plan.Annotations.DesiredTGUpdates.g;
        outcome[name] = Object.keys(updates)
          .filter((key) => updates[key])
          .join();
      }
      return outcome;
    },
    expected: Object.fromEntries(Object.entries(CHANGES).map(([name, [, update]]) => [name, update])),
  },
  {
    name: "an HTTP check follows redirects",
    async run(target) {
      const server = createServer(({ url = "" }, response) => {
        if (url.startsWith("/to")) response.writeHead(302, { Location: url.slice(3) }).end();
        else response.writeHead(Number(url.slice(1))).end();
      }).listen(0, "127.0.0.1");
      await once(server, "listening");
      const PortLabel = "web";
      const Networks = [{ ReservedPorts: [{ Label: PortLabel, Value: (server.address() as AddressInfo).port }] }];
      const check = (Path: string) => ({ Name: Path, Type: "http", Path, Interval: SECOND, Timeout: 30 * SECOND });
      const Services = [{ Name: "web", Provider: "nomad", PortLabel, Checks: ["/to/200", "/to/500"].map(check) }];
      try {
        await target.json("PUT /v1/jobs", makeJob("redirected", { group: { Networks, Services } }));
        return await until(async () => {
          const [alloc] = await target.json<{ ID: string }[]>("GET /v1/job/redirected/allocations");
          if (!alloc) return undefined;
          const path = `GET /v1/client/allocation/${alloc.ID}/checks`;
          const results = Object.values((await target.json<Record<string, CheckResult> | null>(path)) ?? {});
          const lines = results.filter(({ Status }) => Status !== "pending").map((one) => `${one.Check} ${one.Status}`);
          return lines.length === 2 && lines.sort();
        }, "the results of both checks");
      } finally {
        await target.json("DELETE /v1/job/redirected?purge=true");
        server.closeAllConnections();
        server.close();
      }
    },
    expected: ["/to/200 success", "/to/500 failure"],
  },
  {
    name: "a bad version with a higher count stops no working allocation",
    async run(target) {
      await deploy(target, "grown", { group: { Count: 1 } }, "successful");
      const group = { Count: 2, RestartPolicy: { Attempts: 0 }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
      return deploy(target, "grown", { group, task: { Config: { start_error: "bad" } } }, "failed");
    },
    expected: ["grown.g[0] v0", "grown.g[1] v1"],
  },
  {
    name: "a canary with a higher count leaves each allocation its own name",
    async run(target) {
      const job = { Update: { Canary: 1, AutoPromote: true, MinHealthyTime: 1e6 } };
      await deploy(target, "canary", { job, group: { Count: 1 } }, "successful");
      return deploy(target, "canary", { job, group: { Count: 2 }, task: { Env: { A: "b" } } }, "successful");
    },
    expected: ["canary.g[0] v1", "canary.g[1] v1"],
  },
  {
    name: "a stop is a version, and a revert to the version before it runs the job again",
    async run(target) {
      await target.json("PUT /v1/jobs", makeJob("reverted", { group: { Count: 0 } }));
      await target.json("DELETE /v1/job/reverted");
      for (const JobVersion of [0, 1])
        await target.json("PUT /v1/job/reverted/revert", { JobID: "reverted", JobVersion });
      const { Versions } = await target.json<{ Versions: { Stop: boolean }[] }>("GET /v1/job/reverted/versions");
      return Versions.map(({ Stop }) => Stop).reverse();
    },
    expected: [false, true, false, true],
  },
];
