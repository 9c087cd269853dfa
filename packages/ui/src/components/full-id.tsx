import { useEffect } from "preact/hooks";

import { useLive } from "../data/live.js";
import { Link, navigate } from "../router.js";
import { Page } from "./page.js";
import { Empty } from "./states.js";
import { WhenLoaded } from "./when-loaded.js";

/** The API's lists by the path segment of their objects' pages. */
const LISTS: Readonly<Record<string, string>> = {
  allocations: "allocations",
  clients: "nodes",
  evaluations: "evaluations",
};
const UUID_LENGTH = 36;
const CHOICES_MAX = 20;

/** Whether a page's address has only the start of an ID, as the command line prints it. */
export const isShortId = (area: string, id: string): boolean => Object.hasOwn(LISTS, area) && id.length < UUID_LENGTH;

/** Opens the page of the one object whose ID starts with `prefix`, or lists the candidates. */
export function FullId({ area, prefix, tab }: { area: string; prefix: string; tab: string }) {
  const start = prefix.toLowerCase();
  // The API takes only whole bytes.
  const digits = start.replaceAll("-", "").length % 2 === 0 ? start : start.slice(0, -1);
  const query = new URLSearchParams({ prefix: digits, namespace: "*" });
  const isHex = /^[0-9a-f]{2}[0-9a-f-]*$/.test(start);
  const found = useLive<{ ID: string }[]>(
    isHex ? { path: `/v1/${LISTS[area]}?${query.toString()}`, topics: [] } : undefined,
  );
  const ids = (found.value ?? []).map(({ ID }) => ID).filter((id) => id.startsWith(start));
  const pathOf = (id: string): string => `/${area}/${id}${tab === "" ? "" : `/${tab}`}${location.search}`;
  const only = ids.length === 1 ? ids[0] : undefined;
  useEffect(() => {
    if (only !== undefined) navigate(pathOf(only), { replace: true });
  }, [only]);
  const choices = (
    <Empty title={ids.length === 0 ? "No ID starts with this" : "Several IDs start with this"}>
      {ids.slice(0, CHOICES_MAX).map((id) => (
        <Link key={id} to={pathOf(id)} class="mono">
          {id}
        </Link>
      ))}
    </Empty>
  );
  return (
    <Page title={prefix}>
      {isHex ? <WhenLoaded live={found}>{() => only === undefined && choices}</WhenLoaded> : choices}
    </Page>
  );
}
