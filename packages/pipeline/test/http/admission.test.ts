import { expect, test } from "@jest/globals";

import { Admission } from "../../src/server/admission.js";

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const work = (ms: number): void => {
  for (const endMs = performance.now() + ms; performance.now() < endMs;);
};

test("a turn of the event loop stays short, and who is new comes before those who keep the server busy", async () => {
  const admission = new Admission();
  const busy = Array.from({ length: 20 }, () => ({}));
  const served: string[] = [];
  for (const client of busy) admission.enter(client, () => undefined);
  await turn();
  for (const client of busy)
    admission.enter(client, () => {
      work(6);
      served.push("busy");
    });
  expect(served.length).toBeLessThan(4);
  admission.enter({}, () => served.push("new"));
  await turn();
  expect(served.slice(0, 4)).toContain("new");
  while (served.length < 21) await turn();
});
