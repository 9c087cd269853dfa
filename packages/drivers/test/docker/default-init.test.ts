import { expect, test } from "@jest/globals";

import { hasInit, startsPostgres } from "../../src/docker/default-init.js";

const PUBLISHED = { Entrypoint: ["docker-entrypoint.sh"], Cmd: ["postgres"] };

test.each([
  ["the published image", {}, PUBLISHED, true],
  ["options alone", { Cmd: ["-c", "fsync=off"] }, PUBLISHED, true],
  ["the server with options", { Cmd: ["postgres", "-c", "fsync=off"] }, PUBLISHED, true],
  ["the server without an entrypoint", { Entrypoint: [""], Cmd: ["/usr/bin/postgres"] }, PUBLISHED, true],
  ["a client", { Cmd: ["psql", "postgres"] }, PUBLISHED, false],
  ["another entrypoint of the task", { Entrypoint: ["sleep"] }, PUBLISHED, false],
  ["an image with its own init", {}, { Entrypoint: ["/init"], Cmd: ["postgres"] }, false],
  ["another image with options", { Cmd: ["--save"] }, { ...PUBLISHED, Cmd: ["redis-server"] }, false],
  ["an image without a command", {}, null, false],
])("whether PostgreSQL would be the first process with %s", (_, spec, image, expected) => {
  expect(startsPostgres(spec, image)).toBe(expected);
});

test("an engine that lists no init is not asked for one", () => {
  expect(hasInit({ Components: [{ Name: "Engine" }, { Name: "runc" }] })).toBe(false);
});
