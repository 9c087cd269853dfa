// What happens to a service with many copies: a drain, a rolling update, and a changed variable in its templates.
// The jobs ask for no waiting: a copy is healthy as soon as its task runs.
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { checkedPut, until } from "../api.mjs";
import { processTree } from "../processes.mjs";
import { missingRoot, rawExec } from "./site.mjs";
import { durationMs, medianOf } from "./timing.mjs";

const COPIES = "copies";
const TEMPLATES = "templates";
const VARIABLE = `nomad/jobs/${TEMPLATES}`;
const FILES = ["local/first", "local/second"];
const POLL = { intervalMs: 20 };

export const drain = {
  name: "drain",
  label: ({ copies }) => `\`node drain\` of ${copies} allocations`,
  missing: missingRoot,
  async measure(site, sizes) {
    const [from, to] = site.nodes;
    await setEligibility(site, to, "ineligible");
    await startCopies(site, sizes);
    await setEligibility(site, to, "eligible");
    expectCount("tasks before the drain", taskProcesses([from]).length, sizes.copies);
    const ms = await durationMs(async () => {
      await site.command("node", "drain", "-enable", "-yes", from.id);
      await untilRunning(site, COPIES, sizes, ({ NodeID }) => NodeID === to.id);
    });
    expectCount("tasks on the drained node", taskProcesses([from]).length, 0);
    await untilTasksRun([to], sizes);
    await setEligibility(site, from, "eligible");
    return ms;
  },
};

export const update = {
  name: "update",
  label: ({ copies }) => `\`job run\` of a rolling update of ${copies} copies`,
  missing: missingRoot,
  async measure(site, sizes) {
    // After the drain, the job already runs.
    await startCopies(site, sizes);
    const before = taskProcesses(site.nodes);
    const file = writeCopies(site, COPIES, sizes, 'env { RELEASE = "2" }');
    const ms = await durationMs(() => site.command("job", "run", file));
    const { Status, JobVersion } = await site.get(`/v1/job/${COPIES}/deployment`);
    if (Status !== "successful" || JobVersion === 0) throw new Error(`version ${JobVersion} is ${Status}`);
    await untilTasksRun(site.nodes, sizes);
    expectCount("tasks of the old version", taskProcesses(site.nodes).filter((pid) => before.includes(pid)).length, 0);
    await site.stopJob(COPIES);
    return ms;
  },
};

export const variable = {
  name: "variable",
  label: ({ copies }) => `a changed variable until ${copies * FILES.length} files have it`,
  missing: missingRoot,
  async measure(site, sizes) {
    const write = (value) => checkedPut(site.address, `/v1/var/${VARIABLE}`, { Path: VARIABLE, Items: { value } });
    await write("first");
    await site.command("job", "run", "-detach", writeCopies(site, TEMPLATES, sizes, FILES.map(template).join("\n")));
    const files = (await untilRunning(site, TEMPLATES, sizes)).flatMap(({ ID, NodeID }) => {
      const { dataDir } = site.nodes.find(({ id }) => id === NodeID);
      return FILES.map((file) => join(dataDir, "alloc", ID, "t", file));
    });
    return medianOf(sizes.slowSamples, (index) =>
      durationMs(async () => {
        await write(`value-${index}`);
        await untilAllHave(files, `value-${index}`);
      }),
    );
  },
};

const template = (destination) => `
  template {
    destination = "${destination}"
    data        = "{{ with nomadVar \\"${VARIABLE}\\" }}{{ .value }}{{ end }}"
    change_mode = "noop"
    wait {
      min = "0s"
      max = "0s"
    }
  }`;

function writeCopies(site, id, { copies, parallel }, moreOfTask = "") {
  const pace = `{
    max_parallel     = ${parallel}
    health_check     = "task_states"
    min_healthy_time = "0s"
  }`;
  const group = `count = ${copies}\nupdate ${pace}\nmigrate ${pace}`;
  return site.writeJob(id, { group, task: `${rawExec("/bin/sleep", "3600")}\n${moreOfTask}` });
}

async function startCopies(site, sizes) {
  await site.command("job", "run", "-detach", writeCopies(site, COPIES, sizes));
  const isDeployed = async () => (await site.get(`/v1/job/${COPIES}/deployment`))?.Status === "successful";
  await until("the first deployment", isDeployed);
  await untilTasksRun(site.nodes, sizes);
}

/** Waits until all copies run and no other allocation of the job does, and returns them. */
function untilRunning(site, id, { copies }, isWanted = () => true) {
  const allRunning = async () => {
    const live = await site.liveAllocations(id);
    return live.length === copies && live.every((one) => one.ClientStatus === "running" && isWanted(one)) && live;
  };
  return until(`${copies} running allocations of ${id}`, allRunning, POLL);
}

/** Each file is read until it has the value, so that polling costs little. */
async function untilAllHave(files, value) {
  for (const file of files)
    await until(`${value} in ${file}`, () => readFileSync(file, "utf8") === value, { intervalMs: 2 });
}

const setEligibility = (site, { id }, Eligibility) =>
  checkedPut(site.address, `/v1/node/${id}/eligibility`, { NodeID: id, Eligibility });

/** The process IDs of the tasks of these nodes. */
const taskProcesses = (nodes) =>
  nodes
    .flatMap((node) => processTree(node.process.pid))
    .filter(({ name }) => name === "sleep")
    .map(({ pid }) => pid);

const untilTasksRun = (nodes, { copies }) => until(`${copies} processes`, () => taskProcesses(nodes).length === copies);

function expectCount(what, found, expected) {
  if (found !== expected) throw new Error(`${found} ${what} instead of ${expected}`);
}
