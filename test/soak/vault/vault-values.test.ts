// Checks the recording that `npm test` compares Steppe with. With STEPPE_RECORD set, it writes the recording.
import { writeFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import { startPeer } from "../../support/peers/peer.js";
import type { Target } from "../../support/peers/target.js";
import { template, TestVault } from "../../support/peers/vault-fixture.js";
import {
  actionOf,
  EXPRESSIONS,
  readRecording,
  RECORDING,
  SECRET_JSON,
  VALUES,
} from "../../support/peers/vault-values.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

/** Actions are on odd lines, because Nomad redacts the value 0 in the line numbers of its errors too. */
const SEPARATOR = "<cell>\n\n";

interface Allocation {
  ID: string;
  ClientStatus: string;
  TaskStates: { t: { Events: { DisplayMessage: string }[] } };
}

/** Renders the actions. Returns their texts, or the index of the first that fails. */
async function render(nomad: Target, ID: string, actions: string[]): Promise<string[] | number> {
  const text = `{{ with secret "kv.one/values" }}${actions.join(SEPARATOR)}{{ end }}`;
  const task = { Name: "t", Driver: "raw_exec", Config: { command: "/bin/true" }, Vault: {} };
  const Tasks = [{ ...task, Templates: [template(text)], Resources: { CPU: 10, MemoryMB: 32 } }];
  const once = { RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
  await nomad.json("POST /v1/jobs", { Job: { ID, Type: "batch", TaskGroups: [{ Name: "g", Tasks, ...once }] } });
  const list = () => nomad.json<Allocation[]>(`GET /v1/job/${ID}/allocations`);
  const alloc = await until(async () =>
    (await list()).find(({ ClientStatus }) => /complete|failed/.test(ClientStatus)),
  );
  if (alloc.ClientStatus === "complete") {
    const response = await nomad.request(`GET /v1/client/fs/cat/${alloc.ID}?path=t/local/out`);
    return (await response.text()).split(SEPARATOR);
  }
  const events = alloc.TaskStates.t.Events.map(({ DisplayMessage }) => DisplayMessage)
    .join("\n")
    .replaceAll("[redacted]", "");
  expect(events).toMatch(/template: :\d+:\d*: executing/);
  return (Number(/template: :(\d+):/.exec(events)![1]) - 1) / 2;
}

unlessMissing(missingPrograms("vault", "nomad")).describe("the real Nomad", () => {
  test("renders Vault's values as recorded", async () => {
    const vault = await TestVault.start();
    const default_identity = { aud: ["vault.io"], ttl: "1h" };
    const nomad = await startPeer("nomad", { vault: { enabled: true, address: vault.api.address, default_identity } });
    try {
      await vault.trust(nomad.address);
      const headers = { "X-Vault-Token": vault.api.token! };
      await fetch(`${vault.api.address}/v1/kv.one/values`, { method: "PUT", headers, body: SECRET_JSON });
      const found = Object.fromEntries(EXPRESSIONS.map((expression) => [expression, {}]));
      const waiting = [...EXPRESSIONS.entries()];
      const work = async (): Promise<void> => {
        for (let next = waiting.shift(); next; next = waiting.shift()) {
          const [number, expression] = next;
          for (const keys = Object.keys(VALUES); ;) {
            const actions = keys.map((key) => actionOf(expression, key));
            const result = await render(nomad, `job-${number}-${keys.length}`, actions);
            if (typeof result === "number") keys.splice(result, 1);
            else {
              const cells = Object.keys(VALUES).map((key) => [key, result[keys.indexOf(key)] ?? null]);
              found[expression] = Object.fromEntries(cells);
              break;
            }
          }
        }
      };
      await Promise.all([work(), work(), work(), work()]);
      if (process.env["STEPPE_RECORD"]) writeFileSync(RECORDING, `${JSON.stringify(found, null, 2)}\n`);
      expect(found).toEqual(readRecording());
    } finally {
      await Promise.all([nomad.stop(), vault.api.stop()]);
    }
  }, 900_000);
});
