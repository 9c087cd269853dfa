import type { Scenario } from "../scenario.js";

export const CONSUL_SCENARIOS: readonly Scenario[] = [
  {
    name: "a separator lists one level of keys",
    async run(target) {
      for (const key of ["tree/a", "tree/b/1", "tree/b/2"]) await target.json(`PUT /v1/kv/${key}`, "x");
      return target.json("GET /v1/kv/tree/?keys&separator=/");
    },
    expected: ["tree/a", "tree/b/"],
  },
  {
    name: "a lock has one holder, and passes on after its release",
    async run(target) {
      const createSession = async () => (await target.json<{ ID: string }>("PUT /v1/session/create", {})).ID;
      const [first, second] = [await createSession(), await createSession()];
      const outcomes = [];
      for (const query of [`acquire=${first}`, `acquire=${second}`, `release=${first}`, `acquire=${second}`])
        outcomes.push(await target.json(`PUT /v1/kv/lock?${query}`, "x"));
      return [outcomes, (await target.json<{ LockIndex: number }[]>("GET /v1/kv/lock"))[0]?.LockIndex];
    },
    expected: [[true, false, true, true], 2],
  },
  {
    name: "a transaction with a failed check writes nothing",
    async run(target) {
      const set = { KV: { Verb: "set", Key: "txn", Value: btoa("x") } };
      const { status } = await target.request("PUT /v1/txn", [set, { KV: { Verb: "get", Key: "absent" } }]);
      return [status, await target.text("GET /v1/kv/txn")];
    },
    expected: [409, "404"],
  },
];
