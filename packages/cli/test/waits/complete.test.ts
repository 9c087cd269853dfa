// Tags: guard
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { expect, test } from "@jest/globals";

import { commands } from "../../src/table.js";
import { ELSEWHERE, EVENTS, ROWS } from "./table.js";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));

test("every command that waits is in the table", () => {
  const listed = new Set([...ROWS.map(({ command }) => command), ...Object.keys(ELSEWHERE)]);
  expect([...listed].sort()).toEqual(
    commands
      .filter(({ waits }) => waits)
      .map(({ name }) => name)
      .sort(),
  );
  for (const { cells } of ROWS) expect(Object.keys(cells).sort()).toEqual([...EVENTS].sort());
  for (const [, file] of Object.values(ELSEWHERE)) expect([file, existsSync(ROOT + file)]).toEqual([file, true]);
});

/** `wait` refuses a command without the mark `waits`. So only a loop of its own could keep one out of the table. */
const OWN_TIMERS = {
  "connection.ts": "it sends the blocking queries",
  "outage.ts": "it is part of the mechanism",
  "server-choice.ts": "it gives a server time for a handshake",
  "waiting/wait.ts": "it is the mechanism",
  "handlers/access/login.ts": "it waits for a person in a browser",
  "handlers/cluster/debug.ts": "it samples at an interval",
  "handlers/compose/stop-watch.ts": "it looks for a stop beside a build or a pull, and waits for nothing",
  "handlers/images/docker.ts": "the time that a cancelled Docker has to exit",
  "handlers/jobs/job-logs.ts": "it reopens a stream that has no end",
  "handlers/jobs/job-restart.ts": "it pauses for -batch-wait",
  "handlers/machines/join.ts": "it pauses once, for the failure detector",
  "handlers/variables/variable-lock.ts": "it exits with the code of its child",
  "objects/cluster-token.ts": "it repeats a handshake",
  "objects/held-lock.ts": "it renews a lock",
};

test("no command has a loop of its own for waiting", () => {
  const source = `${ROOT}packages/cli/src/`;
  const timers =
    /\b(sleep|pause)\(\w*[cC]lock|setTimeout|setInterval|timers\/promises|\bblock(ForChanges)?[(<]|\bindex, wait\b/;
  const files = readdirSync(source, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".ts"));
  expect(files.filter((file) => timers.test(readFileSync(source + file, "utf8"))).sort()).toEqual(
    Object.keys(OWN_TIMERS).sort(),
  );
});
