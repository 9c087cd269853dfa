import type { Problem, ProblemList } from "@steppe/structs";
import { useEffect, useState } from "preact/hooks";

import { Ago } from "../components/time.js";
import { useLive } from "../data/live.js";
import { plural } from "../format.js";
import { paths } from "../paths.js";
import { Link } from "../router.js";

/** No event announces a problem. The leader looks for them at this interval. */
const POLL_MS = 5000;
const SHOWN_MAX = 4;
const NS_PER_MS = 1e6;

/** The list of `steppe cluster health`, above the first page. */
export function ClusterProblems() {
  const { value, failure, refresh } = useLive<ProblemList>({ path: "/v1/problems", topics: [] });
  const [showsAll, setShowsAll] = useState(false);
  useEffect(() => {
    const timer = setInterval(refresh, POLL_MS);
    return () => clearInterval(timer);
  }, []);
  // An old list must not say that all is well. The page reports the failure itself.
  if (failure !== undefined) return null;
  // The line keeps its place, so that the rows below do not move when the list arrives.
  if (value === undefined) return <p class="muted">Looking for problems …</p>;
  const { Problems: problems, IsPartial } = value;
  const scope = IsPartial ? " in what your token may see" : "";
  if (problems.length === 0) return <p class="cluster-well">No problems{scope}</p>;
  const tone = problems.some(({ Severity }) => Severity === "critical") ? "bad" : "wait";
  return (
    <section class={`notice ${tone} cluster-problems`} aria-label="Problems">
      <strong role="status">
        {plural(problems.length, "problem")}
        {scope}
      </strong>
      <ul tabIndex={0}>
        {(showsAll ? problems : problems.slice(0, SHOWN_MAX)).map((problem) => (
          <ProblemItem key={problem.ID} problem={problem} />
        ))}
      </ul>
      {problems.length > SHOWN_MAX && (
        <button type="button" onClick={() => setShowsAll(!showsAll)}>
          {showsAll ? "Show fewer" : `Show all ${problems.length}`}
        </button>
      )}
    </section>
  );
}

function ProblemItem({ problem }: { problem: Problem }) {
  const { Kind, Severity, Subject, Namespace, Summary, Detail, Command, SinceMs } = problem;
  return (
    <li>
      <span class={`severity ${Severity}`}>{Severity}</span>
      <div>
        {Kind === "job" ? <Link to={paths.job(Subject, Namespace)}>{Summary}</Link> : Summary}
        {Detail !== "" && <div class="message">{Detail}</div>}
        <div>
          Began <Ago time={SinceMs * NS_PER_MS} />. Next: <code>{Command}</code>
        </div>
      </div>
    </li>
  );
}
