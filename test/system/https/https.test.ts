// The whole of HTTPS on one machine, with the real pebble and the real Caddy. The tests build on each other.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { DomainStatus } from "../../../packages/structs/src/index.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { endAgentAtIngressSteps } from "../../support/restarts/ingress.js";
import { IS_RELEASE } from "../../support/search.js";
import { until } from "../../support/until.js";
import { ADDRESS, ADDRESS_IPV6, beside, type Call, DIRECTORY, missingForSite, Site } from "../../support/https/site.js";

const SHOP = "shop.example.com";
const failures = (calls: readonly Call[]): string[] => calls.flatMap(({ error }) => error ?? []);
const distinct = (calls: readonly Call[], field: keyof Call) => new Set(calls.flatMap((call) => call[field] ?? []));

unlessMissing(missingForSite).describe("the ingress", () => {
  let site: Site;

  beforeAll(async () => {
    site = new Site();
    await site.start();
  });
  afterAll(() => site.stop());

  const setUp = (...flags: string[]) => site.steppe("setup", "ingress", ...flags);
  const domains = (job: string) => site.api<DomainStatus[]>(`/v1/job/${job}/domains`);
  const resolvers = async () => (await site.must("ss", "-lxp")).match(/(?<=resolver\.sock.*pid=)\d+/g) ?? [];
  const listeners = async () => (await site.must("ss", "-Hltn", "sport 443")).match(/\S+(?=:443 )/g) ?? [];
  const configurations = async () => (await listeners()).filter((address) => address === "*").length;
  const proxyFile = (name: string) => `${site.directory}/agent/alloc/*/caddy/secrets/ingress/${name}`;
  /** Waits until the proxy's configuration has the text, and no other one serves. */
  const reloaded = (text: string) =>
    until(async () => {
      const written = await site.must("sh", "-c", `cat ${proxyFile("caddy.json")}`);
      const isOnlyOne = (await listeners()).every((address) => address === "*" || written.includes(address));
      return written.includes(text) && isOnlyOne;
    }, `the reload for ${text}`);
  const dns = (action: string, body: object) =>
    site.must("curl", "-fsS", "-d", JSON.stringify(body), `127.0.0.1:8055/${action}`);

  function run(id: string, names: string[], { release = "1", count = 2, provider = "nomad" } = {}) {
    const job = `job "${id}" {
      update {
        min_healthy_time = "0s"
        healthy_deadline = "${release === "bad" ? "3s" : "5m"}"
        progress_deadline = "${release === "bad" ? "4s" : "6m"}"
        auto_revert      = true
      }
      group "web" {
        count          = ${count}
        shutdown_delay = "2s"
        network {
          port "http" {}
        }
        service {
          name     = "${id}"
          provider = "${provider}"
          port     = "http"
          https    = ${JSON.stringify(names)}
          check {
            type     = "http"
            path     = "/"
            interval = "1s"
            timeout  = "5s"
          }
        }
        task "web" {
          driver = "raw_exec"
          env { RELEASE = "${release}" }
          config {
            command = "${process.execPath}"
            args    = ["${beside("application.mjs")}"]
          }
          resources { memory = 100 }
        }
      }
    }`;
    return site.steppe("job", "run", site.file(`${id}.hcl`, job));
  }

  test("is set up in one command, which changes nothing if the authority is not trusted", async () => {
    const flags = ["-acme-directory", DIRECTORY];
    expect(await setUp(...flags)).toEqual({ code: 1, text: expect.stringMatching(/nothing was changed.*self-signed/) });
    const { code, text } = await setUp(...flags, "-acme-ca-file", site.file("pebble.pem"));
    expect(text).toContain("This accepts the authority's terms of service: data:text/plain");
    expect(text).toMatch(new RegExp(`serving +${ADDRESS} ${ADDRESS_IPV6}\n`));
    expect(text).not.toContain("Warning");
    expect(code).toBe(0);
  });

  test("serves a job's domain with a valid certificate when `job run` ends", async () => {
    const { code, text } = await run("shop", ["Shop.Example.com."]);
    expect(text).toMatch(/\nhttps:\/\/shop.example.com has a certificate that is valid until \S+\n/);
    expect(code).toBe(0);
    const forged = ["-H", "X-Forwarded-For: 10.9.9.9", "-H", "X-Forwarded-Proto: ftp"];
    const response = await until(async () => /^(.*)200$/.exec(await site.curl(`https://${SHOP}/`, ...forged))?.[1]);
    expect(JSON.parse(response).headers).toMatchObject({
      host: SHOP,
      "x-forwarded-for": ADDRESS,
      "x-forwarded-proto": "https",
      "x-forwarded-host": SHOP,
    });
    expect(await site.curl(`https://${SHOP}/`, "--connect-to", `::[${ADDRESS_IPV6}]:`)).toContain(`"${ADDRESS_IPV6}"`);
    expect(await site.curl(`http://${SHOP}/a?b={env.HOME}`, "-gi")).toMatch(
      /308.*: https:\/\/shop.example.com\/a\?b=\{env.HOME\}/s,
    );
    expect(await site.curl("http://other.example.com/")).toBe("No service has this domain.\n404");
    expect(await site.curl(`https://${SHOP}/`, "-H", "Host: other.example.com")).toBe(
      "No service has this domain.\n404",
    );
    expect(await site.curl("https://other.example.com/")).toMatch(/alert/);
    expect((await site.steppe("job", "status", "shop")).text).toMatch(
      /HTTPS\nDomain.*\nshop.example.com +valid +\S+Z +2\n/,
    );
  });

  test("gives the keys to no task that shares its network, and logs none", async () => {
    const { text } = await site.run("curl", "-sk", "-u", "steppe:guess", `https://127.0.0.1/?server_name=${SHOP}`);
    expect(text).toBe("No service has this domain.\n");
    const logs = await site.steppe("alloc", "logs", "-namespace=steppe-ingress", "-stderr", "-job", "ingress");
    expect(logs.text).toContain('"level"');
    // Caddy has had a handshake for an unknown name, for which it must not order a certificate itself.
    expect(logs.text).not.toMatch(/letsencrypt|obtain|"error"/);
    expect(logs.text + site.log("agent")).not.toMatch(/PRIVATE KEY|steppe:\w{64}/);
  });

  test("reports each domain's requests in the node's metrics, and outweighs the node's other tasks", async () => {
    await reloaded(`certificates/${SHOP}`);
    await site.curl(`https://${SHOP}/`);
    const metrics = await site.steppe("operator", "api", "/v1/metrics?format=prometheus");
    expect(metrics.text).toMatch(/^steppe_https_requests\{(?=.*code="200").*domain="shop.example.com".*\} [1-9]/m);
    const [{ NodeResources }] = await site.api("/v1/nodes?resources=true");
    const shares = await site.must("sh", "-c", "docker inspect -f '{{.HostConfig.CpuShares}}' $(docker ps -q)");
    expect(Number(shares)).toBe(NodeResources.Cpu.CpuShares);
  });

  // test/release/https runs the long scenarios too. Every run of CI has a release and a renewal in first-site.test.ts.
  if (!IS_RELEASE) return;

  test("loses no call in a release and in a bad one", async () => {
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await run("shop", [SHOP], { release: "2" })).toMatchObject({ code: 0 });
      expect(await run("shop", [SHOP], { release: "bad" })).toMatchObject({ code: 1 });
      await until(async () => (await domains("shop"))[0]?.Instances === 2, "the rollback");
    });
    expect(failures(calls)).toEqual([]);
    expect(distinct(calls, "release")).toEqual(new Set(["1", "2"]));
  });

  test("loses no call that begins after an instance has gone silent, or while the agent is away", async () => {
    const [{ Port }] = await site.api<[{ Port: number }]>("/v1/service/shop");
    const rule = ["INPUT", "-p", "tcp", "--syn", "--dport", String(Port), "-j", "DROP"];
    const calls = await site.whileCalling(SHOP, async (sofar) => {
      await site.kill("agent", "SIGKILL");
      await site.must("iptables", "-A", ...rule);
      const count = sofar.length;
      await until(() => sofar.length > count + 10, "calls");
      await site.must("iptables", "-D", ...rule);
      await site.startAgent();
    });
    expect(failures(calls)).toEqual([]);
  });

  test("notices no end of its agent", async () => {
    const proxyLog = async () =>
      (await site.steppe("alloc", "logs", "-namespace=steppe-ingress", "-stderr", "-job", "ingress")).text;
    const reloads = (text: string): number => text.split("admin endpoint disabled").length - 1;
    const before = await until(async () => reloads(await proxyLog()), "the proxy's log");
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await endAgentAtIngressSteps(site, SHOP)).toContain(`before replace ${SHOP}`);
    });
    expect(failures(calls)).toEqual([]);
    expect(await until(async () => reloads(await proxyLog()), "the proxy's log")).toBe(before);
  });

  test("has one resolver after those restarts, and loses no call when that is killed", async () => {
    const [first] = await until(async () => (await resolvers()).length === 1 && resolvers(), "one resolver");
    const calls = await site.whileCalling(SHOP, async () => {
      process.kill(Number(first), "SIGKILL");
      await until(async () => (await resolvers()).some((pid) => pid !== first), "a new resolver");
    });
    expect(failures(calls)).toEqual([]);
  });

  test("keeps serving a domain whose instances have just reset some requests", async () => {
    await Promise.all([1, 2, 3, 4].map(() => site.curl(`https://${SHOP}/reset`)));
    expect(await site.curl(`https://${SHOP}/`)).toMatch(/200$/);
  });

  test("says why a domain has no certificate, retries on request, and keeps WebSockets open meanwhile", async () => {
    const blog = "blog.example.com";
    await dns("add-a", { host: blog, addresses: ["127.0.0.2"] });
    const rule = ["INPUT", "-d", "127.0.0.2", "-p", "tcp", "-j", "REJECT", "--reject-with", "tcp-reset"];
    await site.must("iptables", "-A", ...rule);
    const work = async (): Promise<void> => {
      const { text } = await run("blog", [blog], { count: 0, provider: "consul" });
      expect(text).toMatch(/https:\/\/blog.example.com has no certificate: .*connection refused.*\n.*-retry blog/);
      expect((await site.steppe("job", "why", "blog")).text).toMatch(/connection refused.*next attempt is at/);
      await dns("clear-a", { host: blog });
      expect((await site.steppe("job", "domains", "-retry", "blog")).text).toMatch(/blog.example.com +valid/);
      await until(async () => (await site.curl(`https://${blog}/`)) === "No healthy instance serves this domain.\n503");
      await run("blog", [blog], { count: 1, provider: "consul" });
      await until(async () => (await site.curl(`https://${blog}/`)).endsWith("200"));
    };
    expect(failures(await site.whileCalling(SHOP, work, "websocket"))).toEqual([]);
  });

  test("replaces certificates without losing a call, for another directory and at two thirds of their life", async () => {
    const calls = await site.whileCalling(SHOP, async (sofar) => {
      await site.startAuthority(15);
      const directory = ["-acme-directory", `${DIRECTORY}?other`, "-acme-ca-file", site.file("pebble.pem")];
      expect(await setUp(...directory, "-detach")).toMatchObject({ code: 0 });
      await until(() => distinct(sofar, "serial").size >= 2, "the other authority's certificate");
      await site.startAuthority(3600);
      await until(async () => (await site.curl(`https://${SHOP}/`)).endsWith("200"), "a renewal with a new account");
    });
    expect(failures(calls)).toEqual([]);
    expect(distinct(calls, "serial").size).toBeGreaterThanOrEqual(3);
  });

  test("loses no call over IPv4 or IPv6 while another job gets a domain, its certificate and a path", async () => {
    const work = async (): Promise<void> => {
      await run("news", ["news.example.com"], { count: 0 });
      await reloaded("certificates/news.example.com");
      await run("news", ["news.example.com", `${SHOP}/news`], { count: 0 });
      await reloaded("/news/*");
    };
    const calls = await site.whileCalling(SHOP, async () => {
      expect(failures(await site.whileCalling(SHOP, work, "", ADDRESS_IPV6))).toEqual([]);
    });
    expect(failures(calls)).toEqual([]);
  });

  test("loses no call in a reload behind a firewall that names the node's address, and lets none past it", async () => {
    const rule = [
      "INPUT",
      "-d",
      ADDRESS_IPV6,
      "-p",
      "tcp",
      "--dport",
      "443",
      "-j",
      "REJECT",
      "--reject-with=tcp-reset",
    ];
    // The agent reads the firewall before a reload, and the last test's diversion outlasts its listeners by a moment.
    await until(async () => !(await site.must("ip6tables-save")).includes("--datestart"), "the end of the diversion");
    await site.must("ip6tables", "-A", ...rule);
    const work = async (): Promise<void> => {
      await setUp("-access-log", "-detach");
      await reloaded("skip_hosts");
    };
    const calls = await site.whileCalling(SHOP, async () => {
      const forbidden = await site.whileCalling(SHOP, work, "", ADDRESS_IPV6);
      expect(failures(forbidden)).toHaveLength(forbidden.length);
    });
    await site.must("ip6tables", "-D", ...rule);
    expect(failures(calls)).toEqual([]);
  });

  test("loses no call in `alloc restart`, and lets a call wait after a crash", async () => {
    const [{ ID }] = await site.api<[{ ID: string }]>("/v1/job/ingress/allocations?namespace=steppe-ingress");
    const container = async () => (await site.must("docker", "ps", "-q")).trim();
    const old = await container();
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await site.steppe("alloc", "restart", "-namespace=steppe-ingress", ID)).toMatchObject({ code: 0 });
      await until(async () => !["", old].includes(await container()), "the new container");
    });
    expect(failures(calls)).toEqual([]);
    await site.must("docker", "kill", await container());
    expect(await site.curl(`https://${SHOP}/`)).toMatch(/200$/);
  });

  test("loses no call while a new version replaces the proxy", async () => {
    const before = await site.must("docker", "ps", "-q");
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await setUp("-memory", "300")).toMatchObject({ code: 0 });
    });
    expect(await site.must("docker", "ps", "-q")).not.toContain(before);
    expect(failures(calls)).toEqual([]);
  });

  test("loses no call while two proxies share the ports, because the agent has died in a replacement", async () => {
    const newest = async () => (await site.must("docker", "ps", "-ql")).trim();
    const old = await newest();
    const command = setUp("-memory", "320", "-detach");
    await until(async () => (await newest()) !== old, "the new container");
    await site.kill("agent", "SIGKILL");
    await Promise.all([command, site.must("docker", "start", await newest())]);
    await until(async () => (await configurations()) === 2, "both");
    const calls = await site.whileCalling(SHOP, (sofar) => until(() => sofar.length > 100, "calls"));
    await site.startAgent();
    expect(failures(calls)).toEqual([]);
    expect(await setUp()).toMatchObject({ code: 0 });
  });

  test("keeps its proxy, and loses no call, if the new image cannot be pulled", async () => {
    const before = await site.must("docker", "ps", "-q");
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await setUp("-image", "127.0.0.1:9/absent")).toMatchObject({ code: 1 });
      expect(await setUp()).toMatchObject({ code: 0 });
    });
    expect([await site.must("docker", "ps", "-q"), failures(calls)]).toEqual([before, []]);
  });

  test("loses no call while a version that cannot start is reverted", async () => {
    await site.must("sh", "-c", "tar -c -T /dev/null | docker import - caddy:empty");
    const calls = await site.whileCalling(SHOP, async () => {
      const before = await site.must("docker", "ps", "-q");
      // The second flag reloads the old proxy, which must not take its own new listener for its successor's.
      expect(await setUp("-image", "caddy:empty", "-access-log=false")).toMatchObject({ code: 1 });
      await until(async () => !(await site.must("docker", "ps", "-q")).includes(before), "the old proxy's end");
      expect(await setUp()).toMatchObject({ code: 0 });
    });
    expect(failures(calls)).toEqual([]);
  });

  test("loses no call while an image that runs as another user replaces the proxy", async () => {
    // The official image gives Caddy the capability instead.
    await site.must("sysctl", "net.ipv4.ip_unprivileged_port_start=80");
    const image = `tar -C "$0" -c . | docker import -c "ENV PATH=/bin" -c "USER 1000" - caddy:user`;
    await site.must("sh", "-c", image, site.file("image"));
    const calls = await site.whileCalling(SHOP, async () => {
      expect(await setUp("-image", "caddy:user")).toMatchObject({ code: 0 });
    });
    expect(await site.must("ss", "-Hlte", "sport 443")).toMatch(/^(.* uid:1000 .*\n)+$/);
    expect(failures(calls)).toEqual([]);
  });

  test("stays on a drained node, and stops with -destroy", async () => {
    expect(await site.steppe("node", "drain", "-enable", "-self", "-yes", "-force")).toMatchObject({ code: 0 });
    await until(async () => (await site.curl(`https://${SHOP}/`)) === "No healthy instance serves this domain.\n503");
    await until(async () => (await site.curl(`http://${ADDRESS}/.well-known/steppe/health`)) === "503");
    expect(await setUp("-destroy", "-yes")).toMatchObject({ code: 0 });
    await until(async () => /Couldn't connect|Failed to connect/.test(await site.curl(`https://${SHOP}/`)));
    await until(async () => (await resolvers()).length === 0, "the resolver's exit");
    expect(await site.must("sh", "-c", "ip link; iptables-save; ip6tables-save")).not.toMatch(/steppe-https/i);
    expect((await domains("shop"))[0]).toMatchObject({
      State: "valid",
      Problem: expect.stringContaining("no ingress"),
    });
  });
});
