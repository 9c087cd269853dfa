import { expect } from "@jest/globals";

import { Receiver } from "../../../../test/support/problems/receiver.js";
import { until } from "../../../../test/support/until.js";
import type { Stage } from "./caller.js";

async function health({ steppe, cluster }: Stage): Promise<void> {
  const Tasks = [{ Name: "t", Driver: "mock_driver", Resources: { MemoryMB: 1_000_000 } }];
  await cluster.api.put("/v1/jobs", { Job: { ID: "huge", TaskGroups: [{ Name: "g", Tasks }] } });
  await until(async () => (await steppe.run("cluster health")).out.includes("Job huge"), "the job's problem");
  expect(await steppe.ok("cluster health", 2)).toMatch(
    /^critical {2}Job huge cannot be placed.*\n +cannot place group g.*\n +Since .* ago\)\n +Next: steppe job status huge$/m,
  );
  expect(JSON.parse(await steppe.ok("cluster health -json", 2))).toMatchObject({ IsPartial: false });
  expect(await steppe.ok("cluster health -t '{{range .Problems}}{{.ID}} {{end}}'", 2)).toContain("job/default/huge");
  await steppe.ok("job stop -purge -detach huge");
}

async function alerts({ steppe }: Stage): Promise<void> {
  const receiver = await Receiver.start();
  const lastBody = (): string => receiver.messages.at(-1)!.body;
  try {
    await steppe.fails("setup alerts", "no webhook is stored");
    await steppe.fails("setup alerts -webhook=", "-webhook URL");
    await steppe.shows(`setup alerts -webhook=${receiver.webhook}`, "If all servers fail, nothing is sent");
    expect(JSON.parse(lastBody())).toEqual({ text: expect.stringContaining("This is a test") });
    await steppe.shows(`setup alerts -format=discord -heartbeat=${receiver.heartbeat}`, "every minute");
    expect([lastBody(), receiver.beats[0].method]).toEqual([expect.stringContaining('"content":'), "GET"]);
    await steppe.shows("setup alerts -heartbeat=", /format of discord[^]*If all servers fail/);
    await steppe.onTerminal("setup alerts -destroy -yes");
    await steppe.fails("setup alerts", "no webhook is stored");
  } finally {
    await receiver.stop();
  }
}

export const problemAreas = [health, alerts];
