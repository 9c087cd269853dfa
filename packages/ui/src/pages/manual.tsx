// The manual is part of the build, so it describes this version and needs no other host.
import { h } from "preact";
import { useEffect, useState } from "preact/hooks";

import { type CustomRenderer, Markdown } from "../components/markdown.js";
import { Page } from "../components/page.js";
import { Empty, Loading } from "../components/states.js";
import { isWebUrl } from "../format.js";
import { paths } from "../paths.js";
import { Link, useQuery } from "../router.js";

const INDEX = "README";
const TITLE = /^# (.*)\n/;

/** The bundler makes a chunk of each file that this pattern can match. */
const loadPage = async (page: string): Promise<string> =>
  ((await import(`../../../../docs/${page}.md`)) as { default: string }).default;

/** A heading's anchor, as GitHub derives it. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");

/** The path for a relative link; undefined if its target is no page of the manual. */
function pathOf(href: string, page: string): string | undefined {
  const { pathname, hash } = new URL(href, `file:///docs/${page}.md`);
  const target = /^\/docs\/(.*)\.md$/.exec(pathname)?.[1];
  return target && paths.manual(target, hash.slice(1));
}

const rendererFor =
  (page: string): CustomRenderer =>
  (token, render) => {
    // Pictures are not bundled, and the manual's HTML is comments and the tags of keys.
    if (token.type === "image" || (token.type === "html" && /^<(!--|\/?kbd>)/.test(token.raw))) return null;
    if (token.type === "heading") return h(`h${token.depth}`, { id: anchorOf(token.text) }, render(token.tokens));
    if (token.type !== "link" || isWebUrl(token.href)) return undefined;
    const path = pathOf(token.href, page);
    return path === undefined ? render(token.tokens) : <Link to={path}>{render(token.tokens)}</Link>;
  };

export function Manual() {
  const [page] = useQuery("page", INDEX);
  const [section] = useQuery("section");
  const [loaded, setLoaded] = useState<{ page: string; text?: string }>();
  useEffect(() => {
    let isCurrent = true;
    loadPage(page).then(
      (text) => isCurrent && setLoaded({ page, text }),
      () => isCurrent && setLoaded({ page }),
    );
    return () => void (isCurrent = false);
  }, [page]);
  useEffect(() => void document.getElementById(section)?.scrollIntoView(), [loaded, section]);
  if (loaded?.page !== page) return <Loading />;
  const { text } = loaded;
  return (
    <Page title={TITLE.exec(text ?? "")?.[1] ?? "Manual"} crumbs={page === INDEX ? [] : [["Manual", paths.manual("")]]}>
      {text === undefined ? (
        <Empty title="This page of the manual could not be loaded" />
      ) : (
        <div class="manual">
          <Markdown text={text.replace(TITLE, "")} custom={rendererFor(page)} />
        </div>
      )}
    </Page>
  );
}
