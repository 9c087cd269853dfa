// A `compose down` at the moment at which a run registers a job, against the real handlers.
import { mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { LOG_VERSION } from "@steppe/state";
import { NETWORK_ATTRIBUTES, NODE_FEATURES } from "@steppe/structs";

import { TestServer, uuid } from "../../nomad/test/handlers/fixture.js";
import { addWorker, settle } from "../../nomad/test/handlers/scheduling.js";
import { readBody } from "../src/connection.js";
import { answeredCall } from "./answered-call.js";

const TaskGroups = [{ Name: "web", Count: 0, Tasks: [{ Name: "web", Driver: "docker", Config: { image: "app:1" } }] }];
const MAIN = { ID: "shop", Meta: { compose_project: "shop" }, TaskGroups };
const MIGRATION = { ...MAIN, ID: "shop-migrate", Type: "batch", TaskGroups: [{ ...TaskGroups[0], Count: 1 }] };
const SCHEDULE = { ...MIGRATION, ID: "shop-report-schedule", Periodic: { Specs: ["@daily"] } };
const ABSENT = { ...MIGRATION, Constraints: [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: "none" }] };

class Site {
  readonly server = new TestServer();
  #interruption: { request: string; action: () => Promise<unknown> } | undefined;

  static async start(logVersion = LOG_VERSION): Promise<Site> {
    const site = new Site();
    const { server } = site;
    server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: logVersion } });
    server.context.propose = (name, payload) => Promise.resolve().then(() => server.apply(name, payload, logVersion));
    await server.makeRootKey();
    await server.ask("PUT", "/v1/var/nomad/jobs/shop/~compose", { Items: { files: "" } });
    const Attributes = {
      "kernel.name": "linux",
      "nomad.service_discovery": "true",
      "steppe.features": NODE_FEATURES.join(),
      [NETWORK_ATTRIBUTES.address]: "10.0.0.1",
    };
    await addWorker(server, uuid("a"), { Drivers: { docker: { Detected: true, Healthy: true } }, Attributes });
    return site;
  }

  /** Takes the action once, when such a request has arrived and before it is handled. */
  before(request: string, action: () => Promise<unknown>): void {
    this.#interruption = { request, action };
  }

  readonly agent: RequestListener = (request, response) => void this.#respond(request, response);

  async #respond(...[request, response]: Parameters<RequestListener>): Promise<void> {
    const { method, url } = request;
    const body = await readBody(request);
    if (url.startsWith("/v1/images/pull"))
      return void response.setHeader("Content-Type", "application/json").end(JSON.stringify({ Nodes: [] }));
    const interruption = this.#interruption;
    if (interruption?.request === `${method} ${url.split("?")[0]}`) {
      this.#interruption = undefined;
      await interruption.action();
    }
    const answer = await this.server.ask(method, url, body ? JSON.parse(body) : undefined);
    settle(this.server);
    response.writeHead(answer.status, answer.headers).end(answer.raw);
  }

  async register(Job: object, fields = {}): Promise<number> {
    return (await this.server.ask("PUT", "/v1/jobs", { Job, ...fields })).status;
  }

  async down(): Promise<void> {
    expect(await answeredCall(this.agent, ["compose", "down", "-p", "shop"])).toMatchObject({ code: 0 });
  }

  up(services: string) {
    const file = join(mkdtempSync(join(tmpdir(), "shop-")), "compose.yaml");
    writeFileSync(file, `name: shop\nservices: { ${services} }`);
    return answeredCall(this.agent, ["job", "run", "-detach"], 300, [file]);
  }

  running(): string[] {
    return [...this.server.state.scan("jobs")].filter(({ Stop }) => !Stop).map(({ ID }) => ID);
  }
}

const AFTER_MIGRATION = "depends_on: { migrate: { condition: service_completed_successfully } }";

test.each([
  ["the main job", "web: { image: app:1 }"],
  ["a migration", `migrate: { image: app:1 }, web: { image: app:1, ${AFTER_MIGRATION} }`],
  ["a schedule", 'report: { image: app:1, x-schedule: "@daily" }'],
])("a repeated stop wins over the registration of %s that is on its way", async (_, services) => {
  const site = await Site.start();
  await site.register(MAIN);
  await site.down();
  site.before("PUT /v1/jobs", () => site.down());
  const { code, err } = await site.up(services);
  expect({ code, err, running: site.running() }).toEqual({
    code: 1,
    err: expect.stringMatching(/stopped after this command had started.*\n$/),
    running: [],
  });
});

test.each([
  ["a migration", [MAIN], ABSENT],
  ["a schedule", [MAIN], SCHEDULE],
  ["a stopped schedule", [MAIN, SCHEDULE], SCHEDULE],
  ["the main job beside a schedule", [SCHEDULE], MAIN],
  ["the only job", [], SCHEDULE],
])("a stop includes %s that is registered after it has listed the jobs", async (_, earlier, late) => {
  const site = await Site.start();
  for (const job of earlier) await site.register(job);
  await site.down();
  site.before("DELETE /v1/job/shop", async () => expect(await site.register(late)).toBe(200));
  await site.down();
  expect(site.running()).toEqual([]);
});

test("the servers refuse only a registration that has the condition, and only for a later stop", async () => {
  const site = await Site.start();
  await site.register(MAIN);
  const { EvalCreateIndex: index } = (await site.server.ask("DELETE", "/v1/job/shop")).json;
  expect(await site.register(SCHEDULE, { EnforceNoStopAfter: 0 })).toBe(409);
  expect(await site.register(SCHEDULE, { EnforceNoStopAfter: index - 1 })).toBe(409);
  expect(await site.register({ ...MAIN, Meta: null }, { EnforceNoStopAfter: index - 1 })).toBe(409);
  expect(await site.register({ ...SCHEDULE, Meta: null }, { EnforceNoStopAfter: 0 })).toBe(200);
  expect(await site.register(SCHEDULE, { EnforceNoStopAfter: index })).toBe(200);
  expect(await site.register(MAIN)).toBe(200);
});

test("beside an older server, the log entry has no condition", async () => {
  const site = await Site.start(8);
  await site.register(MAIN);
  await site.down();
  expect(await site.register(MAIN, { EnforceNoStopAfter: 0 })).toBe(200);
});
