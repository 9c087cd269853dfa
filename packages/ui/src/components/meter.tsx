interface MeterProps {
  readonly label: string;
  readonly used: number;
  readonly total: number;
  readonly format: (value: number) => string;
}

/** A bar that shows the used share of a resource. */
export function Meter({ label, used, total, format }: MeterProps) {
  const share = total > 0 ? Math.min(1, used / total) : 0;
  const tone = share > 0.95 ? "bad" : share > 0.8 ? "wait" : "good";
  return (
    <div class="meter">
      <div class="meter-text">
        <span>{label}</span>
        <span class="muted figures">
          <b>{format(used)}</b> of {format(total)}
        </span>
      </div>
      <div
        class="bar"
        role="meter"
        aria-label={label}
        aria-valuemin={0}
        aria-valuemax={100}
        aria-valuenow={Math.round(share * 100)}
      >
        <span class={tone} style={{ flexGrow: share }} />
        <span class="none" style={{ flexGrow: 1 - share }} />
      </div>
    </div>
  );
}
