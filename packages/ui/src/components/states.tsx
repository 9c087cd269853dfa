import type { ComponentChildren } from "preact";

import { adviceFor, type Failure, isDenied } from "../data/failure.js";
import { usePermissions } from "../data/permissions.js";
import { session } from "../data/session.js";
import { useStore } from "../data/store.js";
import { Link, signInPath } from "../router.js";

export function Loading({ label = "Loading" }: { label?: string }) {
  return (
    <div class="loading" role="status">
      <span class="spinner" aria-hidden="true" />
      {label} …
    </div>
  );
}

/** An error message with advice. */
export function Problem({ failure, title }: { failure: Failure; title?: string }) {
  const needsToken = isDenied(failure) && session.get().token === "";
  return (
    <div class="notice bad" role="alert">
      <strong>{title ?? (isDenied(failure) ? "Not allowed" : "This did not work")}</strong>
      <p class="message">{failure.message || `Status ${failure.status}`}</p>
      <p>{needsToken ? "You are not signed in." : adviceFor(failure)}</p>
      {isDenied(failure) && (
        <p>
          <Link to={signInPath()}>Sign in</Link>
        </p>
      )}
    </div>
  );
}

/** An empty state. Its children explain what would appear here and how to create it. */
export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <svg viewBox="0 0 120 40" aria-hidden="true">
        <path d="M2 34c18-26 28-26 42-9s26 15 40-7 22-14 34 4" />
        <path d="M2 38c22-12 36-12 54-3s38 6 62-5" />
      </svg>
      <h2>{title}</h2>
      {children}
    </div>
  );
}

interface NoneYetProps {
  readonly title: string;
  /** An operation that a token has if it may see such objects in the chosen namespace. */
  readonly listedBy?: string;
  readonly children?: ComponentChildren;
}

/** An empty state that distinguishes "nothing exists" from "this token cannot see anything". */
export function NoneYet({ title, listedBy, children }: NoneYetProps) {
  const { isKnown, seesAll, can } = usePermissions(useStore(session).namespace);
  if (!isKnown) return <Loading />;
  if (!seesAll && listedBy !== undefined && can(listedBy))
    return (
      <Empty title={title}>
        <p>Your token may not show everything.</p>
        {children}
      </Empty>
    );
  return (
    <NoneVisible title={title} seesAll={seesAll}>
      {children}
    </NoneVisible>
  );
}

/** Like `NoneYet`, for a response that says whether the token may have hidden anything. */
export function NoneVisible({
  title,
  seesAll,
  children,
}: {
  title: string;
  seesAll: boolean;
  children?: ComponentChildren;
}) {
  if (seesAll) return <Empty title={title}>{children}</Empty>;
  return (
    <Empty title="Your token cannot see anything here">
      <p>Your token may not show everything.</p>
      {children}
    </Empty>
  );
}
