import type { Evaluation, EvaluationStub } from "@steppe/structs";

import { Allocations } from "../../components/allocations.js";
import { outcomeOf } from "../../components/evaluations.js";
import { NodeLink } from "../../components/node-link.js";
import { Card, Facts, Page } from "../../components/page.js";
import { PlacementFailure } from "../../components/placement-failure.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { Status } from "../../components/status.js";
import { Ago } from "../../components/time.js";
import { useLive, useLiveList } from "../../data/live.js";
import type { AllocationRow } from "../../data/rows.js";
import { shortId } from "../../format.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";

/** The page of an evaluation: its trigger, its outcome and its follow-ups. */
export function EvaluationPage({ name: id }: { name: string }) {
  const evaluation = useLive<Evaluation>({ path: `/v1/evaluation/${id}`, topics: ["Evaluation"], about: id });
  const { value } = evaluation;
  return (
    <Page
      title={value === undefined ? `Evaluation ${shortId(id)}` : `Evaluation of ${value.JobID}`}
      crumbs={[["Evaluations", paths.evaluations]]}
      aside={
        value && (
          <>
            <Status value={value.Status} />
            <code class="muted">{shortId(id)}</code>
          </>
        )
      }
      actions={
        value && (
          <Link to={paths.job(value.JobID, value.Namespace)} class="button">
            See the job
          </Link>
        )
      }
    >
      <WhenLoaded live={evaluation}>{(row) => <Details evaluation={row} />}</WhenLoaded>
    </Page>
  );
}

function Details({ evaluation }: { evaluation: Evaluation }) {
  const failed = Object.entries(evaluation.FailedTGAllocs ?? {});
  return (
    <div class="stack">
      {failed.length > 0 && (
        <Card title="Why it was not placed">
          <div class="inside stack">
            {failed.map(([group, metric]) => (
              <PlacementFailure
                key={group}
                group={group}
                metric={metric}
                queued={evaluation.QueuedAllocations?.[group]}
              />
            ))}
            <WhatNext evaluation={evaluation} />
          </div>
        </Card>
      )}
      {Boolean(evaluation.AwaitedJobs?.length || evaluation.AwaitedDisks?.length) && (
        <Awaited evaluation={evaluation} />
      )}
      <Card title="About">
        <div class="inside">
          <Facts facts={factsOf(evaluation)} />
        </div>
      </Card>
      <Related evaluation={evaluation} />
      <Placed evaluation={evaluation} />
    </div>
  );
}

/** After a placement failure, explains what the scheduler does next and what the user can do. */
function WhatNext({ evaluation }: { evaluation: Evaluation }) {
  const { BlockedEval: blocked, Status: status } = evaluation;
  return (
    <p>
      {status === "blocked" || blocked ? (
        <>
          It is tried again as soon as a node comes or frees room
          {blocked ? (
            <>
              {" "}
              (evaluation <EvaluationLink id={blocked} />)
            </>
          ) : null}
          .{" "}
        </>
      ) : null}
      <Link to={paths.job(evaluation.JobID, evaluation.Namespace)}>The job</Link> says what is missing now, and the
      smallest change that helps.
    </p>
  );
}

function Awaited({ evaluation }: { evaluation: Evaluation }) {
  return (
    <Card title="What it waits for">
      <ul class="lines">
        {(evaluation.AwaitedJobs ?? []).map((awaited) => (
          <li key={`${awaited.TaskGroup} ${awaited.JobID} ${awaited.Group}`}>
            <b>{awaited.TaskGroup}</b>
            <span class="muted">{awaited.Reason}</span>
            <Link to={paths.job(awaited.JobID, awaited.Namespace)}>{awaited.JobID}</Link>
          </li>
        ))}
        {(evaluation.AwaitedDisks ?? []).map(({ TaskGroup, NodeID, Reason }) => (
          <li key={TaskGroup}>
            <b>{TaskGroup}</b>
            <span class="muted">A copy {Reason}</span>
            <Link to={paths.node(NodeID)}>{shortId(NodeID)}</Link>
          </li>
        ))}
      </ul>
    </Card>
  );
}

const EvaluationLink = ({ id }: { id: string }) => (
  <Link to={paths.evaluation(id)} class="mono">
    {shortId(id)}
  </Link>
);

function factsOf(evaluation: Evaluation): Parameters<typeof Facts>[0]["facts"] {
  const { NodeID, DeploymentID, StatusDescription, PreviousEval, NextEval, BlockedEval, WaitUntil } = evaluation;
  const kin = [
    ["Follows", PreviousEval],
    ["Followed by", NextEval],
    ["Waits as", BlockedEval],
  ] as const;
  return [
    ["ID", <code>{evaluation.ID}</code>],
    ["Triggered by", evaluation.TriggeredBy],
    ["Result", outcomeOf(evaluation) || "–"],
    ...(StatusDescription ? [["Status", StatusDescription] as const] : []),
    ["Scheduler", evaluation.Type],
    ["Priority", evaluation.Priority],
    ["Namespace", evaluation.Namespace],
    ...(NodeID ? [["Node", <NodeLink id={NodeID} />] as const] : []),
    ...(DeploymentID
      ? [
          [
            "Deployment",
            <Link to={paths.job(evaluation.JobID, evaluation.Namespace, "deployments")}>{shortId(DeploymentID)}</Link>,
          ] as const,
        ]
      : []),
    ...kin.flatMap(([name, id]) => (id ? [[name, <EvaluationLink id={id} />] as const] : [])),
    ...(WaitUntil ? [["Waits until", <Ago time={WaitUntil} />] as const] : []),
    ["Created", <Ago time={evaluation.CreateTime} />],
    ["Changed", <Ago time={evaluation.ModifyTime} />],
  ];
}

/** The previous and follow-up evaluations. */
function Related({ evaluation }: { evaluation: Evaluation }) {
  const related = useLive<{ RelatedEvals?: EvaluationStub[] | null }>({
    path: `/v1/evaluation/${evaluation.ID}?related=true`,
    topics: ["Evaluation"],
    about: evaluation.JobID,
  }).value?.RelatedEvals;
  if (!related || related.length === 0) return null;
  return (
    <Card title="Related evaluations">
      <ul class="lines">
        {[...related]
          .sort((a, b) => a.CreateIndex - b.CreateIndex)
          .map((one) => (
            <li key={one.ID}>
              <span>
                <EvaluationLink id={one.ID} />
              </span>
              <span class="muted">
                {one.TriggeredBy} · <Ago time={one.ModifyTime} />
              </span>
              <Status value={one.Status} />
            </li>
          ))}
      </ul>
    </Card>
  );
}

function Placed({ evaluation }: { evaluation: Evaluation }) {
  const rows = useLiveList<AllocationRow>({
    path: `/v1/evaluation/${evaluation.ID}/allocations`,
    list: "allocations",
    topics: ["Allocation"],
    about: evaluation.JobID,
  }).value;
  if (rows === undefined || rows.length === 0) return null;
  return (
    <Card title="Allocations that it created or changed">
      <Allocations rows={rows} of="job" empty={null} />
    </Card>
  );
}
