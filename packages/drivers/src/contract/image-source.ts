import type { IncomingHttpHeaders } from "node:http";
import type { Readable } from "node:stream";

import type { ImageBlob } from "@steppe/structs";

/** Credentials for an image registry. Never put them in logs or events. */
export interface RegistryCredentials {
  readonly username: string;
  readonly password: string;
  readonly email: string;
  readonly serverAddress: string;
  /** A token that some registries, such as Azure's, issue in exchange for a password. */
  readonly identityToken?: string;
}

export interface RegistryRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly timeoutMs: number;
  readonly bytesMax: number;
  readonly redirectsMax: number;
  readonly tls: { ca?: string[]; cert?: string; key?: string; rejectUnauthorized?: boolean };
  /** In place of the HTTP_PROXY, HTTPS_PROXY and NO_PROXY of this process. */
  readonly proxyVariables?: Readonly<Record<string, string | undefined>> | undefined;
}

export interface WantedImage {
  readonly namespace: string;
  readonly digest: string;
  readonly allocationId: string;
}

export interface TaskNamespace {
  namespace: string;
  /** The namespace's CreateIndex. Older servers do not send it. */
  namespaceIndex?: number | undefined;
  /** The allocation's CreateIndex, at which its namespace has existed. */
  allocationIndex?: number | undefined;
}

export interface StartedTask extends TaskNamespace {
  readonly allocationId: string;
  readonly taskName: string;
  /** As the job has it, before interpolation. */
  readonly config: Record<string, unknown>;
}

/** What tells whose the images of an earlier release are. */
export interface ImageHistory {
  /** Whether an earlier release has run on the node. */
  readonly isUpgraded: boolean;
  /** The container tasks that have run in the node's allocations, including the ended ones. */
  readonly startedTasks: () => readonly StartedTask[];
  /** The cluster's only tenant, or "" if it has several. Undefined until upgraded servers have said so. */
  readonly onlyTenant: () => string | undefined;
}

/** The free bytes below which a disk of this size is nearly full, and full. Both are 0 if the node keeps none free. */
export type DiskThresholds = (totalBytes: number) => { readonly minFree: number; readonly critical: number };

/** Where a driver gets the images that the cluster stores, and how it reaches a registry without the engine. */
export interface ImageSource extends ImageHistory {
  /** The configuration, and then the layers. */
  blobs(image: WantedImage): Promise<readonly ImageBlob[]>;
  /** The stream fails before its end if the file does not match its digest. */
  read(image: WantedImage, blob: ImageBlob, signal: AbortSignal): Promise<AsyncIterable<Buffer>>;
  readonly sendToRegistry: (
    url: URL,
    request: RegistryRequest,
  ) => Promise<{ status: number; headers: IncomingHttpHeaders; body: Readable }>;
}
