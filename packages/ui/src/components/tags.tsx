/** Tags in one line of a table. Those that do not fit are shortened with an ellipsis or counted. */
export function TagLine({ tags, shownMax = 2 }: { tags: readonly string[]; shownMax?: number }) {
  return (
    <span class="tag-line" title={tags.join("\n")}>
      {tags.slice(0, shownMax).map((tag) => (
        <span key={tag} class="tag">
          {tag}
        </span>
      ))}
      {tags.length > shownMax && <span class="muted">+{tags.length - shownMax}</span>}
    </span>
  );
}

/** All tags, whole, on as many lines as they need. */
export function TagList({ tags }: { tags: readonly string[] }) {
  return (
    <ul class="tag-list" aria-label="Tags" tabIndex={0}>
      {tags.map((tag) => (
        <li key={tag} class="tag">
          {tag}
        </li>
      ))}
    </ul>
  );
}
