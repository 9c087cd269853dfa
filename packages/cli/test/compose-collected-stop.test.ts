// The orders of a waiting `compose up`, a stop and a garbage collection, against the real handlers and collector.
import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { GarbageCollector } from "../../leader/src/cluster/garbage-collector.js";
import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { settle } from "../../nomad/test/handlers/scheduling.js";
import { readBody } from "../src/connection.js";
import { StopWatch } from "../src/handlers/compose/stop-watch.js";
import { route } from "../src/request.js";
import { answeredCall } from "./answered-call.js";

const TaskGroups = [{ Name: "web", Count: 0, Tasks: [{ Name: "web", Driver: "docker", Config: { image: "app:1" } }] }];
const MAIN = { ID: "shop", Meta: { compose_project: "shop" }, TaskGroups };
const SCHEDULE = { ...MAIN, ID: "shop-web-schedule", Type: "batch", Periodic: { Specs: ["@daily"] } };

class Site {
  readonly server = new TestServer();

  static async start(): Promise<Site> {
    const site = new Site();
    await site.server.makeRootKey();
    return site;
  }

  readonly agent: RequestListener = async (request, response) => {
    const body = await readBody(request);
    const answer = await this.server.ask(request.method, request.url, body ? JSON.parse(body) : undefined);
    settle(this.server);
    response.writeHead(answer.status, answer.headers).end(answer.raw);
  };

  async take(steps: string, Job: object): Promise<void> {
    const { server } = this;
    const command = async (...words: string[]) =>
      expect(await answeredCall(this.agent, words)).toMatchObject({ code: 0 });
    const actions = {
      up: async () => {
        const state = "/v1/var/nomad/jobs/shop/~compose";
        expect((await server.ask("PUT", state, { Items: { key: "key" } })).status).toBe(200);
        expect((await server.ask("PUT", "/v1/jobs", { Job })).status).toBe(200);
      },
      down: () => command("compose", "down", "-p", "shop"),
      jobstop: () => answeredCall(this.agent, ["job", "stop"], 80, ["shop"]),
      stop: () => server.ask("DELETE", "/v1/job/shop"),
      purge: () => answeredCall(this.agent, ["job", "stop", "-purge", "-detach"], 80, ["shop"]),
      gc: () => new GarbageCollector(server.context).collect(true),
    };
    for (const step of steps.split(" ").filter(Boolean)) {
      await actions[step]();
      settle(server);
    }
  }

  /** What a run reads of the cluster, from now on. */
  watch(): Promise<StopWatch> {
    const find = async (name: string, parts: object) => {
      const { path } = route(name, parts);
      const { status, json } = await this.server.get(name === "listJobs" ? `${path}?meta=true` : path);
      return status === 404 ? undefined : json;
    };
    return StopWatch.begin({ api: { find, request: find } }, "shop");
  }
}

async function isCancelled(before: string, meanwhile: string, job: object = MAIN): Promise<boolean> {
  const site = await Site.start();
  await site.take(before, job);
  const watch = await site.watch();
  await site.take(meanwhile, job);
  return (await watch.findStop()) !== undefined;
}

test.each([
  ["up down", "down gc"],
  ["up down", "stop gc gc"],
  ["up down", "gc down"],
  ["up down", "gc down gc"],
  ["up down gc", "down gc"],
  ["up down gc", "jobstop gc"],
  ["up down gc", "purge gc"],
  ["up down", "down gc up gc"],
  ["up down", "purge gc"],
  ["up down", "purge gc up"],
  ["up", "down gc"],
  ["up", "down up gc"],
])("a run that starts after `%s` is cancelled by `%s`", async (before, meanwhile) => {
  expect(await isCancelled(before, meanwhile)).toBe(true);
});

test.each(["down", "down gc", "gc down"])("so is one of a stopped schedule, by `%s`", async (meanwhile) => {
  expect(await isCancelled("up down", meanwhile, SCHEDULE)).toBe(true);
});

test.each([
  ["up down", "gc"],
  ["up down down", "gc up"],
  ["up down gc down", "gc"],
  ["up purge", "gc up"],
  ["", "up gc"],
])("a run that starts after `%s` goes on after `%s`", async (before, meanwhile) => {
  expect(await isCancelled(before, meanwhile)).toBe(false);
});

test("the collector keeps one stop of a project, until a purge", async () => {
  const site = await Site.start();
  const triggers = () => [...site.server.state.scan("evaluations")].map(({ TriggeredBy }) => TriggeredBy);
  await site.take("up down down gc down gc", MAIN);
  expect([site.server.state.get("jobs", "default\0shop"), triggers()]).toEqual([undefined, ["job-deregister"]]);
  await site.take("up purge gc", MAIN);
  expect(triggers()).toEqual([]);
});

test("`down` finds no project that has never run, and leaves another job of its name alone", async () => {
  const site = await Site.start();
  const refusal = { code: 1, err: expect.stringContaining('no project "shop"') };
  const down = () => answeredCall(site.agent, ["compose", "down", "-p", "shop"], 300);
  expect(await down()).toMatchObject(refusal);
  await site.take("up", { ...MAIN, Meta: null });
  expect(await down()).toMatchObject(refusal);
  await site.take("up down", SCHEDULE);
  expect(site.server.state.get("jobs", "default\0shop").Stop).toBe(false);
});
