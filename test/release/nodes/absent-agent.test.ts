import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import type { AllocListStub, NodeListStub } from "../../../packages/structs/src/index.js";
import { ROOTS } from "../../support/machines/authority.js";
import type { Machine } from "../../support/machines/machine.js";
import { IMAGE } from "../../support/machines/production-cluster.js";
import { DOMAIN, missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const signal = (name: string): string => `systemctl kill --kill-who=main --signal=${name} steppe`;
/** A second project, whose one service has these routes. */
const extraFile = (routes: string[]): string => {
  const command = [
    "sh",
    "-c",
    "mkdir -p /site/extra; echo extra | tee /site/index.html >/site/extra/index.html; exec httpd -f -p 8000 -h /site",
  ];
  return JSON.stringify({
    name: "extra",
    services: { extra: { image: IMAGE, command, stop_signal: "SIGKILL", expose: [8000], "x-https": routes } },
  });
};

unlessMissing(missingForSite).describe("a machine without its agent, with the settings of cluster init", () => {
  let site: SteadySite;
  let machine: Machine;

  beforeAll(async () => {
    site = await SteadySite.start();
    machine = site.cluster.servers[2];
    // systemd would end the hang in the middle of the test.
    await machine.type(`mkdir -p /etc/systemd/system/steppe.service.d
      printf '[Service]\\nWatchdogSec=0\\n' >/etc/systemd/system/steppe.service.d/hang.conf; systemctl daemon-reload`);
  });
  afterAll(() => site?.cluster.destroy());

  const failuresSince = async (sinceMs: number) => (await site.callsSince(sinceMs)).filter(({ error }) => error);
  const standbys = async () => (await machine.type("pgrep -x steppe-standby || true")).split("\n").filter(Boolean);
  const curl = (domain: string, path = "/"): string => {
    const resolve = `--resolve ${domain}:443:${site.cluster.addresses(machine).public}`;
    return `curl -sS -m 60 --noproxy '*' --cacert ${ROOTS} ${resolve} https://${domain}${path}`;
  };
  const serves = (domain: string, path: string, body: string) =>
    until(
      async () => (await site.cluster.desk.type(curl(domain, path)).catch(notYet)).includes(body),
      `${body} at ${domain}${path}`,
    );
  const runExtra = async (routes: string[], flags = "") => {
    await site.cluster.desk.write("/root/extra/compose.yaml", extraFile(routes));
    return await site.cluster.desk.type(`steppe job run ${flags} extra/compose.yaml 2>&1`);
  };
  /** The time at which the rule of a reload ends, in milliseconds. NaN outside a reload. */
  const ruleEndMs = async () => Date.parse(`${/--datestart (\S+)/.exec(await machine.type("iptables-save"))?.[1]}Z`);
  const reloadsEnd = () => until(async () => Number.isNaN(await ruleEndMs()), "the end of the reloads");

  test("runs no process that outlives the agent and has a file of its databases open", async () => {
    const names =
      "^(steppe-standby|steppe-names|/bin/sh -c .* steppe-keeper|/bin/sh -c .* tc-filter-supervisor|.*/ingress-resolver.js)";
    const pids = (await machine.type(`pgrep -f '${names}' | grep -vx $$`)).trim().split("\n");
    expect(pids.length).toBeGreaterThanOrEqual(6);
    const open = await machine.type(`ls -l ${pids.map((pid) => `/proc/${pid}/fd`).join(" ")} 2>&1 || true`);
    expect(open.split("\n").filter((line) => line.includes("/var/lib/steppe/"))).toEqual([]);
  });

  describe("keeps a service's only copy in use until its slow replacement is healthy", () => {
    let before: string;
    let file;
    const release = async (via = site.cluster.servers[0]) => {
      const { cluster } = site;
      await cluster.desk.write("/root/site/compose.yaml", JSON.stringify(file));
      const address = `https://${cluster.addresses(via).private}:4646`;
      await cluster.desk.type(`steppe job run -address ${address} site/compose.yaml 2>&1`);
    };

    beforeAll(async () => {
      before = await site.cluster.desk.type("cat site/compose.yaml");
      file = JSON.parse(before);
      for (const service of Object.values(file.services)) {
        service.deploy.replicas = 1;
        service.command[2] = `sleep 20; ${service.command[2]}`;
      }
      file.services.app.healthcheck = { test: "wget -qO- 127.0.0.1:8000", interval: "1s", start_period: "40s" };
      await release();
    });
    afterAll(async () => {
      await site.cluster.desk.write("/root/site/compose.yaml", before);
      await site.spread();
    });

    test.each([
      ["app", "the agent stays away"],
      ["nginx", "the agent stays away"],
      ["app", "the agent returns"],
      ["nginx", "the agent returns"],
      ["app", "it is released"],
      ["nginx", "it is released"],
      ["app", "the agent has left just after its start, and returns"],
      ["app", "the node is drained, and the agent returns"],
    ])("%s, if %s meanwhile", async (service, event) => {
      const { cluster } = site;
      const runs = async (one: Machine) =>
        (await site.containers([one])).some((name) => name.startsWith(`/${service}-`));
      const owner = cluster.servers[(await Promise.all(cluster.servers.map(runs))).indexOf(true)];
      const via = cluster.servers.find((one) => one !== owner);
      const replacement = async () =>
        (await cluster.request<AllocListStub[]>("/v1/job/site/allocations", { via })).find(
          ({ TaskGroup, NodeName, ClientStatus, DesiredStatus }) =>
            TaskGroup === service && NodeName !== owner.name && ClientStatus === "running" && DesiredStatus === "run",
        );
      const isReplaced = async () => (await replacement())?.TaskStates[service].Health === "healthy";
      const sinceMs = Date.now();
      if (event.includes("after its start")) await owner.type("systemctl restart steppe");
      await owner.type("systemctl stop steppe");
      await until(replacement, "the start of the replacement");
      const nodes = () => cluster.request<NodeListStub[]>("/v1/nodes", { via });
      const { ID } = (await nodes()).find(({ Name }) => Name === owner.name);
      const onNode = (command: string) => via.type(`steppe node ${command} ${ID} 2>&1`);
      if (event.includes("drained")) await onNode("drain -enable -yes -detach");
      if (event.endsWith("returns")) {
        await owner.type("systemctl start steppe");
        await until(async () => (await nodes()).every(({ Status }) => Status === "ready"), "the node's return");
        expect(await isReplaced()).toBe(false);
      } else if (event === "it is released") {
        file.services[service].environment = { RELEASE: "2" };
        await release(via);
      }
      await until(isReplaced, "the replacement");
      expect(await failuresSince(sinceMs)).toEqual([]);
      await owner.type("systemctl start steppe");
      await until(async () => (await site.containers()).length === 2, "the end of the lost copies");
      await onNode("eligibility -enable");
      await cluster.waitUntilHealthy();
      expect(await failuresSince(sinceMs)).toEqual([]);
    });
  });

  test.each([
    ["is stopped", "systemctl stop steppe", "systemctl start steppe"],
    ["hangs", signal("STOP"), signal("CONT")],
    [
      "is stopped, and its standby and name server are killed",
      `systemctl stop steppe; kill -9 $(pgrep -x 'steppe-(standby|names)')`,
      "systemctl start steppe",
    ],
  ])("follows a release while the agent %s", async (name, leave, comeBack) => {
    const { cluster } = site;
    const version = name.replaceAll(/\W+/g, "-");
    await until(async () => (await standbys()).length === 1, "the standby");
    const [sinceMs, [first]] = [Date.now(), await standbys()];
    await machine.type(leave);
    await cluster.desk.type(`echo '# ${version}' >>site/nginx.conf
      sed -i 's/echo [a-z-]* >/echo ${version} >/' site/compose.yaml; steppe job run site/compose.yaml 2>&1`);

    // The machine's old nginx still runs, and must reach the new copies of the application by their name.
    const nginx = "$(docker inspect -f '{{.State.Pid}}' $(docker ps -q -f name=^nginx- | head -1))";
    const calls = `for _ in $(seq 10); do nsenter -t ${nginx} -n curl -sS -m 5 --noproxy '*' 127.0.0.1; done`;
    expect(new Set((await machine.type(calls)).trim().split("\n"))).toEqual(new Set([version]));
    // The proxy must not depend on it.
    await machine.type("docker pause $(docker ps -q -f name=^nginx-)");
    expect(await failuresSince(sinceMs)).toEqual([]);
    await machine.type("docker unpause $(docker ps -q -f name=^nginx-)");

    await machine.type(comeBack);
    await until(() => site.isComplete(), "the end of the old copies");
    await cluster.waitUntilHealthy();
    await until(async () => (await standbys()).length === 1 && (await standbys())[0] !== first, "a new standby");
    expect(await failuresSince(sinceMs)).toEqual([]);
    await site.spread();
  });

  test.each([
    ["is stopped", "systemctl stop steppe", "systemctl start steppe"],
    ["hangs", signal("STOP"), signal("CONT")],
  ])(
    "follows new and removed domains and paths while the agent %s",
    async (name, leave, comeBack) => {
      const { cluster } = site;
      const domain = `${name.replace(" ", "-")}.example.com`;
      const configuration = () => machine.type("cat /var/lib/steppe/alloc/*/caddy/secrets/ingress/caddy.json");
      await site.authority.addDomain(domain);
      const sinceMs = Date.now();
      await machine.type(leave);
      await runExtra([domain, `${DOMAIN}/extra`]);
      await serves(domain, "/", "extra");
      await serves(DOMAIN, "/extra/", "extra");
      await until(async () => (await configuration()).includes(`certificates/${domain}`), "the certificate's reload");

      // The next agent must continue from the standby's configuration, in the middle of its reload too.
      const before = (await configuration()).trim();
      await machine.type(comeBack);
      await cluster.waitUntilHealthy();
      await until(async () => (await machine.type("ls /run/steppe-standby | wc -l")).trim() === "1", "the takeover");
      await reloadsEnd();
      expect((await configuration()).trim()).toBe(before);

      await machine.type(leave);
      await cluster.desk.type("steppe job stop -purge extra");
      await until(async () => !(await configuration()).includes(`certificates/${domain}`), "the domain's removal");
      await serves(DOMAIN, "/extra/", "404 Not Found");
      await machine.type(comeBack);
      await cluster.waitUntilHealthy();
      await reloadsEnd();
      expect(await failuresSince(sinceMs)).toEqual([]);
    },
    600_000,
  );

  test("loses no call in a reload in which the agent is stopped, and the proxy hangs beyond that agent's rule", async () => {
    const { desk } = site.cluster;
    const twoConfigurations = `[ $(ss -Hltn sport 443 | grep -c 169.254.44) = 2 ]`;
    const freeze = `until ${twoConfigurations}; do sleep 0.1; done; kill -STOP $(pgrep -x caddy); systemctl stop steppe`;
    await Promise.all([machine.type(freeze), runExtra([`${DOMAIN}/late`], "-detach")]);
    const firstEndMs = await ruleEndMs();
    await until(async () => (await ruleEndMs()) > firstEndMs + 23_000, "renewals beyond the end of the agent's rule");
    const calls = desk.type(
      `for _ in $(seq 20); do (${curl(DOMAIN)} -o /dev/null -w '%{http_code}\\n' || true) & done; wait`,
    );
    const connections = async () => (await desk.type("ss -Htnp state established dport 443")).match(/"curl"/g)?.length;
    await until(async () => (await connections()) === 20, "the calls");
    await machine.type("kill -CONT $(pgrep -x caddy)");
    expect((await calls).trim().split("\n")).toEqual(Array(20).fill("200"));
    await reloadsEnd();
    await machine.type("systemctl start steppe");
    await site.cluster.waitUntilHealthy();
  }, 600_000);
});
