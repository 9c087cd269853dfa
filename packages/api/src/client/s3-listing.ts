/** The text of the first element with this name in a response of S3. */
export const xmlText = (xml: string, name: string): string | undefined =>
  new RegExp(`<${name}(?: [^<>]*)?(?<!/)>([^<]*)<`)
    .exec(xml)?.[1]
    ?.replaceAll("&lt;", "<")
    .replaceAll("&gt;", ">")
    .replaceAll("&quot;", '"')
    .replaceAll("&#39;", "'")
    .replaceAll("&amp;", "&");

/** Lists objects page by page (docs.aws.amazon.com/AmazonS3/latest/API, "ListObjectsV2"). GCS has the same call. */
export async function* listObjects(
  prefix: string,
  getPage: (query: string) => Promise<string>,
): AsyncGenerator<{ key: string; size: number }[], void> {
  let next: string | undefined;
  do {
    const token = next ? { "continuation-token": next } : {};
    const page = await getPage(new URLSearchParams({ ...token, "list-type": "2", prefix }).toString());
    const objects = page.split("<Contents>").slice(1);
    yield objects.map((each) => ({ key: xmlText(each, "Key") ?? "", size: Number(xmlText(each, "Size")) }));
    next = xmlText(page, "NextContinuationToken");
  } while (next);
}
