import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { LoadedIngress, missingForLoad } from "../../support/machines/loaded-ingress.js";
import type { Machine } from "../../support/machines/machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SECONDS = 300;
const TIMEOUT_MS = 900_000;

unlessMissing(missingForLoad).describe("under full load, the ingress", () => {
  let site: LoadedIngress;

  beforeAll(async () => {
    // A certificate is renewed after two thirds of this.
    site = await LoadedIngress.start(SECONDS);
    await site.release({ replicas: 3 });
  }, TIMEOUT_MS);
  afterAll(() => site?.cluster.destroy());

  const tracked = async (machine: Machine) =>
    Number(await machine.type("cat /proc/sys/net/netfilter/nf_conntrack_count"));

  test(
    "fails no call in a release and a renewal, and opens no connection for each request",
    async () => {
      const [front] = site.cluster.servers;
      const before = await tracked(front);
      const [load] = await Promise.all([
        site.load(front, { seconds: SECONDS, requests: 1000 }),
        site.release({ body: "2", replicas: 3 }),
      ]);
      const after = await tracked(front);
      console.log({ ...load, before, after });
      expect(load.failures).toEqual({});
      expect(Object.keys(load.bodies)).toEqual(["1", "2"]);
      expect(Object.keys(load.serials).length).toBeGreaterThan(1);
      expect(after - before).toBeLessThan(load.calls / 100);
    },
    TIMEOUT_MS,
  );

  test("keeps its share of the processor beside a busy task", async () => {
    const [{ desk }, [front]] = [site.cluster, site.cluster.servers];
    const idle = await site.load(front, { seconds: 10 });
    await site.cluster.runJob(`job "busy" {
      constraint {
        attribute = "\${node.unique.name}"
        value     = "${front.name}"
      }
      group "busy" {
        task "busy" {
          driver = "docker"
          config {
            image = "busybox:1"
            init  = true
            args  = ["sh", "-c", "for each in $(seq 16); do timeout 120 yes >/dev/null & done; wait"]
          }
          resources { cpu = 1000 }
        }
      }
    }`);
    await until(async () => Number(await front.type("pgrep -cxf yes || true")) === 16, "the busy task");
    const busy = await site.load(front, { seconds: 10 });
    await desk.type("steppe job stop -purge busy");
    console.log({ idle, busy });
    expect(busy.failures).toEqual({});
    expect(busy.rate).toBeGreaterThan(idle.rate / 3);
  });

  test("fails no GET when the leader's machine loses power, and holds none for ten seconds", async () => {
    const victim = await site.cluster.leader();
    const front = site.cluster.servers.find((machine) => machine !== victim);
    expect(await victim.type("docker ps -q -f name=^web-")).not.toBe("");
    const loading = site.load(front, { seconds: 40 });
    await until(async () => Number(await front.type("ss -Ht state established dport 8000 | wc -l")) > 20, "the load");
    await victim.powerOff();
    const load = await loading;
    console.log(load);
    expect(load.failures).toEqual({});
    expect(load.longestMs).toBeLessThan(10_000);
  });
});
