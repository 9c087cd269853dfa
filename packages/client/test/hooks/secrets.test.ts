import type { JsonTransport } from "@steppe/api";
import { expect, test } from "@jest/globals";

import { unexpectedResponse } from "../../../api/src/client/errors.js";
import { httpErrors } from "../../../pipeline/src/errors.js";
import { NotReady, type TaskContext } from "../../src/hooks/hook.js";
import type { NodeContext } from "../../src/hooks/node-context.js";
import { secretsHook } from "../../src/hooks/secrets/hook.js";
import { ServerPool } from "../../src/servers/server-pool.js";
import { quietLogger as logger } from "../fixtures.js";

const LAST = { "secret.db.user": "me" };

/** Prepares a task that is not running, while the server responds with this error. */
async function start({ status, message }: { status: number; message: string }, last?: object) {
  const transport = { request: () => Promise.reject(unexpectedResponse(status, message)) } as unknown as JsonTransport;
  const pool = new ServerPool({ transport, configured: () => ["a:1"], secretId: "s", logger });
  const context = {
    task: { Secrets: [{ Name: "db", Provider: "nomad", Path: "db" }] },
    allocation: { Namespace: "default" },
    credentials: { token: "t" },
    environment: { interpolateValue: (value: unknown) => value },
    record: () => ({ value: last }),
    emit: () => undefined,
  } as unknown as TaskContext;
  const hook = secretsHook({ pool } as NodeContext).forTask!(context)!;
  await hook.ensure!();
  return hook.attributes;
}

test.each(["noLeader", "noState", "notSent", "unknownOutcome", "excluded", "overloaded"] as const)(
  "after %s, a task starts with its last secrets, and one without any waits",
  async (name) => {
    expect(await start(httpErrors[name](), LAST)).toEqual(LAST);
    await expect(start(httpErrors[name]())).rejects.toBeInstanceOf(NotReady);
  },
);

test("another error of the server fails only a start without last secrets, with its reason", async () => {
  expect(await start({ status: 500, message: "the key is lost" }, LAST)).toEqual(LAST);
  await expect(start({ status: 500, message: "the key is lost" })).rejects.toThrow("the key is lost");
});
