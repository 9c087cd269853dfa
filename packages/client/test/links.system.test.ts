import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../test/support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../../test/support/prerequisite.js";

const sync = (...addresses: string[]) => `"$NODE" --input-type=module -e '
  import { syncLinks } from "./packages/client/dist/cluster-network/links.js";
  const layout = { range: "10.64.0.0/16", subnet: "10.64.1.0/24", gateway: "10.64.1.1" };
  for (const address of ${JSON.stringify(addresses)})
    await syncLinks(layout, [{ Assigned: "10.64.2.0", destination: "192.0.2.3" }], { device: "eth0", address });'`;

const missing = process.getuid() === 0 ? missingPrograms("unshare", "ip", "bridge") : "it needs root";

unlessMissing(missing).describe("a node whose address changes", () => {
  test("sends no packet of the cluster network by its default route, and has all entries again", () => {
    const script = `ip link add eth0 up type veth peer name router; ip link set router up
      ip address add 192.0.2.1/24 dev eth0; ip address add 192.0.2.2/24 dev eth0; ip route add default via 192.0.2.9
      ${sync("192.0.2.1")}
      entries() { ip -4 route; ip -4 neighbor show nud permanent; bridge fdb | grep dst; }
      before=$(entries)
      ${sync("192.0.2.2", "192.0.2.1", "192.0.2.2")} &
      while kill -0 $!; do ip route get 10.64.2.5 || true; done 2>/dev/null
      wait $!; test "$before" = "$(entries)"`;
    const options = { cwd: ROOT, env: { ...process.env, NODE: process.execPath }, encoding: "utf8" } as const;
    const routes = execFileSync("unshare", ["--net", "bash", "-ec", script], options);
    expect(routes).toContain("via 10.64.2.0");
    expect(routes).not.toContain("eth0");
  });
});
