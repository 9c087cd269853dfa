/** A line of the progress report that the engine sends while it pulls or loads an image. */
export interface PullProgress {
  readonly status?: string;
  readonly id?: string;
  /** The loaded images: a sentence in Docker's API, and a list in Podman's. */
  readonly stream?: string;
  readonly Names?: readonly string[];
  readonly error?: string;
  readonly errorDetail?: { readonly message?: string };
  readonly progressDetail?: { readonly current?: number; readonly total?: number };
}

/** The engine sends status 200 first and reports a later failure in a line. Newer engines set only `errorDetail`. */
export const progressFailure = (line: PullProgress): string | undefined => line.errorDetail?.message ?? line.error;

export async function* progressLines(body: AsyncIterable<Buffer>): AsyncGenerator<PullProgress> {
  let buffered = "";
  const decoder = new TextDecoder();
  for await (const chunk of body) {
    buffered += decoder.decode(chunk, { stream: true });
    const parts = buffered.split("\n");
    buffered = parts.pop() ?? "";
    for (const part of parts) if (part.trim() !== "") yield JSON.parse(part) as PullProgress;
  }
  if (buffered.trim() !== "") yield JSON.parse(buffered) as PullProgress;
}

export function describeLayers(layers: ReadonlyMap<string, PullProgress>): string {
  const all = [...layers.values()];
  const done = all.filter(({ status = "" }) => /complete|exists/i.test(status)).length;
  const bytes = (field: "current" | "total"): number =>
    all.reduce((sum, { progressDetail }) => sum + (progressDetail?.[field] ?? 0), 0);
  const [current, total] = [bytes("current"), bytes("total")].map((value) => (value / 1e6).toFixed(1));
  return `${done} of ${all.length} layers, ${current} of ${total} MB`;
}

/** In Docker's API or in Podman's. */
export const isAboutLayer = (line: PullProgress): boolean =>
  line.progressDetail !== undefined || line.stream?.includes("Copying") === true;
