import type { Job } from "@steppe/structs";
import { useEffect, useMemo, useState } from "preact/hooks";

import { ActionDialog } from "../../components/dialog.js";
import { type JobName, rescheduleJob } from "../../data/job-requests.js";
import { restartJob, type RestartProgress } from "../../data/job-restart.js";
import { usePermissions } from "../../data/permissions.js";

/** Shown for a job that has allocations of its own, if the token may restart them. */
export function RestartButton({ job, name }: { job: Job; name: JobName }) {
  const [isOpen, setIsOpen] = useState(false);
  const isParent = job.Periodic !== null || (job.ParameterizedJob !== null && !job.Dispatched);
  const isAllowed = usePermissions(name.namespace).can("restartAllocation");
  return (
    <>
      {isAllowed && !isParent && !job.Stop && job.Status === "running" && (
        <button type="button" onClick={() => setIsOpen(true)}>
          Restart
        </button>
      )}
      {isOpen && <RestartDialog job={job} onClose={() => setIsOpen(false)} />}
    </>
  );
}

function RestartDialog({ job, onClose }: { job: Job; onClose: () => void }) {
  const [progress, setProgress] = useState<RestartProgress>();
  const closed = useMemo(() => new AbortController(), []);
  useEffect(() => () => closed.abort(), []);
  // A restart that was cancelled must not close a dialog that has been opened since.
  const run = () => restartJob(job, setProgress, closed.signal).then(() => closed.signal.aborted || onClose());
  return (
    <ActionDialog title={`Restart ${job.ID}?`} action="Restart the job" run={run} staysOpen onClose={onClose}>
      <p>
        The allocations restart in place, one at a time. Each must be healthy again before the next restarts. A group
        with one copy is down meanwhile.
      </p>
      <p>Keep this dialog open. If you close it, or an allocation fails, the rest are not restarted.</p>
      <p role="status">
        {progress !== undefined && (
          <>
            <b>
              {progress.done} of {progress.total} restarted.
            </b>{" "}
            Now: {progress.current}
          </>
        )}
      </p>
    </ActionDialog>
  );
}

/** A failed allocation cannot be restarted. This replaces it, as `steppe job eval -force-reschedule` does. */
export function RescheduleButton({ job: { ID: id, Namespace: namespace } }: { job: Job }) {
  const [isOpen, setIsOpen] = useState(false);
  if (!usePermissions(namespace).can("evaluateJob")) return null;
  return (
    <div>
      <button type="button" onClick={() => setIsOpen(true)}>
        Try again
      </button>
      {isOpen && (
        <ActionDialog
          title={`Try ${id} again?`}
          action="Replace them"
          run={() => rescheduleJob({ id, namespace })}
          onClose={() => setIsOpen(false)}
        >
          <p>New allocations of the same version take the place of the failed ones.</p>
        </ActionDialog>
      )}
    </div>
  );
}
