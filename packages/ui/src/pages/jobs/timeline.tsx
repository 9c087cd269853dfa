import type { JobEvent } from "@steppe/structs";

import { Card } from "../../components/page.js";
import { Status } from "../../components/status.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { historySpecs } from "../../data/job-history.js";
import type { JobName } from "../../data/job-requests.js";
import { useLive } from "../../data/live.js";
import { dateTime, shortId, shortTime } from "../../format.js";
import { useQuery } from "../../router.js";

/** What has happened to a job, the newest first. */
export function Timeline({ name }: { name: JobName }) {
  const events = useLive<JobEvent[]>(historySpecs.timeline(name));
  const [only, setOnly] = useQuery("only");
  const onlyProblems = only === "problems";
  const choice = (
    <label class="row">
      <input type="checkbox" checked={onlyProblems} onChange={() => setOnly(onlyProblems ? "" : "problems")} />
      Only problems
    </label>
  );
  return (
    <WhenLoaded live={events}>
      {(all) => {
        const shown = onlyProblems ? all.filter(({ IsProblem }) => IsProblem) : all;
        return (
          <Card title="Timeline" actions={choice}>
            {shown.length === 0 && <p class="inside muted">No problem is remembered.</p>}
            <ol class="job-timeline">
              {shown.map((event) => (
                <Entry key={`${event.Time} ${event.AllocID} ${event.Message}`} event={event} />
              ))}
            </ol>
          </Card>
        );
      }}
    </WhenLoaded>
  );
}

function Entry({ event: { Time, Kind, Message, IsProblem, Submitter, AllocID } }: { event: JobEvent }) {
  return (
    <li>
      <time class="muted figures" title={dateTime(Time)}>
        {shortTime(Time)}
      </time>
      <Status value={IsProblem ? "failed" : "complete"} label={Kind.replaceAll("-", " ")} />
      <p>
        {Message}
        {Submitter !== "" && <span class="muted">, by {Submitter}</span>}
        {AllocID !== "" && <span class="muted mono"> {shortId(AllocID)}</span>}
      </p>
    </li>
  );
}
