import { timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { resolveJobOrCollected } from "../../objects/collected-job.js";
import { byId } from "../../request.js";

/** Prints the oldest event first, so that the newest ones stay on the screen. */
export async function showTimeline(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const job = await resolveJobOrCollected(api, invocation.arg(0));
  const events = await api.request("getJobTimeline", byId(job));
  if (await invocation.printed(events)) return 0;
  out.table(
    ["Time", "Kind", "Event"],
    events
      .toReversed()
      .map(({ Time, Kind, Message, Submitter }) => [
        timeText(Time),
        Kind,
        Submitter === "" ? Message : `${Message}, by ${Submitter}`,
      ]),
  );
  return 0;
}
