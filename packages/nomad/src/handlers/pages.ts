import type { Query } from "@steppe/pipeline";

/** The header with the next page's token. The last page has none. */
export function nextTokenHeader(token: string): { readonly headers?: Readonly<Record<string, string>> } {
  return token === "" ? {} : { headers: { "X-Nomad-Nexttoken": token } };
}

/**
 * Pages through an in-memory list that is sorted by `keyOf`. A token is the key of the page's first entry, which need
 * not exist any more.
 * @throws 400
 */
export function pageOf<Row>(rows: readonly Row[], query: Query, keyOf: (row: Row) => string) {
  const reverse = query.get("reverse") === "true";
  const token = query.get("next_token") ?? "";
  const ordered = reverse ? rows.toReversed() : rows;
  const begun = ordered.filter((row) => token === "" || (reverse ? keyOf(row) <= token : keyOf(row) >= token));
  const size = query.pageSize();
  const next = begun[size];
  return { rows: begun.slice(0, size), ...nextTokenHeader(next === undefined ? "" : keyOf(next)) };
}
