// Jobs of shell scripts for tests with real processes, and the means to see which of their processes exist.
import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { until } from "../until.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));

/** Runs the `steppe` command against an agent. */
export const steppeAt = (cluster, name, ...words) =>
  promisify(execFile)(process.execPath, [STEPPE, ...words], {
    env: { ...process.env, NOMAD_ADDR: `http://${cluster.agent(name).http}` },
  });

/** A job whose one task notes its process ID and sleeps. `task` and `group` are further blocks in HCL. */
export const sleepingJob = (cluster, id, { task = "", group = "" } = {}) => `job "${id}" {
  group "g" {
    ${group}
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $$ >> ${join(cluster.directory, `${id}.pids`)}; exec sleep 3000"]
      }
      resources {
        cpu    = 20
        memory = 16
      }
      ${task}
    }
  }
}`;

/** Registers a job file through a server, as soon as there is a leader. */
export async function runJob(cluster, server, JobHCL) {
  const body = { JobHCL, Canonicalize: true };
  const Job = await until(() => cluster.json(server, "/v1/jobs/parse", { method: "PUT", body }), `${server} to listen`);
  await until(() => cluster.json(server, "/v1/jobs", { method: "PUT", body: { Job } }), "the job to be registered");
}

/** The IDs of all processes that a `sleepingJob` has ever had. */
export function startedPids(cluster, id) {
  const file = join(cluster.directory, `${id}.pids`);
  return existsSync(file) ? readFileSync(file, "utf8").trim().split("\n").filter(Boolean).map(Number) : [];
}

export const livingPids = (cluster, id) => startedPids(cluster, id).filter(isRunning);

function isRunning(pid) {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

/** Resolves with the job's allocation once the servers count it as running. */
export const runningAllocation = (cluster, server, id) =>
  until(async () => {
    const allocations = await cluster.json(server, `/v1/job/${id}/allocations`);
    return allocations.find(({ ClientStatus, DesiredStatus }) => ClientStatus === "running" && DesiredStatus === "run");
  }, `job ${id} to run`);

export const putVariable = (cluster, server, path, value) =>
  until(
    () => cluster.json(server, `/v1/var/${path}`, { method: "PUT", body: { Items: { value } } }),
    `${path} to be set`,
  );
