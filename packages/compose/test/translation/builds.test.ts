import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { buildsOf, isBuilt, loadProject, translateProject, withBuiltImages } from "../../src/index.js";

const TARGET = { namespace: "default", key: "key", nodeID: "n1", volumes: new Map(), allowsUnlimitedMemory: true };
const DIGEST = `sha256:${"a".repeat(64)}`;

function load(services: string[], rest = "") {
  const content = Buffer.from(`name: shop\nservices:\n  ${services.join("\n  ")}\n${rest}`);
  const loaded = loadProject({
    content,
    file: "compose.yaml",
    directory: "/shop",
    environment: { B: "2", NPM: "hunter2" },
  });
  expect(loaded.problems).toEqual([]);
  return loaded;
}

test("the keys of build become flags, and a secret stays out of them", () => {
  const { project } = load(
    [
      `Web: { platform: linux/arm64, build: { context: web, dockerfile: ../Prod, target: last, args: [A=1, B, UNSET],
        labels: { l: v }, ssh: [default], no_cache: true, pull: false, extra_hosts: ["h:10.0.0.1"], shm_size: 1k,
        additional_contexts: { base: "service:base" }, secrets: [npm, { source: key, target: other }] } }`,
      "base: { image: base:1, build: { dockerfile_inline: FROM scratch } }",
    ],
    "secrets: { npm: { environment: NPM }, key: { file: key.pem } }",
  );
  const [base, web] = buildsOf(project, ["Web", "base"]);
  expect(base).toMatchObject({ image: "base:1", args: ["--file=-", "--", "/shop"], input: "FROM scratch" });
  expect(web).toMatchObject({
    image: "shop-web",
    platforms: ["linux/arm64"],
    environment: { STEPPE_BUILD_SECRET_0: "hunter2" },
  });
  expect(web.args).toEqual(
    `--file=/shop/Prod --target=last --shm-size=1024 --build-arg=A=1 --build-arg=B=2 --label=l=v --ssh=default
    --no-cache --add-host=h:10.0.0.1 --build-context=base=docker-image://base:1
    --secret=id=npm,env=STEPPE_BUILD_SECRET_0 --secret=id=other,src=/shop/key.pem -- /shop/web`.split(/\s+/),
  );
});

test.each([
  ["build: .", [], false, true],
  ["image: app", [], true, false],
  ["build: ., image: app", [], undefined, true],
  ["build: ., image: app:2", ["app:1"], undefined, false],
  ["build: ., image: team/app", [], undefined, false],
  ["build: ., image: team/app, pull_policy: build", [], undefined, true],
  ["build: ., image: team/app", ["team/app"], true, true],
  ["build: ., image: ghcr.io/team/app:2", [`steppe.invalid/team/app:1@${DIGEST}`], undefined, true],
  ["build: ., image: team/app", [`steppe.invalid/team/app@${DIGEST}`], false, false],
])("{ %s } in a project that runs %j, with -build %s, is built: %s", (keys, running, flag, expected) => {
  expect(isBuilt(load([`web: { ${keys} }`]).project.services.web, running, flag)).toBe(expected);
});

test("a built image is also that of the services which name it, on nodes with its processor", () => {
  const loaded = load(["other: { image: redis }", "web: { build: . }", "worker: { image: shop-web:latest }"]);
  const reference = `steppe.invalid/shop-web@${DIGEST}`;
  const built = withBuiltImages(loaded, new Map([["web", { reference, platform: "linux/arm64" }]]));
  const groups = translateProject(built, "/shop", TARGET).main!.job.TaskGroups;
  expect(groups.map(({ Tasks }) => Tasks[0].Config.image)).toEqual(["redis", reference, reference]);
  expect(groups.map((group) => JSON.stringify(group).includes('"RTarget":"arm64"'))).toEqual([false, true, true]);
  expect(translateProject(loaded, "/shop", TARGET).problems).toEqual([]);
});

test.each([
  ["build: app", "./app:/app", "read-only"],
  ["build: .", "./app/main.py:/main.py", "read-only"],
  ["build: app", "./app:/app:rw", "lost"],
  ["build: .", "./app:/app", "read-only"],
  ["build: .", "./avatars:/avatars", "lost"],
  ["build: .", "./avatars/list.json:/list.json", "lost"],
  ["build: ap", "./app:/app", "lost"],
  ["build: app, image: ghcr.io/team/app", "./app:/app", "lost"],
  ["image: nginx", "./app/main.py:/tmp/main.py", "writable"],
  ["image: nginx", "./app:/tmp/app", "lost"],
  ["build: .", "./app:/uploads", "refused"],
])("with %s, the copy %s is %s", (keys, mount, outcome) => {
  const directory = mkdtempSync(join(tmpdir(), "shop-"));
  for (const name of ["app", "avatars"]) mkdirSync(join(directory, name));
  for (const name of ["index.php", "list.json"]) writeFileSync(join(directory, "avatars", name), "text");
  writeFileSync(join(directory, "app/main.py"), "code");
  const content = `services: { web: { ${keys}, volumes: ["${mount}"] } }`;
  const loaded = loadProject({ content, file: "compose.yaml", directory, environment: {} });
  const { main, problems, traits } = translateProject(loaded, directory, TARGET);
  const mode = main.job.TaskGroups[0].Tasks[0].Config.mount?.[0].readonly ? "read-only" : "writable";
  expect(problems.length > 0 ? "refused" : traits.get("web").unkept.length > 0 ? "lost" : mode).toBe(outcome);
});
