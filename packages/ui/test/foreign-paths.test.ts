import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { fromConsulPath, fromNomadPath } from "../src/foreign-paths.js";
import { paths } from "../src/paths.js";

function translate(from: typeof fromNomadPath, address: string): string | undefined {
  const [path = "", query] = address.split("?");
  return from(path.split("/").filter(Boolean).map(decodeURIComponent), new URLSearchParams(query));
}

test.each([
  ["/allocations/ID/web", "/allocations/ID"],
  ["/allocations/ID/web/logs", "/allocations/ID/logs?task=web"],
  ["/allocations/ID/logs/logs", "/allocations/ID/logs?task=logs"],
  ["/allocations/ID/fs", "/allocations/ID/files"],
  ["/allocations/ID/fs/alloc%2Flogs", "/allocations/ID/files?path=%2Falloc%2Flogs"],
  ["/allocations/ID/web/fs/local/a.txt", "/allocations/ID/files?path=%2Fweb%2Flocal%2Fa.txt"],
  ["/variables/var/nomad/jobs/web@prod", "/variables/nomad%2Fjobs%2Fweb%40prod"],
  ["/variables/var/a/edit@default/edit", "/variables/a%2Fedit%40default"],
  ["/variables/path/nomad/jobs", "/variables?q=nomad%2Fjobs"],
  ["/jobs/web?namespace=prod", "/jobs/web%40prod"],
  ["/jobs/web@prod/clients", "/jobs/web%40prod/allocations"],
  ["/jobs/web@prod/cache", "/jobs/web%40prod/allocations?q=.cache%5B"],
  ["/jobs/web@prod/services/api", "/services/api%40prod"],
  ["/jobs/web@prod/dispatch", "/jobs/web%40prod"],
  ["/jobs/run/templates", "/jobs/run"],
  ["/exec/web?namespace=prod", "/jobs/web%40prod/exec"],
  ["/exec/web/g/t", "/jobs/web%40default/exec?group=g&task=t"],
  ["/exec/web/g/t?allocation=ab12", "/allocations/ab12/exec?task=t"],
  ["/administration", "/tokens"],
  ["/administration/policies", "/policies"],
  ["/access-control/policies/ci", "/policies/ci"],
  ["/administration/namespaces/prod", "/namespaces"],
  ["/storage", "/volumes"],
  ["/storage/volumes/csi/db@prod", "/volumes/csi/db%40prod"],
  ["/storage/volumes/dynamic/db@prod", "/volumes?q=db"],
  ["/csi/plugins", "/volumes/plugins"],
  ["/clients/ID/monitor", "/clients/ID/log"],
  ["/evaluations?currentEval=ID", "/evaluations/ID"],
  ["/settings", "/settings/tokens"],
])("Nomad's %s is %s", (theirs, ours) => expect(translate(fromNomadPath, theirs)).toBe(ours));

test.each([
  ["/dc1/services", "/services"],
  ["/dc1/services/web/instances", "/services/web"],
  ["/dc1/services/web/instances/n1/web-1/health-checks", "/services/web/instance?node=n1&id=web-1"],
  ["/dc1/services/web/n1/web-1", "/services/web/instance?node=n1&id=web-1"],
  ["/dc1/kv", "/keys"],
  ["/dc1/kv/app/db/", "/keys?prefix=app%2Fdb%2F"],
  ["/dc1/kv/app/db/url/edit", "/keys/edit?key=app%2Fdb%2Furl"],
  ["/dc1/kv/app/create", "/keys/new?prefix=app%2F"],
  ["/dc1/nodes/n1/health-checks", "/catalog-nodes/n1"],
  ["/dc1/nodes/n1/lock-sessions", "/sessions?q=n1"],
  ["/dc1/intentions", "/mesh/intentions"],
  ["/dc1/peers", undefined],
  ["/dc1/constructor", undefined],
])("Consul's %s is %s", (theirs, ours) => expect(translate(fromConsulPath, theirs)).toBe(ours));

test("Steppe's own addresses are not translated, and no address is translated twice", async () => {
  const words = ["jobs", "allocations", "exec", "variables", "var", "fs", "logs", "run", "a@b", "storage", "services"];
  const segment = fc.oneof(fc.constantFrom(...words), fc.string({ minLength: 1 }));
  await fc.assert(
    fc.property(segment, fc.stringMatching(/^[a-z0-9-]+$/), (name, namespace) => {
      for (const own of [paths.job(name, namespace, "services"), paths.variable(name, namespace)])
        expect(translate(fromNomadPath, `${own}?namespace=other`)).toBeUndefined();
    }),
  );
  await fc.assert(
    fc.property(fc.constantFrom(...words), fc.array(segment, { maxLength: 4 }), (area, rest) => {
      const ours = fromNomadPath([area, ...rest], new URLSearchParams({ namespace: "prod" }));
      expect(translate(fromNomadPath, ours ?? "")).toBeUndefined();
    }),
    { numRuns: 1000 },
  );
});
