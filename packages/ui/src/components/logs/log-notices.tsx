import type { LogNotice } from "@steppe/job-logs/frames";

/** A job on hundreds of nodes must still leave room for its log. */
const SHOWN_MAX = 4;

/** Adds a notice. One about a node replaces the earlier one of its kind, and a node that is back has none. */
export function withNotice(notices: readonly LogNotice[], added: LogNotice): LogNotice[] {
  const kind = added.Kind === "reachable" ? "unreachable" : added.Kind;
  const others = notices.filter(({ Kind, NodeID }) => Kind !== kind || NodeID !== added.NodeID);
  return added.Kind === "reachable" ? others : [...others, added];
}

/** Says which lines a log lacks, and why. */
export function LogNotices({ notices }: { notices: readonly LogNotice[] }) {
  if (notices.length === 0) return null;
  return (
    <div class="notice wait log-notices" role="status">
      {notices.slice(0, SHOWN_MAX).map(({ Notice }) => (
        <p key={Notice}>{Notice.split("`").map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))}</p>
      ))}
      {notices.length > SHOWN_MAX && <p>And {notices.length - SHOWN_MAX} more.</p>}
    </div>
  );
}
