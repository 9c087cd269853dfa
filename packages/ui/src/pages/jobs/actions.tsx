import type { Job } from "@steppe/structs";
import { useState } from "preact/hooks";

import { ActionDialog } from "../../components/dialog.js";
import { dispatchJob, type JobName, launchJob, stopJob } from "../../data/job-requests.js";
import { startJob } from "../../data/job-source.js";
import { paths } from "../../paths.js";
import { navigate } from "../../router.js";

interface Props {
  readonly name: JobName;
  readonly onClose: () => void;
}

export function StopDialog({ job, name, onClose }: Props & { job: Job }) {
  const runsOnce = Boolean(job.ParentID) || (job.Type.endsWith("batch") && !job.Periodic && !job.ParameterizedJob);
  const [purge, setPurge] = useState(false);
  const run = async (): Promise<void> => {
    await stopJob(name, purge);
    if (purge) navigate(paths.jobs);
  };
  return (
    <ActionDialog title={`Stop ${name.id}?`} action="Stop the job" danger run={run} onClose={onClose}>
      <p>
        All its allocations stop. You can start the job again for {runsOnce ? "4 hours" : "90 days"}, or for as long as
        a<code> job_gc_threshold</code> of the servers says. Then it is deleted.
      </p>
      <label class="check">
        <input type="checkbox" checked={purge} onChange={(event) => setPurge(event.currentTarget.checked)} />
        <span>Also delete the job with all its versions. This cannot be undone.</span>
      </label>
    </ActionDialog>
  );
}

export function StartDialog({ job, onClose }: { job: Job; onClose: () => void }) {
  return (
    <ActionDialog title={`Start ${job.ID}?`} action="Start the job" run={() => startJob(job)} onClose={onClose}>
      <p>This runs its last version again.</p>
    </ActionDialog>
  );
}

export function LaunchDialog({ name, onClose }: Props) {
  return (
    <ActionDialog title={`Launch ${name.id} now?`} action="Launch" run={() => launchJob(name)} onClose={onClose}>
      <p>It runs once now. The schedule stays the same.</p>
    </ActionDialog>
  );
}

/** The dialog for the metadata and payload of a dispatch. */
export function DispatchDialog({ job, name, onClose }: Props & { job: Job }) {
  const { MetaRequired: required, MetaOptional: optional, Payload: payloadRule } = job.ParameterizedJob ?? {};
  const [meta, setMeta] = useState<Record<string, string>>({});
  const [payload, setPayload] = useState("");
  const fields = [...(required ?? []), ...(optional ?? [])];
  const run = async (): Promise<void> => {
    const given = Object.fromEntries(Object.entries(meta).filter(([, value]) => value !== ""));
    const { DispatchedJobID: id } = await dispatchJob(name, given, payload);
    navigate(paths.job(id, name.namespace));
  };
  return (
    <ActionDialog title={`Dispatch ${name.id}`} action="Dispatch" run={run} onClose={onClose}>
      {fields.map((field) => (
        <label class="field" key={field}>
          <span>
            {field} {required?.includes(field) ? "" : <small class="muted">optional</small>}
          </span>
          <input
            value={meta[field] ?? ""}
            required={required?.includes(field) === true}
            onInput={(event) => setMeta({ ...meta, [field]: event.currentTarget.value })}
          />
        </label>
      ))}
      {payloadRule !== "forbidden" && (
        <label class="field">
          <span>Payload {payloadRule === "required" ? "" : <small class="muted">optional</small>}</span>
          <textarea
            class="mono"
            rows={6}
            value={payload}
            required={payloadRule === "required"}
            onInput={(event) => setPayload(event.currentTarget.value)}
          />
        </label>
      )}
    </ActionDialog>
  );
}
