import type { JobRun, JobRunOutput } from "@steppe/structs";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { Facts } from "../../components/page.js";
import { Loading, Problem } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { type Failure, failureOf } from "../../data/failure.js";
import { readRunOutput } from "../../data/job-history.js";
import { usePermissions } from "../../data/permissions.js";
import { duration, shortTime, withoutTerminalCodes } from "../../format.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";

/** In nanoseconds; 0 for a run that has not started or not ended. */
export const durationOf = ({ StartTime, FinishTime }: JobRun): number =>
  StartTime > 0 && FinishTime > 0 ? FinishTime - StartTime : 0;

export const durationText = (run: JobRun): string =>
  run.StartTime > 0 && run.FinishTime > 0 ? duration(durationOf(run)) : "–";

const NO_OUTPUT: Readonly<Record<string, string>> = {
  none: "It has no output: its task did not start, or has its logs disabled.",
  pending: "Its output has not been read from its node yet.",
  unavailable: "Its output could not be read from its node.",
};

/** Everything that is remembered of a finished run. */
export function RunDetails({ run }: { run: JobRun }) {
  const target = run.ChildID === "" ? paths.allocation(run.AllocID) : paths.job(run.ChildID, run.Namespace);
  return (
    <div class="stack run-details">
      {run.Reason !== "" && (
        <p>
          <strong>{run.Reason}</strong>
        </p>
      )}
      <Facts
        facts={[
          ["Run", run.IsCollected ? run.ID : <Link to={target}>{run.ID}</Link>],
          ["Status", <Status value={run.Status} />],
          ["Exit code", run.ExitCode ?? "–"],
          ["Started", shortTime(run.StartTime) || "–"],
          ["Took", durationText(run)],
          ["Node", run.NodeName || "–"],
          ...Object.entries(run.Meta).map(([name, value]) => [`meta.${name}`, value] as const),
        ]}
      />
      {run.Status === "failed" && <Output key={`${run.ID} ${run.AllocID}`} run={run} />}
    </div>
  );
}

function Output({ run }: { run: JobRun }) {
  const { isKnown, can } = usePermissions(run.Namespace);
  const isReadable = run.OutputStatus === "stored" && can("getJobRunOutput");
  const [output, setOutput] = useState<JobRunOutput>();
  const [failure, setFailure] = useState<Failure>();
  useEffect(() => {
    const abort = new AbortController();
    if (isReadable)
      readRunOutput(run, abort.signal).then(setOutput, (error) => abort.signal.aborted || setFailure(failureOf(error)));
    return () => abort.abort();
  }, [isReadable]);
  if (run.OutputStatus !== "stored") return <p class="muted">{NO_OUTPUT[run.OutputStatus]}</p>;
  if (isKnown && !isReadable) return <p class="muted">Your token needs the capability read-logs to show its output.</p>;
  if (failure !== undefined) return <Problem failure={failure} title="Its output cannot be shown" />;
  if (output === undefined) return <Loading />;
  if (output.Stdout + output.Stderr === "") return <p class="muted">Task {run.Task} wrote nothing.</p>;
  return (
    <>
      <Stream title={`The end of stderr of task "${run.Task}"`} text={output.Stderr} />
      <Stream title={`The end of stdout of task "${run.Task}"`} text={output.Stdout} />
    </>
  );
}

function Stream({ title, text }: { title: string; text: string }) {
  const box = useRef<HTMLPreElement>(null);
  useLayoutEffect(() => box.current?.scrollTo({ top: box.current.scrollHeight }), [text]);
  if (text === "") return null;
  return (
    <figure class="run-output">
      <figcaption class="muted">{title}</figcaption>
      <pre class="code" tabIndex={0} role="group" aria-label={title} ref={box}>
        <code>{withoutTerminalCodes()(text).trimEnd()}</code>
      </pre>
    </figure>
  );
}
