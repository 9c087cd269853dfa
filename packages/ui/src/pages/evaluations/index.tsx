import type { Evaluation } from "@steppe/structs";
import { useMemo } from "preact/hooks";

import { Evaluations as EvaluationTable } from "../../components/evaluations.js";
import { Filters } from "../../components/filters.js";
import { Page } from "../../components/page.js";
import { Select } from "../../components/select.js";
import { Empty, NoneYet } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { useLiveList } from "../../data/live.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { matchesQuery, number } from "../../format.js";
import { setQuery, useRoute } from "../../router.js";

/** An hour of evaluations can be many. Only the newest are fetched, so the server must apply the status filter. */
const SHOWN_MAX = 1000;
const STATUSES = ["pending", "blocked", "complete", "failed", "canceled"];

/** The list of evaluations, newest first. */
export function Evaluations() {
  const { namespace } = useStore(session);
  const { query } = useRoute();
  const status = query.get("status") ?? "";
  const parameters = new URLSearchParams({ namespace, reverse: "true", per_page: String(SHOWN_MAX) });
  if (status !== "") parameters.set("status", status);
  const evaluations = useLiveList<Evaluation>({
    path: `/v1/evaluations?${parameters.toString()}`,
    list: "evaluations",
    topics: ["Evaluation"],
  });
  return (
    <Page title="Evaluations" fill>
      <WhenLoaded live={evaluations}>{(rows) => <List rows={rows} status={status} />}</WhenLoaded>
    </Page>
  );
}

function List({ rows, status }: { rows: readonly Evaluation[]; status: string }) {
  const { query } = useRoute();
  const text = query.get("q") ?? "";
  const shown = useMemo(
    () =>
      text === ""
        ? rows
        : rows.filter((row) => matchesQuery(text, row.ID, row.JobID, row.Namespace, row.TriggeredBy, row.Type)),
    [rows, text],
  );
  return (
    <>
      <Filters of="the evaluations" by="job, cause, ID" text={text} onText={(next) => setQuery("q", next)}>
        <Select
          label="Status"
          blank="Any status"
          options={STATUSES}
          value={status}
          onChange={(next) => setQuery("status", next)}
        />
        <span class="muted" role="status">
          {rows.length < SHOWN_MAX ? "" : `The newest ${number(SHOWN_MAX)}`}
        </span>
      </Filters>
      <EvaluationTable
        rows={shown}
        of="cluster"
        empty={
          text === "" && status === "" ? (
            <NoneYet title="There are no evaluations" listedBy="listEvaluations">
              <p>
                The scheduler evaluates a job when it is registered, when nodes change, and when an allocation stops.
                Results are kept for an hour.
              </p>
            </NoneYet>
          ) : (
            <Empty title="No evaluation matches">Remove a filter to see more.</Empty>
          )
        }
      />
    </>
  );
}
