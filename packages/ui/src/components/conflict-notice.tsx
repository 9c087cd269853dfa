import type { ComponentChildren } from "preact";

interface ConflictNoticeProps {
  readonly title: string;
  /** The saved version, if it may be shown. */
  readonly children?: ComponentChildren;
  readonly onTake: () => void;
  readonly onKeep: () => void;
}

/** Lets the user choose between their edits and a concurrent change. */
export function ConflictNotice({ title, children, onTake, onKeep }: ConflictNoticeProps) {
  return (
    <div class="notice wait" role="alert">
      <strong>{title}</strong>
      <p>Your changes are still here. Use the saved version, or keep yours and overwrite it.</p>
      {children}
      <div class="row">
        <button type="button" onClick={onTake}>
          Use the saved version
        </button>
        <button type="button" onClick={onKeep}>
          Keep mine
        </button>
      </div>
    </div>
  );
}
