// A `compose down` that comes after the start of a `compose up` wins, also before the first step of that run.
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { clusterWith, web } from "../../compose/test/release/projects.js";
import { answeredCall } from "./answered-call.js";

const STOP = { ID: "stop", TriggeredBy: "job-deregister", Status: "complete", CreateIndex: 101, PreviousEval: "" };
const SCHEDULE = { ID: "shop-report-schedule", Type: "batch", Periodic: { Specs: ["@daily"] } };

/** The jobs of a project with two releases. */
class Project {
  versions = clusterWith([[web("web", 2)], [web()]])
    .jobs.get("shop")!
    .versions.map((job) => ({ ...job, Status: "running", CreateIndex: 99 }));
  evaluations: object[] = [];
  service = web("web", 3);
  /** The request that gets no response, and the one that finds the lock taken. */
  hangs: string | undefined;
  conflicts: string | undefined;

  stop(): this {
    const [job] = this.versions;
    if (!job.Stop) this.#add({ Stop: true, Status: "dead" });
    this.evaluations.push({ ...STOP, CreateIndex: 200 + this.evaluations.length });
    return this;
  }

  start(): this {
    return this.#add({ Stop: false, Status: "running" });
  }

  purge(): this {
    this.stop().versions = [];
    return this;
  }

  #add(fields: object): this {
    const [job] = this.versions;
    this.versions.unshift({ ...job, ...fields, Version: job.Version + 1, JobModifyIndex: job.JobModifyIndex + 1 });
    return this;
  }
}

/** `meanwhile` happens during a request, by default that for the lock. The first registration ends the command. */
async function run(
  words: string[],
  project: Project,
  meanwhile: (project: Project) => unknown,
  during = "lock-acquire",
) {
  const file = join(mkdtempSync(join(tmpdir(), "shop-")), "compose.yaml");
  writeFileSync(file, `name: shop\nservices:\n  ${project.service}`);
  let registers = false;
  const agent: RequestListener = ({ method, url = "" }, response) => {
    const path = url.replace(/\?.*/, "");
    if (url.includes(during)) meanwhile(project);
    if (project.hangs && url.includes(project.hangs)) return;
    if (project.conflicts && url.includes(project.conflicts)) return void response.writeHead(409).end("{}");
    registers ||= method === "PUT" && path === "/v1/jobs";
    if (registers) return void response.writeHead(400).end("the test ends here");
    const [job] = project.versions;
    const id = job?.ID ?? "shop";
    const responses = {
      "/v1/jobs": job ? [job] : [],
      [`/v1/job/${id}`]: job,
      [`/v1/job/${id}/versions`]: { Versions: project.versions },
      "/v1/job/shop/evaluations": project.evaluations,
      "/v1/images": { AcceptsPushes: true, Architectures: ["amd64"] },
      "/v1/images/pull": { Nodes: [] },
      "/v1/job/shop/plan": { Warnings: "", FailedTGAllocs: null, Annotations: null },
    };
    if (path === "/v1/job/shop" && job?.ID !== "shop") return void response.writeHead(404).end("job not found");
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(responses[path] ?? (path.startsWith("/v1/var/") ? { Items: {} } : [])));
  };
  const line = words.map((word) => (word === "FILE" ? file : word));
  const { code, err } = await answeredCall(agent, line.slice(0, 2), 300, line.slice(2));
  return { code, err, registers };
}

const UP = ["compose", "up", "-f", "FILE"];
const OVERTAKEN = {
  code: 1,
  err: expect.stringMatching(/stopped after this command had started.*\n$/),
  registers: false,
};

test.each([[UP], [["job", "run", "FILE"]], [["compose", "rollback", "-p", "shop"]]])(
  "%j registers nothing after a stop",
  async (words) => {
    expect(await run(words, new Project(), (project) => project.stop())).toEqual(OVERTAKEN);
  },
);

test.each<[string, Project, (project: Project) => unknown]>([
  ["a purge", new Project(), (project) => project.purge()],
  ["a repeated stop", new Project().stop(), (project) => project.stop()],
  ["a stop and a start", new Project(), (project) => project.stop().start()],
  ["a stop whose evaluation is collected", new Project(), (project) => (project.stop().evaluations = [])],
])("a release registers nothing after %s", async (_, project, meanwhile) => {
  expect(await run(UP, project, meanwhile)).toEqual(OVERTAKEN);
});

test("a release registers nothing after a stop during its pull", async () => {
  expect(await run(UP, new Project(), (project) => project.stop(), "/v1/images/pull")).toEqual(OVERTAKEN);
});

test.each([
  ["a pull", "hangs", "/v1/images/pull"],
  ["the wait for another run", "conflicts", "lock-acquire"],
])("a stop ends %s", async (_, field, request) => {
  const project = Object.assign(new Project(), { [field]: request });
  const { err, ...rest } = await run(UP, project, () => project.stop(), request);
  expect({ err, ...rest }).toEqual(OVERTAKEN);
  expect(err).not.toContain("Retrying");
});

test("a stop ends a build, also if Docker ignores SIGTERM", async () => {
  const directory = mkdtempSync(join(tmpdir(), "programs-"));
  const pidFile = join(directory, "pid");
  const docker = `#!/bin/sh\ntrap "" TERM\necho $$ > ${pidFile}\nexec sleep 100\n`;
  writeFileSync(join(directory, "docker"), docker, { mode: 0o755 });
  const project = Object.assign(new Project(), { service: "web: { build: { dockerfile_inline: FROM scratch } }" });
  const { PATH } = process.env;
  process.env["PATH"] = `${directory}:${PATH}`;
  const outcome = run(UP, project, () => existsSync(pidFile) && project.stop(), "/evaluations");
  expect(await outcome.finally(() => (process.env["PATH"] = PATH))).toEqual(OVERTAKEN);
  expect(() => process.kill(Number(readFileSync(pidFile, "utf8")), 0)).toThrow("ESRCH");
});

test("a release registers nothing after the stop of a project that has only a schedule", async () => {
  const project = new Project();
  project.versions = [{ ...project.versions[0], ...SCHEDULE }];
  expect(await run(UP, project, () => (project.stop().evaluations = []))).toEqual(OVERTAKEN);
});

test.each<[string, Project, (project: Project) => unknown]>([
  ["was stopped before", new Project().stop(), () => undefined],
  ["was purged before", new Project().purge(), () => undefined],
  ["was stopped before, and is collected meanwhile", new Project().stop(), (project) => (project.versions = [])],
  ["another run releases meanwhile", new Project(), (project) => project.start()],
])("a release starts a project that %s", async (_, project, meanwhile) => {
  expect(await run(UP, project, meanwhile)).toMatchObject({
    err: expect.stringContaining("ends here"),
    registers: true,
  });
});
