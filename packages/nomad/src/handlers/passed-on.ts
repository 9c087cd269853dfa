import { secretOf } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";

/**
 * What another region answers to this request, in the name of who asks here: global tokens are the authoritative region's, which this one
 * only copies; what is done there is here a moment later.
 */
export async function passedOn(
  { regions }: Pick<ServerContext, "regions">,
  { source, body }: ParsedRequest,
  region: string,
): Promise<WriteResult> {
  const call = { method: source.method, url: source.path, body, token: secretOf(source) };
  const { status, text, index } = await regions.call(region, call);
  if (status !== 200) return { status, text };
  // Not every answer has an index.
  const how = index === 0 ? {} : { index };
  return text === "" ? how : { data: JSON.parse(text) as unknown, ...how };
}
