import { open } from "node:fs/promises";

import { NS_PER_MS } from "@steppe/shared";

import { errors, fileReason } from "../../errors.js";
import { sizeText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readArchive } from "./archive.js";
import { saveImage } from "./docker.js";
import { checkedName, pushImage, readImageList, referenceOf, requireArchitecture } from "./push.js";

/** Only the reference goes to the standard output, so that a script can pass it to `job run -var`. */
export async function push(invocation: Invocation): Promise<number> {
  const [local, path] = [invocation.arg(0), invocation.flags.text("archive")];
  const name = checkedName(local);
  const { Architectures } = await readImageList(invocation);
  const file = await (path === undefined
    ? saveImage(local)
    : open(path).catch((error: unknown) => {
        throw errors.invalid({ reason: `cannot read ${path}: ${fileReason(error)}` }, error);
      }));
  try {
    const image = await readArchive(file, local);
    requireArchitecture(local, image, Architectures);
    invocation.note(`${local}: ${await pushImage(invocation, name, image)}`);
    invocation.out.line(referenceOf(name, image));
    return 0;
  } finally {
    await file.close();
  }
}

export async function list(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const response = await readImageList(invocation);
  if (await invocation.printed(response)) return 0;
  const rows = response.Images.map(({ Reference, Bytes, PushMs, IsComplete, IsUsed }) => [
    Reference,
    sizeText(Bytes),
    timeText(PushMs * NS_PER_MS),
    IsComplete ? (IsUsed ? "used" : "unused") : "incomplete",
  ]);
  if (rows.length > 0) out.table(["Reference", "Size", "Pushed", "Status"], rows);
  out.line(`The namespace's images take ${sizeText(response.Bytes)} of ${sizeText(response.LimitBytes)}`);
  return 0;
}
