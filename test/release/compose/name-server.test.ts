// The host's programs run in a container's network, with its resolv.conf and hosts file.
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SERVICE = `{ image: "busybox:1", init: true, command: "httpd -f -p 8000 -h /app/uploads",
    deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } } }`;
const TEMPORARY = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
const NGINX = `daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; ${TEMPORARY.join(" ")} resolver 127.0.0.11; resolver_timeout 10s;
  server { listen 8080; location / { proxy_pass http://$arg_name:8000/logo; } } }`;
/** Each nginx is new, so it has cached nothing. */
const LOOKUPS = {
  glibc: "./gcc $0",
  musl: "./musl-gcc $0",
  Go: "./go $0",
  nginx: `nginx -p . -e stderr -c nginx.conf & trap "kill $!; wait" EXIT
    while kill -0 $! && ! ss -ltn | grep -q :8080; do sleep 0.05; done; curl -sf --noproxy '*' 127.0.0.1:8080?name=$0`,
};

const missing = missingForDockerMachine || missingPrograms("gcc", "musl-gcc", "go", "nginx", "dnsmasq", "ping");

unlessMissing(missing).describe("the name server at 127.0.0.11", () => {
  const machine = new DockerMachine();

  async function run(...services: string[]): Promise<void> {
    writeFileSync(machine.path("compose.yaml"), `services:${services.map((one) => `\n  ${one}: ${SERVICE}`).join("")}`);
    expect(await machine.steppe("job run compose.yaml")).toMatchObject({ code: 0, output: expect.any(String) });
  }

  function inProbe(script: string, name = "") {
    const [{ State, Mounts }] = JSON.parse(machine.docker("inspect", machine.containers("probe")[0]));
    const files = Mounts.filter(({ Destination }) => Destination.startsWith("/etc/"));
    const lines = [...files.map(({ Source, Destination }) => `mount --bind ${Source} ${Destination} || exit`), script];
    const command = [`--target=${State.Pid}`, "--net", "unshare", "--mount", "sh", "-c", lines.join("\n"), name];
    return spawnSync("nsenter", command, { cwd: machine.path(), encoding: "utf8" });
  }

  const failedLookups = (names = ["peer", "outside.test"]): string[] =>
    Object.entries(LOOKUPS).flatMap(([program, script]) =>
      names.flatMap((name) => (inProbe(script, name).status === 0 ? [] : `${name} with ${program}`)),
    );
  const serverPid = (): number => Number(/pid=(\d+)/.exec(inProbe("ss -lunp src 127.0.0.11").stdout)?.[1]);

  beforeAll(async () => {
    const source = fileURLToPath(new URL("../../support/containers/lookups", import.meta.url));
    for (const name of ["gcc", "musl-gcc"]) execFileSync(name, ["-o", machine.path(name), join(source, "lookup.c")]);
    const env = { ...process.env, CGO_ENABLED: "0" };
    execFileSync("go", ["build", "-o", machine.path("go"), join(source, "lookup.go")], { env });
    writeFileSync(machine.path("nginx.conf"), NGINX);
    await machine.start({ outsideName: "outside.test" });
    await run("peer", "probe");
  });

  afterAll(() => machine.stop());

  test("answers without the agent, while that starts, and with the names of the next agent", async () => {
    expect(failedLookups()).toEqual([]);
    expect(failedLookups(["added"])).toHaveLength(4);
    const pid = serverPid();
    await machine.killAgent();
    expect(failedLookups()).toEqual([]);
    machine.startAgent();
    await until(async () => {
      expect(failedLookups()).toEqual([]);
      return (await machine.steppe("node status")).output.includes("ready");
    }, "the agent");
    await run("peer", "probe", "added");
    expect([failedLookups(["added"]), serverPid()]).toEqual([[], pid]);
  });

  test("has addresses that answer a ping without a raw socket", () => {
    // The copy has no file capability.
    const ping = 'cp "$(command -v ping)" .; setpriv --bounding-set=-net_raw ./ping -c 1 -w 30 $0';
    expect(inProbe(ping, "peer")).toMatchObject({ status: 0, stderr: "" });
  });

  test.each(["SIGKILL", "SIGSTOP"])("is started again after %s", async (signal) => {
    const pid = serverPid();
    process.kill(pid, signal);
    await until(() => ![NaN, pid].includes(serverPid()), "another process");
    expect(failedLookups()).toEqual([]);
  });

  test("is started again with its names while no agent runs", async () => {
    await machine.killAgent();
    for (const signal of ["SIGKILL", "SIGTERM"]) {
      const pid = serverPid();
      process.kill(pid, signal);
      await until(() => ![NaN, pid].includes(serverPid()), "another process");
      expect(failedLookups()).toEqual([]);
    }
    machine.startAgent();
    await until(async () => (await machine.steppe("node status")).output.includes("ready"), "the agent");
  });

  test("is in the list of problems while it cannot start", async () => {
    const isListed = async () =>
      (await machine.steppe("cluster health")).output.includes("name server of the containers");
    const socket = readdirSync("/run/steppe-names").map((name) => join("/run/steppe-names", name))[0];
    rmSync(socket);
    mkdirSync(socket);
    await until(isListed, "the problem");
    rmSync(socket, { recursive: true });
    await until(async () => !(await isListed()), "its end");
    expect(failedLookups()).toEqual([]);
  });

  test("exits after the node's last container", async () => {
    const pid = String(serverPid());
    const isRunning = (): boolean => /^[^Z]/.test(spawnSync("ps", ["-o", "state=", pid], { encoding: "utf8" }).stdout);
    expect(isRunning()).toBe(true);
    await machine.steppe("job stop -purge shop");
    await until(() => !isRunning(), "the exit");
  });
});
