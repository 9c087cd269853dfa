import { describe, expect, test } from "@jest/globals";
import { canonicalizeJob, formatErrors, formatWarnings, type JobInput, validateJob } from "../src/index.js";
import { golden, goldenTest } from "./golden.js";

const judge = (input: JobInput) => validateJob(canonicalizeJob(input));
const task = { Name: "t", Driver: "mock" };

describe("errors", () => {
  test("a good job has none", () => {
    expect(judge({ ID: "a", TaskGroups: [{ Name: "g", Tasks: [task] }] })).toEqual({ errors: [], warnings: [] });
  });

  test.each<[JobInput, string]>([
    [{ ID: "a b" }, "Job ID contains a space"],
    [{ ID: "a", Priority: 101 }, "Job priority must be between [1, 100]"],
    [{ ID: "a", TaskGroups: [{ Name: "g" }, { Name: "g" }] }, "Job task group 2 redefines 'g' from group 1"],
    [{ ID: "a", Type: "system", TaskGroups: [{ Name: "g", Count: 2 }] }, "Count cannot exceed 1 with system scheduler"],
    [{ ID: "a", Periodic: { Spec: "@daily" } }, 'Periodic can only be used with "batch" or "sysbatch" scheduler'],
    [
      { ID: "a", TaskGroups: [{ Name: "g" }] },
      "Task group g validation failed: 1 error occurred:\n\t* Missing tasks for task group",
    ],
    [
      { ID: "a", TaskGroups: [{ Name: "g", Tasks: [{ Name: "t" }] }] },
      "Task t validation failed: 1 error occurred:\n\t* Missing task driver",
    ],
    [
      { ID: "a", TaskGroups: [{ Name: "g", Tasks: [{ ...task, Name: "a/../b" }] }] },
      "Task name cannot include slashes",
    ],
    [
      { ID: "a", TaskGroups: [{ Name: "g", Tasks: [{ ...task, Resources: { CPU: 0 } }] }] },
      "minimum CPU value is 1; got 0",
    ],
    [
      {
        ID: "a",
        TaskGroups: [{ Name: "g", Tasks: [{ ...task, Templates: [{ EmbeddedTmpl: "x", DestPath: "../../../x" }] }] }],
      },
      "template destination escapes",
    ],
    [
      {
        ID: "a",
        TaskGroups: [
          { Name: "g", Tasks: [task], Services: [{ Name: "web", Connect: { SidecarService: { Port: "http" } } }] },
        ],
      },
      "must have exactly one network for Consul Connect",
    ],
  ])("%j", (input, text) => {
    expect(formatErrors(judge(input).errors)).toContain(text);
  });
});

test("what would have no effect is said", () => {
  const Volumes = { data: { Name: "data", Type: "nfs", Source: "disk" } };
  const group = { Name: "g", Tasks: [{ ...task, Vault: { Policies: ["db"] } }], Volumes };
  expect(judge({ ID: "a", TaskGroups: [group] } as JobInput)).toEqual({
    errors: [],
    warnings: [
      'volume "data" is of type "nfs", which no node has: write type = "host" or "csi"',
      'vault.policies of task "t" is ignored, because the token gets the policies of its role: ' +
        "list them in token_policies of a role in Vault, and set vault.role",
    ],
  });
});

describe("as recorded", () => {
  goldenTest("validate-errors", () => {
    const want = JSON.parse(golden("validate-errors").body) as { ValidationErrors: string[]; Error: string };
    const { errors } = judge((golden("validate-errors").request.body as { Job: JobInput }).Job);
    expect(errors).toEqual(want.ValidationErrors);
    expect(formatErrors(errors)).toBe(want.Error);
  });

  goldenTest("jobs-id-only", () => {
    const { request, body } = golden("jobs-id-only");
    expect(formatErrors(judge((request.body as { Job: JobInput }).Job).errors)).toBe(body);
  });

  for (const name of ["register", "register-batch", "register-system", "register-param", "register-periodic"]) {
    goldenTest(`${name}: no errors, and the warnings`, () => {
      const { request, body } = golden(name);
      const verdict = judge((request.body as { Job: JobInput }).Job);
      expect(verdict.errors).toEqual([]);
      expect(formatWarnings(verdict.warnings)).toBe((JSON.parse(body) as { Warnings: string }).Warnings);
    });
  }
});

test("a duration without a unit is told", () => {
  const Services = [{ Name: "s", Checks: [{ Name: "c", Type: "tcp", PortLabel: "80", Interval: 10e9, Timeout: 2 }] }];
  const group = { Name: "g", ShutdownDelay: 1e9, Services, Tasks: [{ ...task, KillTimeout: 30 }] };
  expect(judge({ ID: "a", TaskGroups: [group] } as JobInput).warnings).toEqual([
    'TaskGroups.g.Tasks.t.KillTimeout is 30ns: a number is nanoseconds; write a unit, as in "30s"',
    'TaskGroups.g.Services.s.Checks.c.Timeout is 2ns: a number is nanoseconds; write a unit, as in "2s"',
  ]);
});

test.each([
  [{ AccessMode: "" }, {}, "keeps its group from being placed: CSI volumes must have an access mode"],
  [{}, { Count: 2 }, "cannot be shared, so only one allocation is placed: use per_alloc"],
  [{ PerAlloc: true }, { Update: { Canary: 1 } }, "cannot be shared, so a canary waits forever"],
  [{ AttachmentMode: "block-device", MountOptions: { FSType: "xfs" } }, {}, "mount_options have no effect"],
])("a CSI volume with %j in a group with %j, which Nomad refuses, gets a warning", (fields, group, warning) => {
  const modes = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };
  const Volumes = { data: { Name: "data", Type: "csi", Source: "disk", ...modes, ...fields } };
  const Tasks = [{ Name: "t", Driver: "exec", Config: { command: "true" } }];
  expect(judge({ ID: "a", TaskGroups: [{ Name: "g", Tasks, Volumes, ...group }] } as JobInput)).toEqual({
    errors: [],
    warnings: [expect.stringContaining(warning)],
  });
});
