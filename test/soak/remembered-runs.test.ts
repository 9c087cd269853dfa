import { gunzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";

import { Processes } from "../cluster/processes.js";
import { until } from "../until.js";

const DISPATCHES = 10_000;
/** A node agent runs each round to its end, and the servers then collect it. */
const ROUND = 250;
const WRITERS = 10;
/** The bound for one job in docs/running-jobs/batch-jobs.md. */
const JOB_BYTES_MAX = 450 * 1024;
const TIMEOUT_MS = 3_600_000;

const task = { Name: "t", Resources: { CPU: 1, MemoryMB: 10 }, RestartPolicy: { Attempts: 0, Mode: "fail" } };
const jobOf = (driver: object) => ({
  ID: "transcode",
  Type: "batch",
  ParameterizedJob: { MetaRequired: ["file"] },
  TaskGroups: [
    {
      Name: "g",
      ReschedulePolicy: { Attempts: 0, Unlimited: false },
      EphemeralDisk: { SizeMB: 10 },
      Tasks: [{ ...task, LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 }, ...driver }],
    },
  ],
});
const FAILING = {
  Driver: "raw_exec",
  Config: { command: "/bin/sh", args: ["-c", "seq 9999; echo no codec >&2; exit 7"] },
};
const SUCCEEDING = { Driver: "mock_driver", Config: { run_for: "1ms" } };

test(
  "10,000 dispatches leave no more than the bound, and the early failure with its output",
  async () => {
    const plan = [
      { name: "s", region: "global", role: "server" as const },
      { name: "n", region: "global", role: "client" as const },
    ];
    const cluster = await Processes.layOut(plan, {
      server: { heartbeat_grace: "1h" },
      client: { options: { "driver.mock_driver.enable": "true" }, network_interface: "lo" },
    });
    try {
      cluster.startAll();
      await cluster.waitForNodes("s", 1);
      const put = (path: string, body?: unknown) => cluster.json("s", path, { method: "PUT", body });
      const get = (path: string) => cluster.json("s", `/v1/job/transcode${path}`);
      const stateBytes = async () => {
        const response = await fetch(`http://${cluster.agent("s").http}/v1/operator/snapshot`);
        return gunzipSync(Buffer.from(await response.arrayBuffer())).length;
      };
      const runAndCollect = async (count: number) => {
        let left = count;
        const body = { Meta: { file: "x".repeat(2000) }, Payload: "cGF5bG9hZA==" };
        const write = async () => {
          while (left-- > 0) await put("/v1/job/transcode/dispatch", body);
        };
        await Promise.all(Array.from({ length: WRITERS }, write));
        // Each wait is for one more run, so that a slow machine does not exceed the patience.
        const dead = async () => (await get("/summary")).Children.Dead;
        for (let known = await dead(); known < count; known = await dead())
          await until(async () => (await dead()) > known, "another finished run");
        await put("/v1/system/gc");
      };
      await put("/v1/jobs", { Job: jobOf(FAILING) });
      await until(async () => (await cluster.json("s", "/v1/operator/keyring/keys")).length > 0, "a root key");
      const before = await stateBytes();
      await runAndCollect(10);
      await put("/v1/jobs", { Job: jobOf(SUCCEEDING) });
      for (let done = 0; done < DISPATCHES; done += ROUND) await runAndCollect(ROUND);

      const grownBytes = (await stateBytes()) - before;
      process.stdout.write(`${DISPATCHES} dispatches: the state has grown by ${grownBytes} bytes\n`);
      expect(grownBytes).toBeLessThan(JOB_BYTES_MAX);
      expect(await cluster.json("s", "/v1/jobs")).toHaveLength(1);
      const { Finished } = await get("/runs");
      expect(Finished.map(({ ExitCode }) => ExitCode)).toEqual([...Array(40).fill(0), ...Array(10).fill(7)]);
      const output = await get(`/runs/output?run=${Finished[40].ID}`);
      expect(output).toEqual({ Stderr: "no codec\n", Stdout: expect.stringMatching(/9998\n9999\n$/) });
    } finally {
      await cluster.dispose();
    }
  },
  TIMEOUT_MS,
);
