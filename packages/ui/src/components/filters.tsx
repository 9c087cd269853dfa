import type { ComponentChildren } from "preact";

interface FiltersProps {
  /** The list's name for screen readers, such as "the jobs". */
  readonly of: string;
  /** The searched fields, for the placeholder. */
  readonly by: string;
  readonly text: string;
  readonly onText: (text: string) => void;
  /** Additional filter controls. */
  readonly children?: ComponentChildren;
}

/** The filter bar above a list. */
export function Filters({ of, by, text, onText, children }: FiltersProps) {
  return (
    <div class="filters" role="search">
      <input
        type="search"
        aria-label={`Filter ${of}`}
        placeholder={`Filter by ${by} …`}
        value={text}
        onInput={(event) => onText(event.currentTarget.value)}
      />
      {children}
    </div>
  );
}
