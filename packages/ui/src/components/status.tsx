import { number } from "../format.js";

type Tone = "good" | "busy" | "wait" | "bad" | "lost" | "done" | "off";

const TONES: Readonly<Record<string, Tone>> = {
  running: "good",
  ready: "good",
  active: "good",
  alive: "good",
  healthy: "good",
  successful: "good",
  eligible: "good",
  leader: "good",
  passing: "good",
  valid: "good",
  expired: "bad",
  allow: "good",
  deny: "bad",
  starting: "busy",
  initializing: "busy",
  paused: "busy",
  leased: "busy",
  pending: "wait",
  queued: "wait",
  delayed: "wait",
  blocked: "wait",
  draining: "wait",
  unblocking: "wait",
  deploying: "busy",
  "waits for promotion": "wait",
  degraded: "wait",
  warning: "wait",
  crashing: "bad",
  failed: "bad",
  down: "bad",
  unhealthy: "bad",
  critical: "bad",
  lost: "lost",
  unknown: "lost",
  silent: "lost",
  disconnected: "lost",
  complete: "done",
  dead: "off",
  stopped: "off",
  cancelled: "off",
  canceled: "off",
  ineligible: "off",
  drained: "off",
  left: "off",
};

export const toneOf = (status: string): Tone => TONES[status.toLowerCase()] ?? "off";

/** A status with a coloured dot. The label is always shown, so colour is never the only signal. */
export function Status({ value, label = value }: { value: string; label?: string }) {
  return (
    <span class={`status ${toneOf(value)}`}>
      <span class="dot" aria-hidden="true" />
      {label}
    </span>
  );
}

/** The states of allocations and of service instances, in the order of the bar. */
const PARTS = [
  "Running",
  "Starting",
  "Queued",
  "Complete",
  "Unknown",
  "Lost",
  "Unhealthy",
  "Failed",
  "Passing",
  "Warning",
  "Critical",
] as const;

/** A bar of counts by state. */
export function StatusBar({ counts, wide = false }: { counts: Readonly<Record<string, number>>; wide?: boolean }) {
  const parts = PARTS.map((name) => [name, counts[name] ?? 0] as const).filter(([, count]) => count > 0);
  const total = parts.reduce((sum, [, count]) => sum + count, 0);
  const text = parts.map(([name, count]) => `${number(count)} ${name.toLowerCase()}`).join(", ");
  return (
    <div class={wide ? "bar-with-legend" : "bar-cell"}>
      <div class="bar" role="img" aria-label={text || "no allocations"} title={text || "no allocations"}>
        {parts.map(([name, count]) => (
          <span key={name} class={toneOf(name)} style={{ flexGrow: count }} />
        ))}
        {total === 0 && <span class="none" />}
      </div>
      {wide && (
        <ul class="legend">
          {parts.map(([name, count]) => (
            <li key={name}>
              <span class={`status ${toneOf(name)}`}>
                <span class="dot" aria-hidden="true" />
                <b>{number(count)}</b> {name.toLowerCase()}
              </span>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}
