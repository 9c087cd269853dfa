import type { Job } from "@steppe/structs";
import { useEffect, useState } from "preact/hooks";

import { Download } from "../../components/download.js";
import { LogView } from "../../components/logs/log-view.js";
import { OutputChoice } from "../../components/logs/output-choice.js";
import { Select } from "../../components/select.js";
import { jobLogBlob, readJob } from "../../data/job-log.js";
import type { JobName } from "../../data/job-requests.js";
import { useQuery } from "../../router.js";
import { LastFailedRun } from "./runs.js";

/** The nodes search their logs only when the user has stopped typing for this long. */
const DEBOUNCE_MS = 400;

/** The output of all of the job's tasks and runs, in order of time. */
export function JobLogs({ name, job }: { name: JobName; job: Job }) {
  const [group, setGroup] = useQuery("group");
  const [task, setTask] = useQuery("task");
  const [type, setType] = useQuery("output");
  const groups = job.TaskGroups ?? [];
  const tasks = groups.filter(({ Name }) => group === "" || Name === group).flatMap(({ Tasks }) => Tasks ?? []);
  const [typed] = useQuery("q");
  const [text, setText] = useState(typed);
  useEffect(() => {
    const timer = setTimeout(() => setText(typed), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const choice = { group, task, type, text };
  return (
    <LogView
      label={`Output of ${name.id}`}
      name={JSON.stringify([name, choice])}
      read={readJob(name, choice)}
      showsSource
      withoutLog={<LastFailedRun name={name} />}
    >
      {groups.length > 1 && (
        <Select
          label="Group"
          blank="All groups"
          value={group}
          options={groups.map(({ Name }) => Name)}
          onChange={setGroup}
        />
      )}
      {tasks.length > 1 && (
        <Select
          label="Task"
          blank="All tasks"
          value={task}
          options={[...new Set(tasks.map(({ Name }) => Name))]}
          onChange={setTask}
        />
      )}
      <OutputChoice output={type} onChange={setType} />
      <Download name={`${name.id}.log`} load={() => jobLogBlob(name, choice)} />
    </LogView>
  );
}
