import { type Cluster, setEligibility } from "./cluster.js";
import { JOB_KINDS, runsOnEveryNode } from "./jobs.js";
import { EVENTS, type JobStep, STAGES } from "./steps.js";
import { Subject } from "./subject.js";

export interface Cell {
  readonly job: string;
  readonly stage: string;
  readonly event: string;
}

interface Participant {
  readonly subject: Subject;
  readonly steps: readonly JobStep[];
  readonly seen: string[];
}

/** More steps than any deployment of the table needs. */
const OPERATOR_STEPS_MAX = 8;

function lookUp<T>(table: Readonly<Record<string, T>>, name: string): T {
  const found = table[name];
  if (!found) throw new Error(`"${name}" is none of: ${Object.keys(table).join(", ")}`);
  return found;
}

/** Runs cells that share an event, each with its own job, on a fresh cluster. Returns their outcomes in order. */
export async function runRound(cluster: Cluster, eventName: string, cells: readonly Cell[]): Promise<string[]> {
  const event = lookUp(EVENTS, eventName);
  const all = cells.map((cell): Participant => {
    const { options, steps } = lookUp(STAGES, cell.stage);
    const id = `${cell.job} ${cell.stage}`.replaceAll(" ", "-");
    const subject = new Subject(cluster, id, lookUp(JOB_KINDS, cell.job), { ...options, ...event.options });
    return { subject, steps, seen: [] };
  });
  const everyJob = async (step: JobStep | undefined): Promise<void> => {
    if (!step) return;
    for (const { subject } of all) await step(subject);
    await cluster.settle();
  };
  const observe = async (): Promise<void> => {
    for (const { subject, seen } of all) seen.push(await subject.describe());
  };

  // Services and batch jobs start on n1, where the event hits them.
  await setEligibility(cluster, "n2", "ineligible");
  await prepare(cluster, all, false);
  if (!event.startsWithOneNode) await setEligibility(cluster, "n2", "eligible");
  await prepare(cluster, all, true);
  for (const { subject } of all) await subject.beginEvent();

  for (const step of event.cluster ?? []) {
    await step(cluster);
    await cluster.settle();
  }
  await everyJob(event.job);
  await observe();

  await everyJob(event.undo);
  await everyJob((job) => job.release());
  await finishDeployments(cluster, all);
  await observe();

  await everyJob((job) => job.evaluate());
  await observe();
  return all.map(({ seen }) => seen.map((line, index) => (line === seen[index - 1] ? "same" : line)).join(" > "));
}

async function prepare(cluster: Cluster, all: readonly Participant[], onEveryNode: boolean): Promise<void> {
  const chosen = all.filter(({ subject }) => runsOnEveryNode(subject.kind) === onEveryNode);
  for (let index = 0; chosen.some(({ steps }) => index < steps.length); index++) {
    for (const { subject, steps } of chosen) await steps[index]?.(subject);
    await cluster.settle();
  }
}

/** Marks allocations as healthy and promotes canaries, until no deployment moves any more. */
async function finishDeployments(cluster: Cluster, all: readonly Participant[]): Promise<void> {
  for (let step = 0; step < OPERATOR_STEPS_MAX; step++) {
    let moved = false;
    for (const { subject } of all) if ((await subject.markHealthy()) || (await subject.promote())) moved = true;
    if (!moved) return;
    await cluster.settle();
  }
}
