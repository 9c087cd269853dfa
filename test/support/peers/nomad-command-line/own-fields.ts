import { expect } from "@jest/globals";

import type { NomadCommand } from "./nomad-command.js";

const TASK = { Name: "t", Driver: "mock_driver" };

/** The constraint keeps the jobs from running. */
const JOBS = [
  {
    dropped: "depends_on, start_first, resource, pre_stop, a port's count",
    job: { ID: "own-service", DependsOn: [{ Job: "web" }] },
    group: {
      Migrate: { StartFirst: true },
      Networks: [{ DynamicPorts: [{ Label: "range", Count: 2 }] }],
      Tasks: [{ ...TASK, PreStop: { Command: "/bin/true" }, Resources: { Custom: [{ Name: "seat", Count: 1 }] } }],
    },
  },
  {
    dropped: "max_running, max_run_duration",
    job: { ID: "own-batch", Type: "batch", ParameterizedJob: { MaxRunning: 1 } },
    group: { MaxRunDuration: 60e9, Tasks: [TASK] },
  },
];

/** What the command does to the fields that it does not know. */
export async function ownFields(nomad: NomadCommand): Promise<void> {
  for (const { dropped, job, group } of JOBS) {
    const Job = { ...job, Datacenters: ["nowhere"], TaskGroups: [{ Name: "g", ...group }] };
    const request = {
      method: "PUT",
      headers: { "X-Nomad-Token": nomad.env["NOMAD_TOKEN"]! },
      body: JSON.stringify({ Job }),
    };
    expect(await (await fetch(`${nomad.env["NOMAD_ADDR"]}/v1/jobs`, request)).text()).toContain("JobModifyIndex");
    nomad.write("read.json", await nomad.expect(`job inspect ${job.ID}`));
    const warning = `this version removes ${dropped}. `;
    expect((await nomad.run("job plan -json read.json")).text).toContain(warning);
    await nomad.expect("job run -detach -json read.json", warning);
    await nomad.expect(`job revert -detach ${job.ID} 0`);
    // The warning comes again only if the revert has brought all fields back.
    expect((await nomad.run("job plan -json read.json")).text).toContain(warning);
    await nomad.expect(`job stop -detach -yes -purge ${job.ID}`);
  }
}
