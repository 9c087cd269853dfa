// Steppe's Consul-compatible API against the `consul` on the PATH: keys, and the health of services.
import { checkedGet } from "../api.mjs";
import { alternate, readRate, recordSteadyWriter, writeRate, writers } from "../beside.mjs";
import { CONSUL } from "../cluster.mjs";

export const name = "consul";
const KEYS = 1000;
const VALUE = "v".repeat(200);

export async function run(context) {
  await alternate(context, { peer: CONSUL, stage, options: { consul: true } });
}

const keyPath = (i) => `/v1/kv/bench/${i % KEYS}`;
const put = (i) => ({ method: "PUT", path: keyPath(i), body: VALUE });

async function stage(cluster, { few, seconds, instances }, record) {
  await cluster.start();
  const [{ consul: leader }] = await cluster.leaderFirst();
  await writeRate(leader, { connections: 64, total: KEYS, maxMs: 300_000, make: put });
  for (const connections of [64, 1]) {
    const rate = await writeRate(leader, { connections, maxMs: seconds * 1000, make: put });
    record(`consul.put.${connections}`, `put a key, ${writers(connections)}`, "/s", rate);
  }
  await recordSteadyWriter(leader, { few, seconds }, { id: "consul.put.1", label: "put a key", make: put }, record);
  const keyPaths = Array.from({ length: KEYS }, (_, i) => keyPath(i));
  record("consul.get", "get a key", "/s", await readRate(leader, 64, seconds, keyPaths));

  for (const total of instances) {
    const service = `web-${total}`;
    await writeRate(leader, { connections: 16, total, maxMs: 300_000, make: (i) => instance(service, i) });
    const path = `/v1/health/service/${service}?passing`;
    const found = (await checkedGet(leader, path)).json.length;
    if (found !== total) throw new Error(`GET ${path}: ${found} instances instead of ${total}`);
    const rate = await readRate(leader, 16, seconds, [path]);
    record(`consul.health.${total}`, `health of a service with ${total} instances`, "/s", rate);
  }
}

/** Registers one instance with one check, on a node of its own. Neither program contacts the address. */
function instance(service, i) {
  const body = {
    Node: `${service}-${i}`,
    Address: `127.1.${i >> 8}.${i & 255}`,
    Service: { ID: service, Service: service, Port: 8080, Tags: ["http"] },
    Check: { CheckID: "ready", Name: "ready", Status: "passing", ServiceID: service },
  };
  return { method: "PUT", path: "/v1/catalog/register", body: JSON.stringify(body) };
}
