import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const DISPATCHES = 10_000;
/** A node agent runs each round to its end, and the servers then collect it. */
const ROUND = 250;
const WRITERS = 10;
/** The bound for one job in docs/running-jobs/batch-jobs.md. */
const JOB_BYTES_MAX = 450 * 1024;
const TICKS_PER_SECOND = 100;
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

/** A server and a node agent, with the job `transcode`. */
async function withCluster<T>(run_history: object, use: (cluster: ReturnType<typeof operationsOn>) => Promise<T>) {
  const plan = [
    { name: "s", region: "global", role: "server" as const },
    { name: "n", region: "global", role: "client" as const },
  ];
  const processes = await Processes.layOut(plan, {
    server: { heartbeat_grace: "1h", run_history },
    client: {
      options: { "driver.mock_driver.enable": "true", "driver.raw_exec.enable": "true" },
      network_interface: "lo",
    },
  });
  try {
    processes.startAll();
    await processes.waitForNodes("s", 1);
    await until(async () => (await processes.json("s", "/v1/operator/keyring/keys")).length > 0, "a root key");
    return await use(operationsOn(processes));
  } finally {
    await processes.dispose();
  }
}

function operationsOn(processes: Processes) {
  const put = (path: string, body?: unknown) => processes.json("s", path, { method: "PUT", body });
  const get = (path: string) => processes.json("s", path);
  async function stateBytes() {
    const response = await fetch(`http://${processes.agent("s").http}/v1/operator/snapshot`);
    return gunzipSync(Buffer.from(await response.arrayBuffer())).length;
  }
  function serverSeconds() {
    const fields = readFileSync(`/proc/${processes.pid("s")}/stat`, "utf8")
      .split(") ")[1]
      .split(" ");
    return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  }
  async function runRound(size: number) {
    let left = size;
    const body = { Meta: { file: "x".repeat(2000) }, Payload: "cGF5bG9hZA==" };
    const write = async () => {
      while (left-- > 0) await put("/v1/job/transcode/dispatch", body);
    };
    await Promise.all(Array.from({ length: WRITERS }, write));
    await until(async () => (await get("/v1/job/transcode/summary")).Children.Dead === size, "the round's end");
    expect(await processes.request("s", "/v1/system/gc", { method: "PUT" })).toMatchObject({ status: 200 });
  }
  async function runAndCollect(driver: object, count: number) {
    await put("/v1/jobs", { Job: jobOf(driver) });
    for (let done = 0; done < count; done += ROUND) await runRound(Math.min(ROUND, count - done));
  }
  return { get, stateBytes, serverSeconds, runAndCollect };
}

test(
  "10,000 dispatches leave no more than the bound, and the early failures with their output",
  () =>
    withCluster({}, async ({ get, stateBytes, runAndCollect }) => {
      const before = await stateBytes();
      await runAndCollect(FAILING, 10);
      await runAndCollect(SUCCEEDING, DISPATCHES);

      const grownBytes = (await stateBytes()) - before;
      process.stdout.write(`${DISPATCHES} dispatches: the state has grown by ${grownBytes} bytes\n`);
      expect(grownBytes).toBeLessThan(JOB_BYTES_MAX);
      expect(await get("/v1/jobs")).toHaveLength(1);
      const { Finished } = await get("/v1/job/transcode/runs");
      expect(Finished.map(({ ExitCode }) => ExitCode)).toEqual([...Array(40).fill(0), ...Array(10).fill(7)]);
      const output = await get(`/v1/job/transcode/runs/output?run=${Finished[40].ID}`);
      expect(output).toEqual({ Stderr: "no codec\n", Stdout: expect.stringMatching(/9998\n9999\n$/) });
    }),
  TIMEOUT_MS,
);

test(
  "remembering runs adds less than a quarter to the server's processor time for dispatches",
  async () => {
    const seconds = { 0: 0, 50: 0 };
    for (const runs_per_job of [0, 50, 50, 0])
      seconds[runs_per_job] += await withCluster({ runs_per_job }, async ({ serverSeconds, runAndCollect }) => {
        const before = serverSeconds();
        await runAndCollect(SUCCEEDING, 500);
        return serverSeconds() - before;
      });
    process.stdout.write(`1,000 dispatches: ${seconds[0].toFixed(1)} s without, ${seconds[50].toFixed(1)} s with\n`);
    expect(seconds[50] / seconds[0]).toBeLessThan(1.25);
  },
  TIMEOUT_MS,
);
