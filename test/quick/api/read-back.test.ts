// test/release/api/read-back.test.ts compares the same objects with the real Nomad's.
import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { endpointEntries } from "@steppe/api";
import * as fc from "fast-check";

import { createBase, NOMAD_OBJECTS, readBack } from "../../support/peers/nomad-objects.js";
import { startSingleAgent, type Target } from "../../support/peers/target.js";

let steppe: Target;
beforeAll(async () => {
  steppe = await startSingleAgent(true);
  await createBase(steppe);
});
afterAll(() => steppe.stop());

const redacted = (value: object) =>
  JSON.parse(JSON.stringify(value, (key, one) => (key === "PemKey" ? "redacted" : one)));

test.each(Object.entries(NOMAD_OBJECTS))("a %s reads back as written, and can be emptied again", (_name, object) =>
  fc.assert(
    fc.property(fc.string({ unit: "grapheme", minLength: 1, maxLength: 20 }), async (text) => {
      const { minimal, full, emptied, rewritten, missing } = await readBack(steppe, object, text);
      expect(minimal).toMatchObject(object.required);
      expect(full).toMatchObject(redacted({ ...object.required, ...object.optional(text) }));
      expect(emptied).toEqual(minimal);
      expect(rewritten).toEqual(minimal);
      expect(missing).toMatch(object.permanent ? /^$/ : /^404 .*not found/);
    }),
    { numRuns: 4 },
  ),
);

/** Objects that can be read and written at one path, but are not among those above. */
const OTHERS = {
  setIngress: "it needs a certificate authority; cli/test/flags/https.ts sends back what it has read",
  registerJob: "test/cluster/api/conformance.test.ts compares jobs field by field",
  updateJob: "the same",
  scaleJob: "the read is a status, not what was written",
  updateNodeAllocations: "only node agents write it",
  setConsulDatacenter: "one field, in packages/consul/test/access/datacenter-name.test.ts",
  setAutopilotConfiguration: "omitted settings stay, as docs/reference/compatibility.md says",
  putQuota: "only Nomad's paid edition has quotas",
  rebalance: "the read is a new plan",
  importObjects: "test/release/migration compares what steppe migrate has copied",
  createJoinToken: "it needs tls.managed: packages/nomad/test/handlers/machines.test.ts reads tokens back",
  setRecoveryKey: "the read is a fingerprint",
  setSchedulerWorkers: "Steppe has one worker",
  registerCSIVolumes: "it needs a plugin: packages/nomad/test/handlers/csi/volumes.test.ts reads volumes back",
  changeCSIVolume: "the same",
  createVolumeSnapshots: "the storage system keeps snapshots, and the read is its list",
};

test("every object that can be written and read at one path is covered", () => {
  const readable = new Set(endpointEntries.flatMap(([, { method, path }]) => (method === "GET" ? path : [])));
  const covered = new Set(Object.values(NOMAD_OBJECTS).flatMap(({ endpoints }) => endpoints));
  const writes = endpointEntries.filter(([, row]) => row.bodySchema && row.method === "PUT" && readable.has(row.path));
  expect(writes.map(([name]) => name).filter((name) => !covered.has(name) && !(name in OTHERS))).toEqual([]);
});

test("a token does not list a role that has been deleted, and lists a renamed one under its new name", async () => {
  const role = (Name: string) => steppe.json("PUT /v1/acl/role", { Name, Policies: [{ Name: "base" }] });
  const [first, second] = [await role("first"), await role("second")];
  const Roles = [{ ID: first.ID }, { ID: second.ID }];
  const { AccessorID } = await steppe.json("PUT /v1/acl/token", { Type: "client", Roles });
  await steppe.text(`DELETE /v1/acl/role/${first.ID}`);
  await steppe.json(`PUT /v1/acl/role/${second.ID}`, { ...second, Name: "renamed" });
  const token = await steppe.json(`GET /v1/acl/token/${AccessorID}`);
  expect(token.Roles).toEqual([{ ID: second.ID, Name: "renamed" }]);
});

test("an update of a binding rule that leaves out the selector keeps it, so that the rule matches nobody new", async () => {
  const fields = { AuthMethod: "base", Selector: "admins in list.roles", BindType: "management" };
  const { ID } = await steppe.json("PUT /v1/acl/binding-rule", fields);
  expect(await steppe.json(`PUT /v1/acl/binding-rule/${ID}`, { ID, Description: "new" })).toMatchObject(fields);
});
