// A stop of a project without jobs, above all during the build of its first run, against the real handlers.
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { GarbageCollector } from "../../leader/src/cluster/garbage-collector.js";
import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { settle } from "../../nomad/test/handlers/scheduling.js";
import { until } from "../../../test/support/until.js";
import { readBody } from "../src/connection.js";
import { answeredCall } from "./answered-call.js";

const STATE = "/v1/var/nomad/jobs/shop/~compose?namespace=team";
const POLICIES = {
  up: 'policy = "write"\nvariables {\npath "nomad/jobs/*" { capabilities = ["write", "read", "destroy"] }\n}',
  down: 'capabilities = ["list-jobs", "read-job", "deregister-job"]',
};
const IMAGES = { AcceptsPushes: true, Architectures: ["amd64"] };
const { PATH } = process.env;
afterEach(() => void (process.env["PATH"] = PATH));

class Site {
  readonly server = new TestServer(undefined, { acl: true });
  readonly #directory = mkdtempSync(join(tmpdir(), "shop-"));
  readonly #tokens: Record<string, string> = {};
  #command: Promise<unknown> = Promise.resolve();

  static async start(): Promise<Site> {
    const site = new Site();
    await site.server.makeRootKey();
    site.#tokens["root"] = (await site.server.ask("PUT", "/v1/acl/bootstrap")).json.SecretID;
    await site.put("/v1/namespace", { Name: "team" });
    for (const [Name, rule] of Object.entries(POLICIES)) {
      await site.put(`/v1/acl/policy/${Name}`, { Name, Rules: `namespace "team" {\n${rule}\n}` });
      site.#tokens[Name] = (await site.put("/v1/acl/token", { Type: "client", Policies: [Name] })).SecretID;
    }
    return site;
  }

  async put(url: string, body: object) {
    const { status, json } = await this.server.ask("PUT", url, body, { "x-nomad-token": this.#tokens["root"] });
    expect(status).toBe(200);
    return json;
  }

  readonly #agent: RequestListener = async (request, response) => {
    const { method, url, headers } = request;
    const body = await readBody(request);
    if (url.split("?")[0] === "/v1/images")
      return void response.setHeader("Content-Type", "application/json").end(JSON.stringify(IMAGES));
    const answer = await this.server.ask(method, url, body ? JSON.parse(body) : undefined, headers);
    settle(this.server);
    response.writeHead(answer.status, answer.headers).end(answer.raw);
  };

  #call(agent: RequestListener, line: string, policy: string) {
    const [noun, verb, ...rest] = line.split(" ");
    return answeredCall(agent, [noun, verb, "-namespace=team", `-token=${this.#tokens[policy]}`], 300, rest);
  }

  command(line: string, policy = "up") {
    return (this.#command = this.#call(this.#agent, line, policy));
  }

  /** The build runs `script`. */
  up(script: string) {
    const file = join(this.#directory, "compose.yaml");
    writeFileSync(file, "name: shop\nservices: { web: { build: { dockerfile_inline: FROM scratch } } }");
    const docker = `#!/bin/sh\ntouch ${this.#directory}/building\n${script}\n`;
    writeFileSync(join(this.#directory, "docker"), docker, { mode: 0o755 });
    process.env["PATH"] = `${this.#directory}:${PATH}`;
    // The commands share this process's output, so the run must not end during another one.
    const agent: RequestListener = (...parts) => void this.#command.then(() => this.#agent(...parts));
    return this.#call(agent, `compose up -f ${file}`, "up");
  }

  awaitBuild = () => until(() => existsSync(join(this.#directory, "building")), "the build");
  collect = (isForced: boolean) => new GarbageCollector(this.server.context).collect(isForced);
  variables = () => [...this.server.state.scan("variables")].map(({ Path }) => Path);

  /** What the leader does when the holder no longer renews the lock. */
  expireLock(): void {
    const [{ Namespace: namespace, Path: path, Lock }] = this.server.state.scan("variables");
    this.server.apply("variableLockRelease", { namespace, path, lockID: Lock.ID, freeAtMs: Date.now() });
  }
}

const CANCELLED = { code: 1, err: expect.stringContaining("stopped after this command had started") };
const NO_PROJECT = { code: 1, err: expect.stringContaining('no project "shop"') };

test.each([
  ["compose down -p shop", "down"],
  ["job stop -purge shop", "up"],
])("`%s` cancels a first run that builds, which leaves nothing", async (stop, policy) => {
  const site = await Site.start();
  const run = site.up("exec sleep 10");
  await site.awaitBuild();
  const { code } = await site.command(stop, policy);
  await site.collect(true);
  expect([code, await run]).toMatchObject([0, CANCELLED]);
  expect(site.variables()).toEqual([]);
  expect(await site.command("compose down -p shop", policy)).toMatchObject(NO_PROJECT);
});

test("a first run ends if its variable is collected, because a stop no longer finds it", async () => {
  const site = await Site.start();
  const run = site.up("exec sleep 10");
  await site.awaitBuild();
  site.expireLock();
  await site.collect(true);
  expect(await run).toMatchObject(CANCELLED);
});

test("a first run whose build fails leaves nothing", async () => {
  const site = await Site.start();
  expect(await site.up("exit 1")).toMatchObject({ code: 1, err: expect.stringContaining("build web") });
  expect(site.variables()).toEqual([]);
});

test("a first run that was killed leaves no project, and its variable is collected", async () => {
  const site = await Site.start();
  await site.put(`${STATE}&lock-acquire`, {});
  site.expireLock();
  expect(await site.command("compose down -p shop")).toMatchObject(NO_PROJECT);
  expect(await site.command("job stop shop")).toMatchObject({ code: 1 });
  await site.collect(false);
  expect(site.variables()).toHaveLength(1);
  await site.collect(true);
  expect([site.variables(), site.server.state.count("evaluations")]).toEqual([[], 0]);
});

test("the collector keeps a project's variable with items, and any other without", async () => {
  const site = await Site.start();
  await site.put(STATE, { Items: { "": "" } });
  await site.put("/v1/var/nomad/jobs/shop/lock?namespace=team&lock-acquire", { Lock: { ID: "id" } });
  await site.put("/v1/var/nomad/jobs/shop/lock?namespace=team&lock-release", { Lock: { ID: "id" } });
  await site.collect(true);
  expect(site.variables()).toHaveLength(2);
});
