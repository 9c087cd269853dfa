import { afterAll, beforeAll, expect, test } from "@jest/globals";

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
    expect(await site.failuresSince(sinceMs)).toEqual([]);
    await machine.type("docker unpause $(docker ps -q -f name=^nginx-)");

    await machine.type(comeBack);
    await until(() => site.isComplete(), "the end of the old copies");
    await cluster.waitUntilHealthy();
    await until(async () => (await standbys()).length === 1 && (await standbys())[0] !== first, "a new standby");
    expect(await site.failuresSince(sinceMs)).toEqual([]);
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
      expect(await site.failuresSince(sinceMs)).toEqual([]);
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
