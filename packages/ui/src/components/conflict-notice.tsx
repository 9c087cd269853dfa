interface ConflictNoticeProps {
  readonly title: string;
  readonly onTake: () => void;
  readonly onKeep: () => void;
}

/** Lets the user choose between their edits and a concurrent change. */
export function ConflictNotice({ title, onTake, onKeep }: ConflictNoticeProps) {
  return (
    <div class="notice wait" role="alert">
      <strong>{title}</strong>
      <p>Your changes are still here. Use the saved version, or keep yours and overwrite it.</p>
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
