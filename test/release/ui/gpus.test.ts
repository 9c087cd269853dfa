// A real agent with a stand-in for nvidia-smi: what tasks get, and what the commands and the web interface show.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { parseJobFile } from "@steppe/hcl";
import type { Allocation, Node } from "@steppe/structs";

import { Processes, steppe } from "../../support/processes/processes.js";
import { installSmi, smiReport } from "../../support/containers/nvidia-smi.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

const idOf = (digit: number): string => `GPU-${String(digit).repeat(8)}-7d19-9063-b049-1e69664bb298`;
const [SMALL, OTHER, LARGE, IGNORED] = [0, 1, 2, 3].map(idOf);
const CARDS = [
  { id: SMALL, minor: 0 },
  { id: OTHER, minor: 1 },
  { id: LARGE, minor: 2, model: "NVIDIA L40S", memoryMiB: 46068 },
  { id: IGNORED, minor: 3 },
];

const jobFile = (name: string, count: number, resources: string): string => `job "${name}" {
  group "g" {
    count = ${count}
    task "train" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $NVIDIA_VISIBLE_DEVICES $CUDA_VISIBLE_DEVICES $NOMAD_RESOURCE_usb_key; exec sleep 900"]
      }
      env { NVIDIA_VISIBLE_DEVICES = "all" }
      resources {
        cpu    = 20
        memory = 16
        ${resources}
      }
    }
  }
}`;
const withMemory = (operator: string): string => `device "nvidia/gpu" {
  constraint {
    attribute = "\${device.attr.memory}"
    operator  = "${operator}"
    value     = "20 GiB"
  }
}`;

let cluster: Processes;
let large: Allocation;
const setCards = (output: string, exitCode = 0) => installSmi(join(cluster.directory, "bin"), output, exitCode);

async function submit(name: string, count: number, resources: string): Promise<string> {
  const Job = parseJobFile(jobFile(name, count, resources), { filename: "a.hcl", canonicalize: true, nowMs: () => 0 });
  return (await cluster.json<{ Warnings: string }>("s", "/v1/jobs", { method: "PUT", body: { Job } })).Warnings;
}
const allocationsOf = (job: string) => cluster.json<Allocation[]>("s", `/v1/job/${job}/allocations`);

/** What the job's tasks have printed, once there are so many. */
const outputsOf = (job: string, count: number) =>
  until(async () => {
    const logs = (await allocationsOf(job)).map(({ ID }) =>
      cluster.request("s", `/v1/client/fs/logs/${ID}?task=train&type=stdout&plain=true`),
    );
    const lines = (await Promise.all(logs)).map(({ text }) => text.trim()).filter((text) => text.startsWith("GPU-"));
    return lines.length === count && lines.sort();
  }, `${count} tasks of ${job}`);

async function health(): Promise<Record<string, string>> {
  const { NodeResources } = await cluster.json<Node>("s", `/v1/node/${large.NodeID}`);
  const instances = NodeResources.Devices!.flatMap(({ Instances }) => Instances!);
  return Object.fromEntries(instances.map((one) => [one.ID, one.Healthy ? "healthy" : one.HealthDescription]));
}

const command = async (...words: string[]): Promise<string> => {
  const env = { ...process.env, NOMAD_ADDR: `http://${cluster.agent("s").http}` };
  return (await promisify(execFile)(process.execPath, [steppe, ...words], { env })).stdout;
};

beforeAll(async () => {
  const plugin = { "nomad-device-nvidia": { config: { ignored_gpu_ids: [IGNORED], fingerprint_period: "200ms" } } };
  cluster = await Processes.layOut(
    [
      { name: "s", region: "global", role: "server" },
      { name: "n", region: "global", role: "client" },
    ],
    { client: { resource: { "usb-key": { ids: ["1-1", "1-2"] } } } },
  );
  const { file } = cluster.agent("n") as { file: string };
  const config = JSON.parse(readFileSync(file, "utf8"));
  writeFileSync(file, JSON.stringify({ ...config, plugin: { ...config.plugin, ...plugin } }));
  cluster.start("s");
  cluster.start("n", { env: { PATH: setCards(smiReport(CARDS)) } });
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s", 1);
  await submit("large", 1, `${withMemory(">")}\nresource "usb-key" {}`);
  large = await until(async () => (await allocationsOf("large"))[0], "an allocation");
});

afterAll(() => cluster.dispose());

test("a task is told the card that fits it and its resource's ID, whatever its job sets", async () => {
  expect(await outputsOf("large", 1)).toEqual([`${LARGE} ${LARGE} 1-1`]);
  expect(await health()).toEqual({ [SMALL]: "healthy", [OTHER]: "healthy", [LARGE]: "healthy" });
  expect(cluster.log("n")).not.toContain("no effect");
});

test("a lost card is given to nobody until it is back, and no card is given twice", async () => {
  const lost = "Unable to determine the device handle for GPU0000:01:00.0: Unknown Error";
  setCards(`${lost}\n${smiReport(CARDS.filter(({ id }) => id !== OTHER))}`, 15);
  await until(async () => (await health())[OTHER].includes(lost), "an unhealthy card");
  expect(await command("node", "status", large.NodeID)).toMatch(
    new RegExp(`nvidia/gpu/Tesla T4 +${OTHER} +nvidia-smi has`),
  );
  expect(await submit("small", 3, withMemory("<"))).not.toContain("device");
  expect(await outputsOf("small", 1)).toEqual([`${SMALL} ${SMALL}`]);
  expect(await allocationsOf("small")).toHaveLength(1);
  setCards(smiReport(CARDS));
  expect(await outputsOf("small", 2)).toEqual([`${SMALL} ${SMALL}`, `${OTHER} ${OTHER}`]);
  expect(await allocationsOf("small")).toHaveLength(2);
});

test("an nvidia-smi that prints something else than its report is named", async () => {
  setCards("GPU 0: Tesla T4");
  await until(() => cluster.log("n").includes("has printed no XML"), "the warning");
  setCards(smiReport(CARDS));
  await until(async () => Object.values(await health()).every((text) => text === "healthy"), "healthy cards");
});

test("a job that asks for another kind of device is told so", async () => {
  expect(await submit("amd", 1, 'device "amd/gpu" {}')).toContain('device "amd/gpu" is never placed');
});

test("the commands show what a task holds, and a card's attributes", async () => {
  const status = await command("alloc", "status", large.ID);
  expect(status).toMatch(new RegExp(`^nvidia/gpu/NVIDIA L40S +${LARGE}\\nusb-key +1-1$`, "m"));
  expect(await command("node", "status", "-verbose", large.NodeID)).toMatch(/^memory += 46068 MiB$/m);
});

describeWithBrowser("the web interface", () => {
  test("shows the cards of an allocation and of a node", async () => {
    const browser = await launch();
    try {
      const page = await browser.newPage();
      const complaints = complaintsOf(page);
      const pages = {
        allocation: [`allocations/${large.ID}`, "usb-key 1-1"],
        node: [`clients/${large.NodeID}`, "46068 MiB"],
      };
      for (const [name, [path, text]] of Object.entries(pages)) {
        await page.goto(`http://${cluster.agent("s").http}/ui/${path}`);
        for (const shown of [text, LARGE]) await page.getByText(shown).scrollIntoViewIfNeeded({ timeout: PATIENCE_MS });
        await picture(page, `gpus-${name}`);
        expect(await findAxeFaults(page)).toEqual([]);
      }
      expect(complaints).toEqual([]);
    } finally {
      await browser.close();
    }
  });
});
