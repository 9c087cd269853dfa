// From the start of `job run` until the job's web server responds, as a process and as a container.
import { until } from "../api.mjs";
import { requestOnce } from "../connection.mjs";
import { describeNode } from "../node-agents.mjs";
import { BUSYBOX, IMAGE, missingBusybox, missingEngine } from "./engine.mjs";
import { missingRoot, rawExec } from "./site.mjs";
import { durationMs, medianOf } from "./timing.mjs";

const POLL_MS = 5;

/** Serves the task's own directory, with a file that has the job's name. */
const serverArguments = (port) => [
  "sh",
  "-c",
  `cd $NOMAD_TASK_DIR && echo $NOMAD_JOB_NAME > name && exec $0 httpd -f -p 127.0.0.1:${port}`,
];

const containerTask = (port) => `
  driver = "docker"
  config {
    image        = "${IMAGE}"
    network_mode = "host"
    command      = "/bin/busybox"
    args         = ${JSON.stringify([...serverArguments(port), "/bin/busybox"])}
  }
  # The first process of a container ignores signals that it does not handle.
  kill_signal = "SIGKILL"`;

export const hostProcess = {
  name: "process",
  label: () => "`job run` until a process serves",
  missing: () => missingRoot() ?? missingBusybox(),
  measure: (site, { samples }) =>
    timeToServe(site, samples, "process", (port) => rawExec(BUSYBOX, ...serverArguments(port), BUSYBOX)),
};

export const container = {
  name: "container",
  label: () => "`job run` until a container serves",
  missing: () => missingRoot() ?? missingEngine(),
  measure: (site, { samples }) => timeToServe(site, samples, "container", containerTask),
};

function timeToServe(site, samples, kind, taskFor) {
  const { port } = describeNode(site.cluster, site.nodes.length);
  const servedName = () =>
    requestOnce(`http://127.0.0.1:${port}`, "GET", "/name").then(
      ({ body }) => body.trim(),
      () => undefined,
    );
  return medianOf(samples, async (index) => {
    const id = `${kind}-${index}`;
    const file = site.writeJob(id, { task: taskFor(port) });
    const serves = async () => (await servedName()) === id;
    const [ms] = await Promise.all([
      durationMs(() => until(`a response of ${id}`, serves, { intervalMs: POLL_MS })),
      site.command("job", "run", "-detach", file),
    ]);
    await site.stopJob(id);
    return ms;
  });
}
