import { BACKGROUND, type Clock, errorMessage } from "@steppe/shared";
import { namesRegistry, OUTDATED_IMAGE_SUFFIX, registryHostOf } from "@steppe/structs";

import type { ConfigReader } from "../config/config-reader.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors, recoverable } from "../contract/errors.js";
import type { ImageSource, RegistryCredentials } from "../contract/image-source.js";
import { type Engine, engineStatus } from "../engine/engine.js";
import { describeLayers, isAboutLayer, progressFailure, progressLines, type PullProgress } from "../engine/progress.js";
import type { ImageAccess } from "./image-access.js";
import { type ImageCleaner, RELEASE } from "./image-cleaner.js";
import { type ImageDetails, inspectImage, parseReference, repositoryOf } from "./image-details.js";
import { hasOwnLogin } from "./image-owners.js";
import type { ImageSpace } from "./image-space.js";
import { LayerExpansions } from "./layer-expansions.js";
import { PullWatch, STALL_MS } from "./pull-watch.js";
import { registryAuth, registryOf } from "./registry-credentials.js";
import { proofByRegistry } from "./registry-proof.js";
import { Repository } from "./repository.js";
import { isIngress, tenantOf } from "./tenants.js";

/** Long enough for an old copy to stop, and for its replacement to get as far as its image. */
const FAILURE_AHEAD_MS = 120_000;
const PROBE_TIMEOUT_MS = 15_000;

export interface ImageRequest {
  readonly image: string;
  /** Undefined for an image that the node needs itself. */
  readonly tenant?: string;
  /** The allocation that needs the image. Without it, the image is never removed. */
  readonly allocationId?: string;
  readonly forcePull: boolean;
  /** The timeout for the whole pull. */
  readonly timeoutMs: number;
  /** The timeout between two progress reports. Unlimited by default. */
  readonly activityTimeoutMs?: number;
  readonly credentials: RegistryCredentials | undefined;
  /** The credentials are the job's or its namespace's, and not the node's. */
  readonly isPrivate?: boolean;
  /** Called only before a pull. Its login takes the place of `credentials`. */
  readonly storedLogin?: TaskConfig["registryLogin"];
  /** If a pull with credentials fails, retry without them. */
  readonly softFail: boolean;
  /**
   * Use Podman's own API, with these parameters for the pull. It resolves short names by the node's registries.conf,
   * and pulls `latest` only if it is missing.
   */
  readonly libpod?: Readonly<Record<string, string>>;
  readonly notify: (message: string) => void;
  readonly signal: AbortSignal;
}

/** One pull, which all requests for the same image with the same rights share. */
interface SharedPull {
  readonly done: Promise<void>;
  readonly watch: PullWatch;
  readonly cancel: AbortController;
  readonly waiting: Set<ImageRequest>;
  /** A task has started with the node's image instead. */
  wasSkipped?: true;
}

interface FailureAhead {
  readonly message: string;
  readonly untilMs: number;
  /** The allocations that have started without a pull. A restart tries the registry again. */
  readonly spared: Set<string | undefined>;
}

interface Target {
  readonly request: ImageRequest;
  readonly name: string;
  readonly tag: string;
  readonly watch: PullWatch;
  /** For the agent's own requests to the registry. */
  readonly send: ImageSource["sendToRegistry"] | undefined;
}

interface Download extends Target {
  readonly signal: AbortSignal;
  readonly onActivity: (line: PullProgress) => void;
}

export const DEFAULT_PULL_TIMEOUT_MS = 5 * 60_000;
const ACTIVITY_CHECK_MS = 1_000;
const FIRST_REPORT_MS = 5_000;
const REPORT_INTERVAL_MS = 30_000;

/** Pulls images. Tasks that need the same image at the same time share one pull. */
export class Images {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #cleaner: ImageCleaner | undefined;
  readonly #pulls = new Map<string, SharedPull>();
  /** The pulls of `latest` for a release or a move that have just failed, by name and tenant. */
  readonly #failedAhead = new Map<string, FailureAhead>();
  readonly #expansions: LayerExpansions;

  constructor(
    engine: Engine,
    clock: Clock,
    cleaner: ImageCleaner | undefined,
    private readonly access: ImageAccess,
    private readonly source?: ImageSource,
    private readonly space?: ImageSpace,
  ) {
    this.#engine = engine;
    this.#cleaner = cleaner;
    this.#clock = clock;
    this.#expansions = new LayerExpansions(engine, clock);
  }

  /** Resolves with the image's ID. @throws `imageFailed`, which is recoverable, or `noRoomForImage` */
  async ensure(request: ImageRequest): Promise<string> {
    const { image, allocationId } = request;
    if (allocationId === undefined) return await this.#findOrPull(request);
    await this.#cleaner?.use(image, allocationId);
    const id = await this.#findOrPull(request);
    await this.#cleaner?.useResolved(image, id, allocationId);
    return id;
  }

  /** The ID of the first of `digests` that the namespace has. Each is `NAME@DIGEST`, or an image's ID. */
  async findOneOf(digests: readonly string[], allocationId: string, tenant: string): Promise<string | undefined> {
    for (const digest of digests) {
      const id = (await this.find({ image: digest, tenant }))?.Id;
      if (id === undefined) continue;
      await this.#cleaner?.use(id, allocationId);
      return id;
    }
    return undefined;
  }

  /** The image that the name means for the tenant. */
  async find({
    image,
    libpod,
    tenant,
  }: Pick<ImageRequest, "image" | "libpod" | "tenant">): Promise<ImageDetails | undefined> {
    const named = await inspectImage(this.#engine, image, libpod && "/libpod");
    // The containerd store forgets `NAME@DIGEST` when the tag moves, but there the digest is the image's ID.
    const digest = /@(sha256:[0-9a-f]{64})$/.exec(image)?.[1];
    const found = named ?? (digest && !libpod ? await inspectImage(this.#engine, digest) : undefined);
    if (tenant === undefined) return found;
    // This also writes a new node's list. Without one, a node that has run the ingress would count as upgraded.
    const allowed = await this.access.resolve(image, found, tenant);
    return isIngress(tenant) ? found : allowed;
  }

  /** Like `ensure`, for the one of `digests` that names a registry's image. */
  async pullOneOf(digests: readonly string[], request: ImageRequest): Promise<string> {
    const image = digests.find((digest) => digest.includes("@"));
    if (image !== undefined) return await this.ensure({ ...request, image, forcePull: false });
    for (const id of digests) if (await inspectImage(this.#engine, id)) throw foreignImage(request.image);
    const reason =
      "the node lacks the image that the release has chosen, which is from no registry. " +
      "Copy it there with `docker save` and `docker load`. If no machine has it, " +
      "load another one of that name, and run the Compose file again";
    throw recoverable(errors.imageFailed({ image: request.image, reason }));
  }

  async #findOrPull(request: ImageRequest): Promise<string> {
    const { image } = request;
    const { name, tag } = parseReference(image);
    const mutable = tag === "latest" && !request.libpod;
    const known = (await this.find(request))?.Id;
    if (known !== undefined && !request.forcePull && !mutable) return known;
    const hasFallback = known !== undefined && !request.forcePull;
    const key = JSON.stringify([name, request.tenant]);
    const failedAhead = this.#failedAhead.get(key);
    const hasJustFailed = failedAhead !== undefined && this.#clock.monotonicMs() < failedAhead.untilMs;
    if (hasFallback && hasJustFailed && !failedAhead.spared.has(request.allocationId)) {
      failedAhead.spared.add(request.allocationId);
      return this.#fallBack(request, known, failedAhead.message);
    }
    const present = known ?? (await this.#idOf(request));
    if (known === undefined && present?.replace("sha256:", "").startsWith(image.replace("sha256:", "")))
      throw foreignImage(image);
    try {
      const pull = this.#findOrBeginPull(await withStoredLogin(request), name, tag, present);
      await waitForPull(pull, request, hasFallback);
    } catch (error) {
      if (mutable && request.allocationId === RELEASE && !request.signal?.aborted)
        this.#noteFailureAhead(key, errorMessage(error));
      // A locally built image is in no registry, so use the local copy unless `force_pull` is set.
      if (!hasFallback) throw error;
      return this.#fallBack(request, known, errorMessage(error));
    }
    const id = (await this.find(request))?.Id;
    if (id === undefined)
      throw recoverable(errors.imageFailed({ image, reason: "the image is missing after the pull" }));
    return id;
  }

  /** An image that was built or loaded on the node has no newer one in a registry. */
  async #fallBack({ notify }: ImageRequest, id: string, failure: string): Promise<string> {
    const doubt = (await this.#cleaner?.hasPulled(id)) ? OUTDATED_IMAGE_SUFFIX : "";
    notify(`${failure}. The image that the node has is used${doubt}`);
    return id;
  }

  /** The old copy stops after this pull, so the new one must not wait for the same registry again. */
  #noteFailureAhead(key: string, message: string): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [other, { untilMs }] of this.#failedAhead) if (untilMs <= nowMs) this.#failedAhead.delete(other);
    this.#failedAhead.set(key, { message, untilMs: nowMs + FAILURE_AHEAD_MS, spared: new Set() });
  }

  async #idOf({ image, libpod }: ImageRequest): Promise<string | undefined> {
    return (await inspectImage(this.#engine, image, libpod && "/libpod"))?.Id;
  }

  #findOrBeginPull(request: ImageRequest, name: string, tag: string, known: string | undefined): SharedPull {
    // The key has the password too, so that a wrong one of another team cannot fail this pull.
    const key = JSON.stringify([name, tag, request.credentials, request.libpod, request.tenant]);
    const running = this.#pulls.get(key);
    // The connection of a skipped pull can stay dead for minutes after the registry has recovered.
    const isObsolete = running?.wasSkipped && running.waiting.size === 0 && running.watch.isStalled;
    if (running && !isObsolete) return running;
    running?.cancel.abort(new Error("a new pull has replaced it"));
    const pull = this.#beginPull(request, name, tag, known, () => {
      if (this.#pulls.get(key) === pull) this.#pulls.delete(key);
    });
    this.#pulls.set(key, pull);
    return pull;
  }

  #beginPull(first: ImageRequest, name: string, tag: string, known: string | undefined, onEnd: () => void): SharedPull {
    const [cancel, waiting] = [new AbortController(), new Set<ImageRequest>()];
    const request = { ...first, notify: (message: string) => waiting.forEach(({ notify }) => notify(message)) };
    const watch = new PullWatch(this.#clock, this.#engine, () => this.#probe(target));
    const target: Target = {
      request,
      name,
      tag,
      watch,
      send: this.source && watch.observe(this.source.sendToRegistry),
    };
    const acquire = (full?: AbortSignal): Promise<void> =>
      this.#acquire(target, known, full ? AbortSignal.any([cancel.signal, full]) : cancel.signal);
    const findExpansion = request.libpod
      ? undefined
      : (ended: AbortSignal) => this.#expansions.largestOf({ ...request, send: target.send }, ended);
    const transfer = {
      image: request.image,
      isPull: true,
      isForRelease: first.allocationId === RELEASE,
      findExpansion,
    };
    return { done: (this.space?.guard(transfer, acquire) ?? acquire()).finally(onEnd), watch, cancel, waiting };
  }

  async #probe({ request: { credentials }, name, tag, send }: Target): Promise<void> {
    const settings = { credentials, skipsVerification: false, timeoutMs: PROBE_TIMEOUT_MS };
    const repository = new Repository({ engine: this.#engine, send, name, tag, ...settings });
    await repository.connect();
    await repository.digestOf(tag);
  }

  /** `cancelled` aborts when the disk is about to be full, or when another pull replaces this one. */
  async #acquire(target: Target, known: string | undefined, cancelled: AbortSignal): Promise<void> {
    const { request, name, tag, send } = target;
    const { image, tenant, isPrivate = false, libpod, timeoutMs } = request;
    let credentials: RegistryCredentials | undefined;
    const pull = async (onRefusal?: () => void): Promise<string[]> => {
      credentials = await this.#pull(target, cancelled, onRefusal);
      await this.#recordPull(request, known);
      return [];
    };
    if (tenant === undefined || (isIngress(tenant) && !isPrivate)) return void (await pull());
    const wanted = { tenant, isPrivate, source: repositoryOf(name), references: [image], timeoutMs };
    const skipsVerification = libpod?.["tlsVerify"] === "false";
    const pulled = { engine: this.#engine, send, name, tag, skipsVerification, timeoutMs };
    await this.access
      .acquire({ ...wanted, isByDigest: image.includes("@"), api: libpod && "/libpod" }, pull, (...all) =>
        proofByRegistry({ ...pulled, credentials })(...all),
      )
      .catch((error: Error & { code?: string }) => {
        throw error.code === "imageFailed"
          ? error
          : recoverable(errors.imageFailed({ image, reason: withLoginAdvice(error.message, image) }, error));
      });
  }

  /** This is part of the pull, which goes on when its task is killed. `known` is the ID that the name had before. */
  async #recordPull(request: ImageRequest, known: string | undefined): Promise<void> {
    const { image, allocationId } = request;
    if (!this.#cleaner || allocationId === undefined) return;
    const id = await this.#idOf(request);
    if (id !== undefined && id !== known) await this.#cleaner.add(id, image, allocationId);
  }

  /** Resolves with the credentials that the registry has accepted. */
  async #pull(
    target: Target,
    cancelled: AbortSignal,
    onRefusal?: () => void,
  ): Promise<RegistryCredentials | undefined> {
    const { image, credentials, softFail, timeoutMs, activityTimeoutMs = Infinity } = target.request;
    // The pull has its own signal: other tasks may be waiting for it when the first one is killed.
    const stop = new AbortController();
    const giveUp = (reason: string): void => stop.abort(new Error(reason));
    const totalTimer = this.#clock.after(
      timeoutMs,
      () => giveUp(`it took longer than ${timeoutMs / 1000}s`),
      BACKGROUND,
    );
    let lastActivityMs = this.#clock.monotonicMs();
    const seen = { layer: false, failure: false };
    const onActivity = (line: PullProgress): void => {
      lastActivityMs = this.#clock.monotonicMs();
      if (target.watch.noteLine(line)) for (const { watch } of this.#pulls.values()) watch.noteOtherPull();
      seen.layer ||= isAboutLayer(line);
      seen.failure = progressFailure(line) !== undefined;
    };
    const activityTimer = this.#clock.every(
      Math.min(ACTIVITY_CHECK_MS, activityTimeoutMs),
      () => {
        if (this.#clock.monotonicMs() - lastActivityMs >= activityTimeoutMs)
          giveUp(`the engine has not reported any progress for ${activityTimeoutMs / 1000}s`);
      },
      BACKGROUND,
    );
    const signal = AbortSignal.any([stop.signal, cancelled]);
    const download = { ...target, signal, onActivity };
    try {
      return await this.#download(download, credentials).then(
        () => credentials,
        async (error: unknown) => {
          if (!softFail || !credentials || signal.aborted) throw error;
          await this.#download(download, undefined);
          return undefined;
        },
      );
    } catch (error) {
      if (!seen.layer && !signal.aborted && (seen.failure || engineStatus(error) !== undefined)) onRefusal?.();
      const cause = (signal.aborted ? signal.reason : error) as Error;
      throw recoverable(errors.imageFailed({ image, reason: withLoginAdvice(cause.message, image) }, error));
    } finally {
      totalTimer.clear();
      activityTimer.clear();
      target.watch.noteEnd();
    }
  }

  async #download(
    { request, name, tag, signal, onActivity }: Download,
    credentials: RegistryCredentials | undefined,
  ): Promise<void> {
    const body = await this.#engine.stream({
      method: "POST",
      path: request.libpod
        ? `/libpod/images/pull?${new URLSearchParams({ reference: request.image, ...request.libpod }).toString()}`
        : `/images/create?fromImage=${encodeURIComponent(name)}&tag=${encodeURIComponent(tag)}`,
      ...(credentials && { headers: { "X-Registry-Auth": registryAuth(credentials) } }),
      endless: true,
      signal,
    });
    const layers = new Map<string, PullProgress>();
    let reportAtMs = this.#clock.monotonicMs() + FIRST_REPORT_MS;
    for await (const line of progressLines(body)) {
      onActivity(line);
      const failure = progressFailure(line);
      if (failure !== undefined) throw new Error(failure);
      if (line.id !== undefined && line.progressDetail !== undefined) layers.set(line.id, line);
      if (request.libpod || this.#clock.monotonicMs() < reportAtMs) continue;
      reportAtMs = this.#clock.monotonicMs() + REPORT_INTERVAL_MS;
      request.notify(`Docker image pull progress: ${describeLayers(layers)}`);
    }
  }
}

/** With `hasFallback`, this throws when the pull stalls. The pull goes on, so that the next start has its image. */
async function waitForPull(pull: SharedPull, request: ImageRequest, hasFallback: boolean): Promise<void> {
  const ended = new AbortController();
  const throwIfStalled = async (): Promise<void> => {
    await pull.watch.untilStalled(ended.signal);
    if (ended.signal.aborted) return;
    pull.wasSkipped = true;
    throw new Error(`The pull of \`${request.image}\` has made no progress for ${STALL_MS / 1000}s`);
  };
  request.notify("Downloading image");
  pull.waiting.add(request);
  try {
    await Promise.race([pull.done, aborted(request.signal, request.image), ...(hasFallback ? [throwIfStalled()] : [])]);
  } finally {
    pull.waiting.delete(request);
    ended.abort();
  }
}

/** A task's own `auth` block comes before the namespace's login. */
export const rightsOf = (
  reader: ConfigReader,
  task: TaskConfig,
): Pick<ImageRequest, "tenant" | "isPrivate" | "storedLogin"> => ({
  tenant: tenantOf(task),
  ...(hasOwnLogin(reader) ? { isPrivate: true } : { storedLogin: task.registryLogin }),
});

const foreignImage = (image: string): Error => errors.imageFailed({ image, reason: "it belongs to another namespace" });

async function withStoredLogin(request: ImageRequest): Promise<ImageRequest> {
  const { image, libpod, storedLogin } = request;
  // Podman would send the login to each registry in which it searches for a short name.
  const login = libpod && !namesRegistry(image) ? undefined : await storedLogin?.(image);
  if (!login) return request;
  const { Username: username, Password: password } = login;
  return {
    ...request,
    isPrivate: true,
    credentials: { username, password, email: "", serverAddress: registryOf(image) },
  };
}

const REFUSED_PULL =
  /unauthorized|access denied|denied:|: denied|forbidden|authentication required|auth credentials|\b40[13]\b/i;

const withLoginAdvice = (reason: string, image: string): string =>
  REFUSED_PULL.test(reason)
    ? `${reason}. If it needs a login, or another one, run \`steppe registry login ${registryHostOf(image)}\` in the job's namespace`
    : reason;

export function aborted(signal: AbortSignal, image: string): Promise<never> {
  return new Promise((_, reject) => {
    const fail = (): void => reject(errors.imageFailed({ image, reason: "the task is no longer wanted" }));
    if (signal.aborted) fail();
    else signal.addEventListener("abort", fail, { once: true });
  });
}
