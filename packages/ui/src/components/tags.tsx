import { plural } from "../format.js";

/** The width of a table's column of tags, in characters. A tag's border takes about four. */
const LINE_CHARACTERS = 32;
const BORDER_CHARACTERS = 4;

/** The tags that fit whole into one line of a table, and the number of the others. */
export function TagLine({ tags }: { tags: readonly string[] }) {
  const shown: string[] = [];
  let room = LINE_CHARACTERS;
  for (const tag of tags) {
    if (tag.length + BORDER_CHARACTERS > room) continue;
    shown.push(tag);
    room -= tag.length + BORDER_CHARACTERS;
  }
  const others = tags.length - shown.length;
  return (
    <span class="tag-line" title={tags.join("\n")}>
      {shown.map((tag) => (
        <span key={tag} class="tag">
          {tag}
        </span>
      ))}
      {others > 0 && <span class="muted">{shown.length === 0 ? plural(others, "long tag") : `+${others}`}</span>}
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
