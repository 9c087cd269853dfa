import type { ListEndpointName, RowOf } from "@steppe/api";

import type { Invocation } from "../invocation.js";
import type { ApiRequest } from "../request.js";

/** Fetches a list, or one page of it with -per-page. A note after the output gives the token of the next page. */
export async function listPage<N extends ListEndpointName>(
  invocation: Invocation,
  name: N,
  request: ApiRequest<N>,
): Promise<RowOf<N>[]> {
  const { api, flags } = invocation;
  const query = { ...request.query, per_page: flags.number("per-page"), next_token: flags.text("page-token") };
  const { data, nextToken } = await api.list(name, { ...request, query });
  if (nextToken !== "") invocation.noteAtEnd(`There are more rows; for the next page use -page-token '${nextToken}'`);
  return data;
}
