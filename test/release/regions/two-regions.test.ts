// Two secured clusters from the package, by docs/operating/regions.md. Only the certificates' lifetime is shortened.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const JOB = `job "shop" {
  group "web" {
    task "web" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sleep", "1d"]
      }
    }
  }
}`;

unlessMissing(missingForMachines).describe("two regions", () => {
  let cluster: ProductionCluster, first, eu, container;

  const status = (via, path, token = "$NOMAD_TOKEN") =>
    cluster.desk.type(
      `curl -sk --max-time 20 -o /dev/null -w '%{http_code}' -H "X-Nomad-Token: ${token}" 'https://${cluster.addresses(via).private}:4646${path}' || true`,
    );
  const answers = (via, path, expected, token?) =>
    until(async () => (await status(via, path, token)) === String(expected), `${expected} for ${path} at ${via.name}`);
  const worksBothWays = async () => {
    for (const server of cluster.servers) await answers(server, "/v1/job/shop?region=eu", 200);
    await answers(eu, "/v1/nodes?region=global", 200);
  };
  const newToken = async () => {
    const token = JSON.parse(await first.type("steppe acl token create -global -type=management -json"));
    await answers(eu, "/v1/jobs", 200, token.SecretID);
    return token;
  };
  const expiryMs = async (machine) =>
    JSON.parse(await machine.type("cat /var/lib/steppe/tls/certificate.json")).ExpiryTimeMs;
  const rotate = () => Promise.all([first, eu].map((machine) => machine.type("steppe cluster ca rotate")));
  const link = (action) => eu.type(`iptables ${action} INPUT -s 10.0.0.0/30 -j DROP`);

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "none", configuration: 'tls { certificate_ttl = "45s" }' });
    [first, eu] = [cluster.machine("server-1"), cluster.machine("node-1")];
    const [printed] = await Promise.all([first, eu].map((one) => one.type("steppe cluster init -certificate-ttl 45s")));
    await cluster.join(cluster.servers.slice(1), /steppe1\.server\.\S+/.exec(printed)[0]);
    await eu.type("steppe job run -", JOB);
    container = await eu.type("docker ps -q");
  }, 900_000);

  afterAll(() => cluster?.destroy());

  test("are federated with one command on each side, once their names differ and the ports are open", async () => {
    const [create, federate] = sectionOf("regions.md", "Add a region");
    const [token] = /steppe1\.\S+/.exec(await typeBlock(create, (lines) => first.type(lines)));
    await expect(eu.type(`steppe cluster federate ${token}`)).rejects.toThrow("both clusters have the region name");
    await cluster.follow("regions.md", "Rename a region");
    await until(() => eu.type("steppe node status").catch(notYet), "the renamed region");
    await eu.type("iptables -I INPUT -p tcp --dport 4648 -j DROP");
    await expect(eu.type(`steppe cluster federate ${token}`)).rejects.toThrow("10.0.0.4:4648: no answer");
    await eu.type("iptables -D INPUT -p tcp --dport 4648 -j DROP");
    await typeBlock(federate, (lines) => eu.type(lines.replace("TOKEN", token)));

    const [invite, list] = sectionOf("regions.md", "A token for all regions");
    await cluster.desk.type(await typeBlock(invite, (lines) => first.type(lines)));
    await typeBlock(list, (lines) => cluster.desk.type(lines));
    await cluster.follow("connect.md", "nomad, consul and Terraform");
    await worksBothWays();
  });

  test("go on through a rotation of both authorities", async () => {
    await rotate();
    await worksBothWays();
    await newToken();
  });

  test("find each other after a partition that outlasts their certificates, with another rotation in it", async () => {
    const [revoked, leaked] = [await newToken(), await newToken()];
    await link("-I");
    await rotate();
    const lastMs = Math.max(...(await Promise.all(cluster.nodes.map(expiryMs))));
    await first.type(`steppe acl token delete ${revoked.AccessorID}`);
    await eu.type(`steppe acl token block ${leaked.AccessorID}`);
    expect(await status(eu, "/v1/jobs", leaked.SecretID)).toBe("403");
    await cluster.restartAgent(eu);
    await answers(eu, "/v1/jobs", 200);
    expect(await status(eu, "/v1/job/none?region=global")).toBe("502");
    await until(async () => /lags by/.test(await eu.type("steppe cluster region list")), "the lag");
    await until(() => Date.now() > lastMs, "the certificates to expire");
    await link("-D");
    await worksBothWays();
    await answers(eu, "/v1/jobs", 403, revoked.SecretID);
    await answers(first, "/v1/jobs", 403, leaked.SecretID);
  }, 600_000);

  test("outlast the loss of the first, which follows when it returns, and can be retired", async () => {
    const revoked = await newToken();
    await Promise.all(cluster.servers.map((server) => server.powerOff()));
    await cluster.follow("regions.md", "When the authoritative region is lost");
    await eu.type(`steppe namespace apply later; steppe acl token delete ${revoked.AccessorID}`);
    await expect(eu.type("steppe acl bootstrap")).rejects.toThrow("bootstrap");
    await Promise.all(cluster.servers.map((server) => server.powerOn()));
    await worksBothWays();
    await answers(first, "/v1/namespace/later", 200);
    await answers(first, "/v1/jobs", 403, revoked.SecretID);
    // Its leader alone loses the link, and copies through another server.
    const [leader] = (await cluster.request("/v1/status/leader")).split(":");
    await eu.type(`iptables -I INPUT -s ${leader} -j DROP; iptables -I OUTPUT -d ${leader} -j DROP`);
    await eu.type("steppe namespace apply indirect");
    await answers(first, "/v1/namespace/indirect", 200);
    const { AccessorID } = JSON.parse(await eu.type("steppe acl token create -global -type=management -json"));
    await eu.type(`steppe acl token block ${AccessorID}`);
    await until(
      async () => (await first.type("steppe operator api /v1/cluster/regions")).includes(AccessorID),
      "the block",
    );
    await Promise.all(cluster.servers.map((server) => server.powerOff()));
    await cluster.follow("regions.md", "Retire a region");
    await answers(eu, "/v1/jobs?region=global", 404);
    await until(() => eu.type("steppe cluster health").catch(notYet), "no problem");
    expect(await eu.type("docker ps -q")).toBe(container);
  }, 600_000);
});
