import { usePermissions } from "../../data/permissions.js";
import { useAction } from "../../components/dialog.js";
import { Card } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { type JobName, jobSpecs, scaleGroup } from "../../data/job-requests.js";
import { useLive } from "../../data/live.js";
import type { Explanation, GroupExplanation } from "../../data/why.js";
import { number, plural, withLocalTimes } from "../../format.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";

/** Explains why allocations cannot be placed, and suggests the smallest change that would help. */
export function Why({ name }: { name: JobName }) {
  const why = useLive<Explanation>(jobSpecs.why(name));
  return (
    <Card title="Why it is pending">
      <div class="inside stack">
        <WhenLoaded live={why}>
          {({ Groups: groups, Notes: notes }) => {
            const missing = groups.filter((group) => group.Missing > 0);
            return (
              <>
                {missing.map((group) => (
                  <GroupWhy key={group.Name} name={name} group={group} />
                ))}
                {notes.map((note) => (
                  <p key={note} class="muted">
                    {withLocalTimes(note)}
                  </p>
                ))}
                {missing.length === 0 && notes.length === 0 && <p>It fits now and will start soon.</p>}
              </>
            );
          }}
        </WhenLoaded>
      </div>
    </Card>
  );
}

function GroupWhy({ name, group }: { name: JobName; group: GroupExplanation }) {
  return (
    <section class="why">
      <h3>
        {number(group.Missing)} of {number(group.Desired)} in group {group.Name} cannot be placed
      </h3>
      <ol class="funnel">
        <li>
          <span class="figures">{number(group.Nodes)}</span>
          <span>{group.Nodes === 1 ? "node" : "nodes"}</span>
        </li>
        {group.Filters.map((filter) => (
          <li key={`${filter.Stage} ${filter.Reason}`}>
            <span class="figures bad">−{number(filter.Removed)}</span>
            <span>
              <b>{filter.Stage}</b> {filter.Reason === filter.Stage ? "" : withLocalTimes(filter.Reason)}
              <span class="muted"> {filter.Examples.join(", ")}</span>
            </span>
          </li>
        ))}
      </ol>
      {group.NearestMisses.length > 0 && <Nearest group={group} />}
      {group.SmallestChange !== null && <Change name={name} change={group.SmallestChange} />}
    </section>
  );
}

function Nearest({ group }: { group: GroupExplanation }) {
  return (
    <div>
      <h4>Nearest nodes</h4>
      <ul class="misses">
        {group.NearestMisses.slice(0, 3).map((miss, index) => (
          <li key={index}>
            {miss.NodeID === "" ? miss.NodeName : <Link to={paths.node(miss.NodeID)}>{miss.NodeName}</Link>}{" "}
            {withLocalTimes(miss.Lacks.map(({ Text }) => Text).join("; "))}
          </li>
        ))}
      </ul>
    </div>
  );
}

function Change({ name, change }: { name: JobName; change: NonNullable<GroupExplanation["SmallestChange"]> }) {
  const { Group: group, Count: count } = change.WhatIf ?? {};
  const { busy, failure, start } = useAction(() => scaleGroup(name, group ?? "", count ?? 0));
  const { can } = usePermissions(name.namespace);
  return (
    <div class="notice good">
      <strong>The smallest change that helps</strong>
      <p>{withLocalTimes(change.Description)}</p>
      <div class="row">
        {can("scaleJob") && group !== undefined && count !== undefined && count > 0 && (
          <button type="button" disabled={busy} onClick={start}>
            Scale {group} to {plural(count, "allocation")}
          </button>
        )}
        {can("registerJob") && change.WhatIf !== null && (
          <Link to={paths.job(name.id, name.namespace, "edit")} class="button">
            Edit the job
          </Link>
        )}
      </div>
      {failure !== undefined && <Problem failure={failure} />}
    </div>
  );
}
