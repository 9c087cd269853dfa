import { expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { ImagePulls } from "../src/http/image-pulls.js";

test("a slow pull outlasts its request, and only a new attempt pulls again", async () => {
  const clock = new ManualClock();
  const pulls: { resolve: (image: object) => void; reject: (error: Error) => void }[] = [];
  const pullImage = () => new Promise((resolve, reject) => void pulls.push({ resolve, reject }));
  const node = new ImagePulls(new Map([["docker", { pullImage }]]), clock);
  const ask = async (Attempt: string) => {
    const readBody = () => Promise.resolve(Buffer.from(JSON.stringify({ Image: "app", Policy: "always", Attempt })));
    return JSON.parse(String((await node.serve({ readBody })).body));
  };
  const first = ask("a");
  await until(() => pulls.length === 1, "the pull");
  await clock.advance(5000);
  expect(await first).toEqual({ Status: "pulling" });
  pulls[0].resolve({ ID: "sha256:1" });
  expect(await ask("a")).toEqual({ Status: "present", Image: { ID: "sha256:1" } });
  const second = ask("b");
  await until(() => pulls.length === 2, "the second pull");
  pulls[1].reject(new Error("denied"));
  expect(await second).toEqual({ Status: "failed", Error: "denied" });
});

test("a pull is aborted when its request is not repeated, and begins again for a caller that returns", async () => {
  const clock = new ManualClock();
  const signals: AbortSignal[] = [];
  const pullImage = (_pull, signal: AbortSignal) => new Promise(() => void signals.push(signal));
  const node = new ImagePulls(new Map([["docker", { pullImage }]]), clock);
  const readBody = () => Promise.resolve(Buffer.from(JSON.stringify({ Image: "app", Attempt: "a" })));
  const ask = () => node.serve({ readBody, signal: AbortSignal.abort() });
  for (let count = 0; count < 3; count++) {
    await ask();
    await clock.advance(25_000);
  }
  expect(signals.map((signal) => signal?.aborted)).toEqual([false]);
  await clock.advance(5000);
  await ask();
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
});

test.each([
  [undefined, { Status: "present", Image: { ID: "of docker" } }],
  ["podman", { Status: "present", Image: { ID: "of podman" } }],
  ["exec", { Status: "failed", Error: "the node has no exec driver" }],
])("a request with the driver %s gets %j", async (Driver, expected) => {
  const driverOf = (name: string) => [name, { pullImage: () => Promise.resolve({ ID: `of ${name}` }) }] as const;
  const node = new ImagePulls(new Map(["docker", "podman"].map(driverOf)), new ManualClock());
  const readBody = () => Promise.resolve(Buffer.from(JSON.stringify({ Image: "app", Driver })));
  expect(JSON.parse(String((await node.serve({ readBody })).body))).toEqual(expected);
});
