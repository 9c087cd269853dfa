import { useEffect, useState } from "preact/hooks";

const query = matchMedia("(max-width: 760px)");

/** Whether the viewport is as narrow as a phone's. */
export function useNarrow(): boolean {
  const [narrow, setNarrow] = useState(query.matches);
  useEffect(() => {
    const listener = (): void => setNarrow(query.matches);
    query.addEventListener("change", listener);
    return () => query.removeEventListener("change", listener);
  }, []);
  return narrow;
}
