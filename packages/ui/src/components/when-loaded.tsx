import type { ComponentChildren } from "preact";

import { isDenied } from "../data/failure.js";
import type { Live } from "../data/live.js";
import { session } from "../data/session.js";
import { useStore } from "../data/store.js";
import { SignInForm } from "./sign-in-form.js";
import { Loading, Problem } from "./states.js";

/** Renders a live query: a spinner, the sign-in form, an error, or the value with any later 4xx error above it. */
export function WhenLoaded<T>({ live, children }: { live: Live<T>; children: (value: T) => ComponentChildren }) {
  const { value, failure } = live;
  const { token } = useStore(session);
  if (value === undefined && token === "" && failure !== undefined && isDenied(failure))
    return <SignInForm title="Sign in to see this" />;
  if (value === undefined) return failure === undefined ? <Loading /> : <Problem failure={failure} />;
  // Network and server errors appear in the banner at the top of the page, and the last value stays visible.
  const shown = failure !== undefined && failure.status >= 400 && failure.status < 500;
  return (
    <>
      {shown && <Problem failure={failure} />}
      {children(value)}
    </>
  );
}
