import type { ComponentChildren } from "preact";
import type { FieldDiff, JobDiff, ObjectDiff, TaskGroupDiff } from "@steppe/structs";

import { duration } from "../format.js";

/** The diff between two versions of a job, block by block. */
export function JobDiffView({ diff }: { diff: JobDiff }) {
  if (diff.Type === "None") return <p class="muted">No differences.</p>;
  return (
    <div class="diff" role="group" aria-label="What changes" tabIndex={0}>
      <Fields fields={diff.Fields} />
      <Objects objects={diff.Objects} />
      {(diff.TaskGroups ?? []).map((group) => (
        <Group key={group.Name} group={group} />
      ))}
    </div>
  );
}

const MARKS = { Added: "+", Deleted: "−", Edited: "~", None: " " } as const;

function Group({ group }: { group: TaskGroupDiff }) {
  if (group.Type === "None") return null;
  return (
    <Block type={group.Type} title={`group "${group.Name}"`}>
      <Fields fields={group.Fields} />
      <Objects objects={group.Objects} />
      {(group.Tasks ?? [])
        .filter((task) => task.Type !== "None")
        .map((task) => (
          <Block key={task.Name} type={task.Type} title={`task "${task.Name}"`} notes={task.Annotations}>
            <Fields fields={task.Fields} />
            <Objects objects={task.Objects} />
          </Block>
        ))}
    </Block>
  );
}

interface BlockProps {
  readonly type: ObjectDiff["Type"];
  readonly title: string;
  readonly notes?: readonly string[] | null;
  readonly children: ComponentChildren;
}

function Block({ type, title, notes, children }: BlockProps) {
  return (
    <div class="diff-block">
      <Line type={type} text={`${title} {`} notes={notes} />
      <div class="diff-inside">{children}</div>
    </div>
  );
}

function Objects({ objects }: { objects: readonly ObjectDiff[] | null }) {
  return (
    <>
      {(objects ?? [])
        .filter(({ Type }) => Type !== "None")
        .map((object, at) => (
          <Block key={`${object.Name} ${at}`} type={object.Type} title={object.Name}>
            <Fields fields={object.Fields} />
            <Objects objects={object.Objects} />
          </Block>
        ))}
    </>
  );
}

function Fields({ fields }: { fields: readonly FieldDiff[] | null }) {
  return (
    <>
      {(fields ?? [])
        .filter(({ Type }) => Type !== "None")
        .map((field) => (
          <Line key={field.Name} type={field.Type} text={`${field.Name}: ${change(field)}`} notes={field.Annotations} />
        ))}
    </>
  );
}

/** The names of fields that hold durations in nanoseconds. */
const DURATION = /(Delay|Interval|Deadline|Time|Timeout|TTL|After|Wait|Limit|Disconnect|Splay|Period|Grace)$/;

function change({ Name: name, Type: type, Old: before, New: after }: FieldDiff): string {
  const formatValue = (value: string): string =>
    DURATION.test(name) && /^\d{7,}$/.test(value) ? duration(Number(value)) : JSON.stringify(value);
  if (type === "Added") return formatValue(after);
  if (type === "Deleted") return formatValue(before);
  return `${formatValue(before)} → ${formatValue(after)}`;
}

interface LineProps {
  readonly type: ObjectDiff["Type"];
  readonly text: string;
  readonly notes?: readonly string[] | null | undefined;
}

function Line({ type, text, notes }: LineProps) {
  return (
    <div class={`diff-line ${type.toLowerCase()}`}>
      <span class="mark">
        <span aria-hidden="true">{MARKS[type]}</span>
        <span class="for-readers">{type}</span>
      </span>
      <span class="text">{text}</span>
      {(notes ?? []).length > 0 && <em>{notes?.join(", ")}</em>}
    </div>
  );
}
