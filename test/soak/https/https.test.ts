// Hundreds of domains on one proxy, and what the reload for a new domain costs the callers of the others.
import { readFileSync } from "node:fs";

import { expect } from "@jest/globals";

import type { DomainStatus } from "../../../packages/structs/src/index.js";
import { beside, DIRECTORY, missingForSite, Site } from "../../support/https/site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const CERTIFIED = 250;
const RELOADS = 10;
const names = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}.example.com`);

unlessMissing(missingForSite).test(
  "one proxy serves hundreds of domains",
  async () => {
    const site = new Site();
    const run = async (ID: string, HTTPS: string[], Count: number) => {
      const Config = { command: process.execPath, args: [beside("application.mjs")] };
      const group = {
        Name: "web",
        Count,
        Networks: [{ DynamicPorts: [{ Label: "http" }] }],
        Services: [{ Name: ID, Provider: "nomad", PortLabel: "http", HTTPS }],
        Tasks: [{ Name: "web", Driver: "raw_exec", Config }],
      };
      const file = site.file("job.json", JSON.stringify({ Job: { ID, TaskGroups: [group] } }));
      expect(await site.steppe("job", "run", "-detach", "-json", file)).toMatchObject({ code: 0 });
    };
    const isRouted = (domain: string) => until(async () => (await site.curl(`http://${domain}/`)) === "308");
    try {
      await site.start();
      const authority = ["-acme-directory", DIRECTORY, "-acme-ca-file", site.file("pebble.pem")];
      expect(await site.steppe("setup", "ingress", "-email=ops@example.com", ...authority)).toMatchObject({ code: 0 });
      const [domains, startedMs] = [names("shop", CERTIFIED), performance.now()];
      await run("shop", domains, 2);
      const statuses = () => site.api<DomainStatus[]>("/v1/job/shop/domains");
      await until(async () => (await statuses()).every(({ State }) => State === "valid"), "the certificates", 900_000);
      const seconds = Math.round((performance.now() - startedMs) / 1000);
      for (const domain of domains) await until(async () => (await site.curl(`https://${domain}/`)).endsWith("200"));
      const calls = await site.whileCalling("shop0.example.com", async () => {
        for (let count = 1; count <= RELOADS; count++) {
          await run("blog", names("blog", count), 0);
          await isRouted(`blog${count - 1}.example.com`);
        }
      });
      const errors = calls.flatMap(({ error }) => error ?? []);
      await run("rest", names("rest", 1000 - CERTIFIED - RELOADS), 0);
      await isRouted("rest0.example.com");
      expect(await site.curl("https://shop0.example.com/")).toMatch(/200$/);
      const container = (await site.must("docker", "ps", "-q")).trim();
      const pid = (await site.must("docker", "inspect", "-f", "{{.State.Pid}}", container)).trim();
      const memory = readFileSync(`/proc/${pid}/status`, "utf8").match(/(VmHWM|RssAnon).*/g);
      console.log({ seconds, calls: calls.length, errors, memory });
      expect(errors).toEqual([]);
      expect(site.log("agent")).not.toMatch(/task (terminated|restarting)/);
    } finally {
      await site.stop();
    }
  },
  1_800_000,
);
