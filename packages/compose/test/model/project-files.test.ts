import { expect, test } from "@jest/globals";

import { loadProject } from "../../src/model/load-project.js";

// test/release/compose/compose-model.test.ts compares the rules of merging with those of the real program.

function load(files, ...names) {
  const [first, ...overrides] = ["a.yaml", ...names].map((file) => ({ file, content: files[file] }));
  const readFile = (path) => files[path.replace("/shop/", "")];
  return loadProject({ ...first, overrides, directory: "/shop", environment: {}, readFile });
}

test("a merged value keeps its file, its directory, and whether it is from a variable", () => {
  const loaded = load(
    {
      "a.yaml": "include: [db/c.yaml]",
      "db/c.yaml": "services: { db: { image: db, command: $PASSWORD, volumes: [./init:/init] } }",
      "db/.env": "PASSWORD=secret",
      "deploy/b.yaml": "name: live\nservices: { db: { image: db2, volumes: [./dumps:/dumps] } }",
    },
    "deploy/b.yaml",
  );
  const volumes = [{ source: "/shop/db/init" }, { source: "/shop/dumps" }];
  expect(loaded.project).toMatchObject({
    name: "live",
    services: { db: { image: "db2", command: ["secret"], volumes } },
  });
  expect(loaded.locate(["services", "db", "image"])).toEqual({ file: "deploy/b.yaml", line: 2 });
  expect(loaded.isInterpolated(["services", "db", "command"])).toBe(true);
});

test("the inline files of two files stay apart", () => {
  const file = (name) =>
    `services: { ${name}: { image: a, volumes: [{ source: ./x, target: /x, content: ${name} }] } }`;
  const { services, configs } = load({ "a.yaml": file("a"), "b.yaml": file("b") }, "b.yaml").project;
  expect(["a", "b"].map((name) => configs[services[name].configs[0].source].content)).toEqual(["a", "b"]);
});

test("a merge does not repeat the items that both files have", () => {
  const file = (groups, device) =>
    `services: { web: { image: a, group_add: ${groups}, deploy: { resources: { reservations: { devices: [${device}] } } } } }`;
  const files = {
    "a.yaml": file("[audio, video]", "{ count: 1, capabilities: [gpu] }"),
    "b.yaml": file("[video, render]", "{ capabilities: [gpu], count: 1 }"),
  };
  const { web } = load(files, "b.yaml").project.services;
  expect(web.group_add).toEqual(["audio", "video", "render"]);
  expect(web.deploy.resources.reservations.devices).toEqual([{ count: 1, capabilities: ["gpu"] }]);
});

const extending = (file, service = "web") => `services: { web: { extends: { file: ${file}, service: ${service} } } }`;
const often = (file) => `include: [${Array(20).fill(file)}]`;

test.each([
  ["include: [b.yaml]", "include: [a.yaml]", "includes itself"],
  [extending("b.yaml"), extending("a.yaml"), "leads back to this service"],
  [extending("b.yaml", "wbe"), "services: { web: { image: a } }", "Did you mean `web`?"],
  ["include: [oci://example.com/a]", "", "names a remote file"],
  ["include: [{ path: b.yaml, env_file: none }]", "", "The env file `none` does not exist"],
  [often("b.yaml"), often("c.yaml"), "at most 200 Compose files"],
])("%s is refused", (a, b, message) => {
  const { problems } = load({ "a.yaml": a, "b.yaml": b, "c.yaml": "" });
  expect(problems.map((problem) => problem.message).join("\n")).toContain(message);
});

test("a `!reset` that Compose ignores has no effect, and gets a warning", () => {
  const file = (environment) => `services: { web: { image: a, environment: ${environment} } }`;
  const { project, warnings } = load({ "a.yaml": file("[A=1]"), "b.yaml": file("{ A: !reset null }") }, "b.yaml");
  expect(project.services.web.environment).toEqual({ A: "1" });
  expect(warnings).toMatchObject([{ file: "b.yaml", message: expect.stringContaining("keeps `A`") }]);
});
