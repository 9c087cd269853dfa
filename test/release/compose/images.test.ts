import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const QUICK = "deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } }";
const SERVER = 'CMD ["sh", "-c", "trap exit TERM; sleep inf & wait"]';

unlessMissing(missingForDockerMachine).describe("the images of a Compose file", () => {
  const machine = new DockerMachine();

  /** Each of `services` is a line of YAML. */
  async function run(name: string, services: string[], { flags = "", code = 0 } = {}): Promise<string> {
    writeFileSync(machine.path("compose.yaml"), `name: ${name}\nservices:\n  ${services.join("\n  ")}\n`);
    const outcome = await machine.steppe(`job run ${flags} compose.yaml`.replace("  ", " "));
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  const only = (service: string, other = ""): Promise<string> =>
    until(() => {
      const ids = machine.containers(service);
      return ids.length === 1 && ids[0] !== other && ids[0];
    }, `one container of ${service}`);
  const inside = async (service: string, script: string): Promise<string> =>
    machine.docker("exec", await only(service), "sh", "-c", script).trim();

  async function crash(service: string): Promise<void> {
    const id = await only(service);
    machine.docker("kill", id);
    await only(service, id);
  }

  async function allocationsOf(job: string) {
    const { output } = await machine.steppe(`operator api /v1/job/${job}/allocations`);
    return JSON.parse(output).sort((a, b) => a.CreateIndex - b.CreateIndex);
  }

  const eventsOf = async (job: string, task: string): Promise<string> =>
    (await allocationsOf(job))
      .flatMap(({ TaskStates }) => TaskStates?.[task]?.Events ?? [])
      .map(({ DisplayMessage }) => DisplayMessage)
      .join("\n");

  const purge = async (job: string) => expect((await machine.steppe(`job stop -purge ${job}`)).code).toBe(0);

  beforeAll(() => machine.start());
  beforeEach(() => machine.startRegistry());
  afterEach(() => machine.stopRegistry());
  afterAll(() => machine.stop());

  test("a tag keeps its meaning through crashes and releases, without the registry, until a pull", async () => {
    const web = (keys = "") => [`web: { image: ${REGISTRY}/blog, ${QUICK}, ${keys} }`];
    const version = () => inside("web", "echo $VERSION");
    machine.push("blog:latest", "ENV VERSION=1", SERVER);
    expect(await run("blog", web())).toMatch(/web: \S+\/blog is sha256:/);
    machine.push("blog:latest", "ENV VERSION=2", SERVER);
    // Somebody else on the node gives the tag its new meaning.
    machine.docker("pull", `${REGISTRY}/blog`);
    await crash("web");
    expect(await version()).toBe("1");
    expect(await run("blog", web())).toContain('Job "blog" is unchanged');
    expect((await machine.steppe("job plan compose.yaml")).code).toBe(0);
    await machine.stopRegistry();
    await run("blog", web("environment: [A=1]"));
    expect(await version()).toBe("1");
    expect(await run("blog", web(), { flags: "-pull", code: 1 })).toMatch(/nothing was changed.*Failed to pull/);

    await machine.startRegistry();
    await run("blog", web(), { flags: "-pull" });
    expect(await version()).toBe("2");
    machine.push("blog:latest", "ENV VERSION=3", SERVER);
    await run("blog", web("pull_policy: always"));
    expect(await version()).toBe("3");
    expect(await run("blog", web("pull_policy: always"))).toContain('Job "blog" is unchanged');

    await machine.stopRegistry();
    await crash("web");
    const third = await only("web");
    expect((await machine.steppe("job revert blog 2")).code).toBe(0);
    await only("web", third);
    expect(await version()).toBe("2");
    await purge("blog");
  });

  test("a job file's `latest` reports a failed pull", async () => {
    machine.push("plain:latest", SERVER);
    machine.docker("pull", `${REGISTRY}/plain`);
    const Tasks = [{ Name: "plain", Driver: "docker", Config: { image: `${REGISTRY}/plain`, network_mode: "none" } }];
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID: "plain", TaskGroups: [{ Name: "g", Tasks }] }));
    await machine.stopRegistry();
    await machine.steppe("job run -detach job.json");
    await until(async () => (await eventsOf("plain", "plain")).includes("Task started"), "the start");
    expect(await eventsOf("plain", "plain")).toMatch(/Failed to pull.*The image that the node has is used/);
    await purge("plain");
  });

  test("a release that fails the image's HEALTHCHECK leaves the good copy", async () => {
    const check = `HEALTHCHECK --interval=1s --retries=1 CMD [ -z "$BROKEN" ]`;
    machine.push("tiny:1", check, SERVER);
    const web = (keys = "") => [`web: { image: "${REGISTRY}/tiny:1", expose: [80], ${QUICK}, ${keys} }`];
    await run("tiny", web());
    const good = await only("web");
    expect(await run("tiny", web("environment: [BROKEN=1]"), { code: 1 })).toContain("does not become healthy");
    expect(await only("web")).toBe(good);
    await run("tiny", web("environment: [BROKEN=1], healthcheck: { disable: true }"));
    await purge("tiny");
  });

  test("an image of any name keeps its VOLUMEs and host name, and gets its STOPSIGNAL", async () => {
    const script = "trap 'echo $VERSION >>/data/stops; exit' INT; sleep inf & wait";
    for (const version of [1, 2])
      machine.push(
        `team/store:${version}`,
        `ENV VERSION=${version}`,
        "VOLUME /data /var/log",
        "STOPSIGNAL SIGINT",
        `CMD ["sh", "-c", "${script}"]`,
      );
    const store = (version: number, name = "store") => [
      `${name}: { image: "${REGISTRY}/team/store:${version}", stop_grace_period: 2m, ${QUICK} }`,
    ];
    expect(await run("queue", store(1))).toContain("the image's VOLUME /data, so it gets a volume");
    const host = await inside("store", "echo 7 >/data/order; echo line >/var/log/own; hostname");
    await crash("store");
    expect(await inside("store", "cat /data/order /var/log/own; hostname")).toBe(`7\nline\n${host}`);

    const running = await only("store");
    expect(await run("queue", store(3), { code: 1 })).toMatch(/nothing was changed.*manifest unknown/);
    expect(await only("store")).toBe(running);
    await run("queue", store(2));
    expect(await inside("store", "cat /data/order /data/stops; hostname")).toBe(`7\n1\n${host}`);
    const events = await eventsOf("queue", "store");
    expect(events).toContain("Waiting 2m0s before force killing");
    // Both images were on the node before their allocations.
    expect(events).not.toContain("Downloading image");

    await run("queue", store(2, "renamed"));
    expect(await inside("renamed", "cat /data/order; hostname")).toBe(`7\n${host}`);
    await purge("queue");
    await until(() => !machine.docker("volume", "ls", "--quiet").includes("steppe-"), "no volume of an allocation");
  });

  test("a container finds the names and mounts that it has under Compose, also after the agent's restart", async () => {
    writeFileSync(machine.path("a.conf"), "own");
    const common = `image: "busybox:1", init: true, ${QUICK}`;
    // BusyBox listens only on an address, so the name is looked up first.
    const listen = "httpd -f -h /app/uploads -p $$(grep -m 1 -w peer /etc/hosts | cut -d ' ' -f 1):8000";
    await run("sees", [
      `peer: { ${common}, command: [sh, -c, "${listen}"] }`,
      // It has port 53 on all of its addresses.
      `probe: { ${common}, command: "httpd -f -p 53", user: "1000", sysctls: [net.ipv4.ip_unprivileged_port_start=0],
        volumes: ["./a.conf:/secrets:ro"], tmpfs: ["/own:uid=1000,mode=700,exec"] }`,
    ]);
    const lookUp = () => inside("probe", "nslookup -type=a peer 127.0.0.11 | grep '^Address: ' || true");
    const address = await inside("probe", "awk '/ peer / { print $1 }' /etc/hosts");
    expect(await lookUp()).toBe(`Address: ${address}`);
    expect(await inside("probe", "head -n 1 /etc/resolv.conf; wget -qO- http://sees-peer-1:8000/logo")).toBe(
      "nameserver 127.0.0.11\nof the image",
    );
    expect(await inside("probe", "cp /bin/busybox /own/cat; /own/cat /secrets")).toBe("own");
    await machine.killAgent();
    machine.startAgent();
    await until(async () => (await machine.steppe("node status")).output.includes("ready"), "the agent");
    expect(await lookUp()).toBe(`Address: ${address}`);
    await purge("sees");
  });

  test("a copied directory has its modes and links, and nothing of the version before on a sticky disk", async () => {
    const inDirectory = (script: string) => execFileSync("sh", ["-ec", script], { cwd: machine.path() });
    const service = `files: { image: "busybox:1", init: true, ${QUICK}, command: "httpd -f -p 8000",
      ports: ["18090:8000"], volumes: ["./tree:/tree:ro"] }`;
    const listing = async () =>
      (await inside("files", "cd /tree; stat -c '%N %a %u' *")).replaceAll("'", "").split("\n");
    inDirectory(`mkdir tree; echo a >outer; cd tree; install -m 600 -o 70 ../outer key; install -m 664 ../outer plain
      ln -s key near; ln -s /only/there far; ln -s ../outer outer`);
    await run("tree", [service]);
    const same = ["key 600 70", "near -> key 777 0", "outer 644 0"];
    expect(await listing()).toEqual(["far -> /only/there 777 0", ...same, "plain 644 0"]);
    inDirectory("mv -T tree/plain tree/far");
    await run("tree", [service]);
    expect(await listing()).toEqual(["far 644 0", ...same]);
    await purge("tree");
  });

  test("a script without `restart` runs once, and the run says what to write", async () => {
    const output = await run("once", ['seed: { image: "busybox:1", command: echo seeded }'], { code: 1 });
    expect(output).toContain('`restart: "no"` makes it a job that runs once');
    expect((await allocationsOf("once")).map(({ TaskStates }) => TaskStates.seed)).toMatchObject([
      { State: "pending", Restarts: 0 },
    ]);
    await purge("once");
  });

  test("a service without `restart` stays down after an exit with 0, but not after Docker's restart", async () => {
    const script = "trap 'exit 0' TERM USR1; sleep inf & wait";
    const worker = (release: number) => [
      `worker: { image: "busybox:1", command: [sh, -c, "${script}"], deploy: { update_config: { monitor: 1s } } }`,
      `other: { image: "busybox:1", command: [sh, -c, "${script}"], environment: [RELEASE=${release}], ${QUICK} }`,
    ];
    const finish = async (): Promise<void> => {
      for (const service of ["worker", "other"]) machine.docker("kill", "--signal=USR1", await only(service));
      await until(() => machine.containers("worker").length === 0, "the exit");
    };
    await run("seed", worker(1));
    const first = await only("worker");
    await machine.restartEngine();
    await only("worker", first);
    await until(async () => (await inside("worker", "pidof sleep || true")) !== "", "its signal handler");
    await finish();
    await until(async () => (await eventsOf("seed", "worker")).includes("is not restarted"), "its end");
    await machine.killAgent();
    machine.startAgent();
    await crash("other");
    expect(machine.containers("worker")).toEqual([]);
    // As `docker compose up` does, the next release starts it again.
    await run("seed", worker(2));
    await only("worker");
    await purge("seed");
  });

  test("the node's login also pulls `infra_image`", async () => {
    machine.push("pause:2", 'ENTRYPOINT ["sleep", "inf"]');
    await machine.stopRegistry();
    await machine.startRegistry("team:example");
    const config = machine.path("login.json");
    const logIn = (login: string) =>
      writeFileSync(config, JSON.stringify({ auths: { [REGISTRY]: { auth: btoa(login) } } }));
    logIn("team:wrong");
    await machine.configureDocker({ infra_image: `${REGISTRY}/pause:2`, auth: { config } });
    await run("private", ['idle: { image: "busybox:1", init: true, command: sleep inf }'], { flags: "-detach" });
    await until(async () => /Failed to pull.*pause:2/.test(await eventsOf("private", "idle")), "the refusal");
    logIn("team:example");
    await only("idle");
    await purge("private");
  });
});
