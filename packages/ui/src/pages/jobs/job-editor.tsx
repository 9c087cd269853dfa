import type { Job } from "@steppe/structs";
import { useEffect, useMemo, useState } from "preact/hooks";

import { CodeEditor } from "../../components/code-editor.js";
import { type Fault, faultsIn } from "../../components/code-tokens.js";
import type * as JobCompletion from "../../components/job-completion.js";
import { NamedValues } from "../../components/named-values.js";
import { Card, Page } from "../../components/page.js";
import { Empty, Loading, Problem } from "../../components/states.js";
import { exampleJob } from "../../data/example-job.js";
import { type Failure, failureOf } from "../../data/failure.js";
import { jobPath, type JobName, type JobPlan, parseJob, planJob, runJob } from "../../data/job-requests.js";
import {
  JobDraft,
  type JobText,
  describeScaled,
  type ScaledGroup,
  submissionOf,
  textOf,
  withScaledCounts,
  writtenJob,
} from "../../data/job-source.js";
import { useNamespaceFor } from "../../data/namespaces.js";
import { usePermissions } from "../../data/permissions.js";
import { request } from "../../data/request.js";
import { paths, splitName } from "../../paths.js";
import { Link, navigate, signInPath } from "../../router.js";
import { PlanSummary } from "./plan.js";

/** The editor's initial content. */
interface InitialContent {
  readonly text: JobText;
  readonly scaled: readonly ScaledGroup[];
}

const AS_WRITTEN: readonly ScaledGroup[] = [];

/** Creates or edits a job. The user must see its plan before running it. */
export function JobEditor({ name }: { name?: string }) {
  const forNewJob = useNamespaceFor("registerJob");
  const edited = name === undefined ? undefined : splitName(name);
  const job = edited && { id: edited.name, namespace: edited.namespace };
  const namespace = job?.namespace ?? forNewJob;
  const { initial, failure } = useInitialContent(job);
  const title = job === undefined ? "Run a job" : `Edit ${job.id}`;
  const crumbs = [
    ["Jobs", paths.jobs] as const,
    ...(job === undefined ? [] : [[job.id, paths.job(job.id, job.namespace)] as const]),
  ];
  return (
    <Page
      title={title}
      crumbs={crumbs}
      aside={namespace !== undefined && namespace !== "default" && <span class="tag">{namespace}</span>}
    >
      {failure !== undefined && <Problem failure={failure} />}
      {(initial === undefined || namespace === undefined) && failure === undefined && <Loading />}
      {initial !== undefined && namespace !== undefined && (
        <Editor initial={initial} edited={job} draft={new JobDraft(name ?? "")} namespace={namespace} />
      )}
    </Page>
  );
}

/** Loads the source of the job's current version, or its JSON if no source was submitted. A new job is an example. */
function useInitialContent(job: JobName | undefined): { initial?: InitialContent; failure?: Failure } {
  const [state, setState] = useState<{ initial?: InitialContent; failure?: Failure }>({});
  useEffect(() => {
    const load = async (): Promise<InitialContent> => {
      if (job === undefined) return { text: { source: await exampleJob(), flags: [], variables: "" }, scaled: [] };
      const current = await request<Job>(jobPath(job));
      const written = await writtenJob(job, current);
      if (written !== undefined) return { text: textOf(written.submission), scaled: written.scaled };
      const source = `${JSON.stringify({ Job: current }, null, 2)}\n`;
      return { text: { source, flags: [], variables: "" }, scaled: [] };
    };
    load().then(
      (initial) => setState({ initial }),
      (error: unknown) => setState({ failure: failureOf(error) }),
    );
  }, [job?.id, job?.namespace]);
  return state;
}

interface EditorProps {
  readonly initial: InitialContent;
  readonly draft: JobDraft;
  /** The namespace of a job that names none. */
  readonly namespace: string;
  readonly edited: JobName | undefined;
}

function Editor({ initial, draft, namespace, edited }: EditorProps) {
  const { text, change, isDraft, startOver } = useText(initial.text, draft);
  const [keepsCounts, setKeepsCounts] = useState(true);
  const [allScaled, setScaled] = useState(initial.scaled);
  const scaled = keepsCounts ? allScaled : AS_WRITTEN;
  const onRescaled = (found: readonly ScaledGroup[]): void => {
    setScaled(found);
    setKeepsCounts(true);
  };
  const { current, busy, failure, changedJob, plan, run } = usePlan({ text, namespace, scaled, onRescaled, draft });
  const { isKnown, can } = usePermissions(namespace);
  const faults = useFaults(text, namespace);
  const complete = useCompletion();
  if (isKnown && !can("registerJob")) return <NotAllowedNotice namespace={namespace} />;
  return (
    <div class="editor-page">
      <CodeEditor
        faults={faults}
        complete={complete}
        label="Job definition, HCL or JSON"
        value={text.source}
        onChange={(source) => change({ source })}
        onSubmit={current === undefined ? plan : run}
      />
      <div class="stack">
        {isDraft && <DraftNotice onStartOver={startOver} />}
        {changedJob !== undefined && <ChangedNotice job={changedJob} />}
        {allScaled.length > 0 && <ScaledNotice scaled={allScaled} keeps={keepsCounts} onChange={setKeepsCounts} />}
        <div class="row">
          <button type="button" class={current === undefined ? "primary" : ""} disabled={busy} onClick={plan}>
            Plan
          </button>
          <button
            type="button"
            class={current === undefined ? "" : "primary"}
            disabled={busy || current === undefined}
            onClick={run}
          >
            Run
          </button>
          <span class="muted">
            {current === undefined ? "A plan shows what would change. " : "Run the planned job. "}
            <kbd>Ctrl Enter</kbd>
          </span>
        </div>
        {failure !== undefined && <Problem failure={failure} title="The job was refused" />}
        {failure === undefined && faults.length > 0 && <Faults faults={faults} />}
        {busy && current === undefined && <Loading label="Planning" />}
        {current !== undefined && <PlanResult planned={current} edited={edited} />}
        <Variables text={text} onChange={change} />
      </div>
    </div>
  );
}

function Faults({ faults }: { faults: readonly Fault[] }) {
  return (
    <div class="notice bad" role="status">
      {faults.map(({ line, start, message }) => (
        <p key={start}>
          <b>Line {line}</b> {message}
        </p>
      ))}
    </div>
  );
}

function NotAllowedNotice({ namespace }: { namespace: string }) {
  const isAllowedElsewhere = usePermissions().can("registerJob");
  return (
    <Empty title={`Your token cannot run jobs in the namespace ${namespace}`}>
      <p>
        {isAllowedElsewhere && "Choose another namespace above, or "}
        <Link to={signInPath()}>{isAllowedElsewhere ? "sign in" : "Sign in"}</Link> with a token whose policies allow
        submit-job there.
      </p>
    </Empty>
  );
}

/** The edited text. It is saved as a draft until the job is run. */
function useText(initial: JobText, draft: JobDraft) {
  const found = useMemo(() => draft.read(), []);
  const [text, setText] = useState(found ?? initial);
  const [isDraft, setIsDraft] = useState(found !== undefined);
  const change = (part: Partial<JobText>): void => {
    const next = { ...text, ...part };
    setText(next);
    draft.save(next);
  };
  const startOver = (): void => {
    draft.discard();
    setText(initial);
    setIsDraft(false);
  };
  return { text, change, isDraft, startOver };
}

/** How long typing must pause before the text is validated. */
const DEBOUNCE_MS = 700;

/** The errors that the server finds in the text, updated when typing pauses. */
function useFaults(text: JobText, namespace: string): readonly Fault[] {
  const [found, setFound] = useState<{ readonly text: JobText; readonly faults: readonly Fault[] }>();
  useEffect(() => {
    let isCurrent = true;
    const tell = (faults: readonly Fault[]): void => void (isCurrent && setFound({ text, faults }));
    const timer = setTimeout(() => {
      parseJob(submissionOf(text), namespace).then(
        () => tell([]),
        (error: unknown) => tell(faultsIn(text.source, failureOf(error).message)),
      );
    }, DEBOUNCE_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [text, namespace]);
  // An edit may have moved or fixed the errors after it, so those are hidden until the next validation.
  const isSame = ({ end }: Fault): boolean =>
    text.source.startsWith(found?.text.source.slice(0, end) ?? "") && found?.text.flags === text.flags;
  return useMemo(() => (found?.faults ?? []).filter(isSame), [found, text]);
}

/** Loads the completion data lazily, so that it does not delay the editor. */
function useCompletion() {
  const [words, setWords] = useState<typeof JobCompletion>();
  useEffect(() => void import("../../components/job-completion.js").then(setWords, () => undefined), []);
  return words?.completeAt;
}

interface Planned {
  readonly job: Job;
  readonly plan: JobPlan;
  /** The inputs of the plan. If any of them changes, the plan is stale. */
  readonly of: readonly unknown[];
}

interface PlanOptions {
  readonly text: JobText;
  readonly namespace: string;
  readonly scaled: readonly ScaledGroup[];
  /** Called if the job was scaled concurrently, to ask the user again whether to keep the new counts. */
  readonly onRescaled: (scaled: readonly ScaledGroup[]) => void;
  readonly draft: JobDraft;
}

/** Plans and runs the job. If it has been modified since the plan, it is planned again instead of being run. */
function usePlan({ text, namespace, scaled, onRescaled, draft }: PlanOptions) {
  const [planned, setPlanned] = useState<Planned>();
  const [failure, setFailure] = useState<Failure>();
  const [changedJob, setChanged] = useState<Job>();
  const [busy, setBusy] = useState(false);
  const of = [text, namespace, scaled];
  const current = planned?.of.every((part, at) => part === of[at]) === true ? planned : undefined;
  const attempt = (work: () => Promise<void>): void => {
    setBusy(true);
    setFailure(undefined);
    work()
      .catch((error: unknown) => setFailure(error instanceof SyntaxError ? badJson(error) : failureOf(error)))
      .finally(() => setBusy(false));
  };
  const makePlan = async (kept: readonly ScaledGroup[]): Promise<void> => {
    setPlanned(undefined);
    const job = withScaledCounts(await parseJob(submissionOf(text), namespace), kept);
    setPlanned({ job, plan: await planJob(job, { RetryFailed: true }), of: [text, namespace, kept] });
  };
  const planAnew = async (name: JobName): Promise<void> => {
    const now = await request<Job>(jobPath(name));
    const found = (await writtenJob(name, now))?.scaled ?? [];
    setChanged(now);
    onRescaled(found);
    await makePlan(found);
  };
  const run = (): void => {
    if (current === undefined) return;
    const { job, plan: done } = current;
    attempt(async () => {
      try {
        await runJob(job, done.JobModifyIndex, submissionOf(text));
      } catch (error) {
        if (failureOf(error).status !== 409) throw error;
        return await planAnew({ id: job.ID, namespace: job.Namespace });
      }
      draft.discard();
      navigate(paths.job(job.ID, job.Namespace));
    });
  };
  return { current, busy, failure, changedJob, plan: () => attempt(() => makePlan(scaled)), run };
}

function ChangedNotice({ job }: { job: Job }) {
  return (
    <div class="notice wait" role="alert">
      <strong>Somebody else has changed {job.ID} meanwhile: nothing was run</strong>
      <p>
        It is at version {job.Version} now, and was planned anew. What the plan takes away may be their change: see it
        under <Link to={paths.job(job.ID, job.Namespace, "versions")}>Versions</Link>, and write it here, too, to keep
        it.
      </p>
    </div>
  );
}

const badJson = (error: SyntaxError): Failure => ({
  status: 400,
  message: `The job is not valid JSON: ${error.message}`,
});

function PlanResult({ planned: { job, plan }, edited }: { planned: Planned; edited: JobName | undefined }) {
  const isNew = plan.JobModifyIndex === 0;
  const isAnother = !isNew && (job.ID !== edited?.id || job.Namespace !== edited.namespace);
  return (
    <Card title="What would change">
      <div class="inside stack">
        {isAnother && (
          <div class="notice wait">
            <strong>There is a job {job.ID} already</strong>
            <p>Running this changes it. Use another name or namespace to keep both.</p>
          </div>
        )}
        <p>
          {isNew ? "Create" : "Change"} <b>{job.ID}</b> in the namespace <b>{job.Namespace}</b>
        </p>
        <PlanSummary plan={plan} job={job} />
      </div>
    </Card>
  );
}

function DraftNotice({ onStartOver }: { onStartOver: () => void }) {
  return (
    <div class="notice" role="status">
      <strong>This is your last draft</strong>
      <div class="row">
        <button type="button" onClick={onStartOver}>
          Start over
        </button>
      </div>
    </div>
  );
}

interface ScaledNoticeProps {
  readonly scaled: readonly ScaledGroup[];
  readonly keeps: boolean;
  readonly onChange: (keeps: boolean) => void;
}

function ScaledNotice({ scaled, keeps, onChange }: ScaledNoticeProps) {
  return (
    <div class="notice" role="status">
      <strong>The job has been scaled since this version</strong>
      <p>{describeScaled(scaled)}.</p>
      <label class="check">
        <input type="checkbox" checked={keeps} onChange={(event) => onChange(event.currentTarget.checked)} />
        <span>Keep the current count, unless I change it here</span>
      </label>
    </div>
  );
}

/** The inputs that correspond to `-var` and `-var-file`. */
function Variables({ text, onChange }: { text: JobText; onChange: (part: Partial<JobText>) => void }) {
  const [isGiven] = useState(text.flags.length > 0 || text.variables !== "");
  return (
    <details class="card" open={isGiven}>
      <summary>Values of the job's variables</summary>
      <NamedValues values={text.flags} onChange={(flags) => onChange({ flags })} shown />
      <div class="inside">
        <label class="field">
          A file of variables
          <textarea
            class="mono"
            rows={3}
            placeholder={'name = "value"'}
            value={text.variables}
            onInput={(event) => onChange({ variables: event.currentTarget.value })}
          />
        </label>
      </div>
    </details>
  );
}
