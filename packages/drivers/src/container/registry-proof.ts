// Downloads the layers that an engine has skipped, to see that the registry has them (OCI distribution-spec).
// A job chooses its registry, so neither a manifest nor a response to HEAD proves anything.
import { buffer } from "node:stream/consumers";

import { namesRegistry } from "@steppe/structs";

import { contentOf, digestOf, LAYER_BYTES_MAX } from "./content-digests.js";
import type { Proof } from "./image-access.js";
import { repositoryOf } from "./image-details.js";
import {
  checked,
  DOCUMENT_BYTES_MAX,
  type Manifest,
  platformManifests,
  type PulledImage,
  Repository,
} from "./repository.js";

export const proofByRegistry =
  (pulled: PulledImage): Proof =>
  async (image, foreign) => {
    // Podman may have found a short name in another registry than Docker Hub.
    const names = image.RepoDigests?.map((each) => each.replace(/@.*/, "")) ?? [];
    const isExact = namesRegistry(pulled.name) || names.map(repositoryOf).includes(repositoryOf(pulled.name));
    const found = isExact ? undefined : names.find((each) => each.endsWith(`/${pulled.name}`));
    const repository = new Repository(found ? { ...pulled, name: found, credentials: undefined } : pulled);
    await repository.connect();
    const proven = new Set<string>();
    const read = async (rest: string): Promise<Manifest> => {
      const bytes = await buffer(await repository.get(rest, DOCUMENT_BYTES_MAX));
      proven.add(digestOf(bytes));
      return JSON.parse(bytes.toString()) as Manifest;
    };
    const fits = (architecture: string | undefined): boolean => architecture === image.Architecture;
    for await (const { config, layers } of platformManifests(pulled.tag, read, fits)) {
      if (config && foreign.has(config.digest)) await read(`blobs/${checked(config.digest)}`);
      const own = image.RootFS?.Layers ?? [];
      for (const [at, digest] of own.entries())
        if (foreign.has(digest) && !proven.has(digest) && layers?.length === own.length)
          proven.add(
            (await contentOf(await repository.get(`blobs/${checked(layers[at]?.digest)}`, LAYER_BYTES_MAX))).digest,
          );
      if ([...foreign].every((digest) => proven.has(digest))) break;
    }
    return proven;
  };
