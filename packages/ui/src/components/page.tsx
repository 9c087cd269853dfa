import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";

import { hasNavigated, Link } from "../router.js";
import { useNarrow } from "./narrow.js";

interface PageProps {
  readonly title: string;
  /** Beside the title: a status, an identifier. */
  readonly aside?: ComponentChildren;
  /** A sentence below the title that explains `aside`. */
  readonly note?: string;
  readonly crumbs?: readonly (readonly [label: string, to: string])[];
  readonly actions?: ComponentChildren;
  readonly children: ComponentChildren;
  /** The page fills the window's height, and its content scrolls. */
  readonly fill?: boolean;
}

/** Focuses the heading after a navigation, so that screen readers announce it and Tab continues from there. */
export const focusHeading = (): void => document.querySelector<HTMLElement>("h1")?.focus({ preventScroll: true });

export function Page({ title, aside, note = "", crumbs = [], actions, children, fill = false }: PageProps) {
  useEffect(() => {
    document.title = `${title} · Steppe`;
  }, [title]);
  useEffect(() => {
    // After going back to a list, the row that was opened already has the focus.
    if (hasNavigated() && document.activeElement === document.body) focusHeading();
  }, []);
  return (
    <div class={fill ? "page fill" : "page"}>
      <header class="page-head">
        {crumbs.length > 0 && (
          <nav class="crumbs" aria-label="Where this is">
            {crumbs.map(([label, to]) => (
              <Link key={to} to={to}>
                {label}
              </Link>
            ))}
          </nav>
        )}
        <div class="page-title">
          <h1 tabIndex={-1}>{title}</h1>
          {aside}
          <div class="actions">{actions}</div>
        </div>
        {note !== "" && <p class="note">{note}</p>}
      </header>
      {children}
    </div>
  );
}

interface TabsProps {
  readonly label: string;
  readonly tabs: readonly (readonly [name: string, title: string, to: string])[];
  readonly current: string;
}

export function Tabs({ label, tabs, current }: TabsProps) {
  const strip = useRef<HTMLElement>(null);
  const narrow = useNarrow();
  // On a phone the strip is wider than the screen.
  useEffect(() => {
    strip.current?.querySelector('[aria-current="page"]')?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [current, narrow]);
  return (
    <nav class="tabs" aria-label={label} ref={strip}>
      {tabs.map(([name, title, to]) => (
        <Link key={name} to={to} aria-current={name === current ? "page" : undefined}>
          {title}
        </Link>
      ))}
    </nav>
  );
}

export function Card({
  title,
  actions,
  children,
}: {
  title?: string | undefined;
  actions?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="card" aria-label={title}>
      {title !== undefined && (
        <header>
          <h2>{title}</h2>
          {actions}
        </header>
      )}
      {children}
    </section>
  );
}

/** Names and values. */
export function Facts({ facts }: { facts: readonly (readonly [name: string, value: ComponentChildren])[] }) {
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
