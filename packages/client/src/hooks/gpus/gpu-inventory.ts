import { execFile } from "node:child_process";

import { type Clock, type Logger } from "@steppe/shared";
import { type NodeDevice, NVIDIA_GPU } from "@steppe/structs";

import { type Gpu, parseGpus } from "./nvidia-smi.js";

const TIMEOUT_MS = 30_000;
/** The report of one card has up to 300 kB. */
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const FAILURE_CHARACTERS_MAX = 200;

interface Output {
  readonly text: string;
  /** Empty if the program has succeeded. */
  readonly failure: string;
  readonly isInstalled: boolean;
}

/** The NVIDIA cards of this node, as `nvidia-smi` has last reported them. */
export class GpuInventory {
  readonly #ignored: readonly string[];
  readonly #clock: Clock;
  readonly #logger: Logger;
  #gpus: readonly Gpu[] = [];
  #failure = "";
  #reading: Promise<void> | undefined;

  constructor(ignored: readonly string[], clock: Clock, logger: Logger) {
    this.#ignored = ignored;
    this.#clock = clock;
    this.#logger = logger;
  }

  find(id: string): Gpu | undefined {
    return this.#gpus.find((gpu) => gpu.id === id);
  }

  /** One group for each model. Some models exist with several sizes of memory, and those are groups of their own. */
  get devices(): NodeDevice[] {
    const groups = Map.groupBy(this.#gpus, ({ model, attributes }) => `${model} ${attributes["memory"]?.Int}`);
    return [...groups.values()].map((gpus) => ({
      ...NVIDIA_GPU,
      Name: gpus[0]?.model ?? "",
      Attributes: gpus[0]?.attributes ?? {},
      Instances: gpus.map(({ id, fault, busId }) => ({
        ID: id,
        Healthy: fault === "",
        HealthDescription: fault,
        Locality: { PciBusID: busId },
      })),
    }));
  }

  /**
   * Never rejects. A hung driver leaves `nvidia-smi` in a state that no signal ends, so this stops waiting for it, and
   * starts no other one meanwhile.
   */
  refresh(): Promise<void> {
    const reading = (this.#reading ??= this.#read().finally(() => (this.#reading = undefined)));
    return new Promise((resolve) => {
      const timer = this.#clock.after(TIMEOUT_MS, () => resolve(this.#update([], "nvidia-smi does not answer")));
      const finish = (): void => (timer.clear(), resolve());
      reading.then(finish, finish);
    });
  }

  async #read(): Promise<void> {
    const report = await runSmi(["-q", "-x"]);
    if (!report.isInstalled && this.#gpus.length === 0) return;
    const list = report.text.includes("<mig_device>") ? await runSmi(["-L"]) : undefined;
    // With one faulty card the program fails, but can still report the others.
    const unreadable = report.text.includes("<") ? "" : "`nvidia-smi -q -x` has printed no XML";
    this.#update(parseGpus(report.text, list?.text ?? ""), report.failure || unreadable || (list?.failure ?? ""));
  }

  #update(reported: readonly Gpu[], failure: string): void {
    // A card that has gone stays, as unhealthy, unless its slot has another one now or it is partitioned differently.
    const fault = failure || "nvidia-smi no longer lists it";
    const lost = this.#gpus.filter(({ busId }) => !reported.some((gpu) => gpu.busId === busId));
    const gpus = [
      ...reported.filter(({ id }) => !this.#ignored.includes(id)),
      ...lost.map((gpu) => ({ ...gpu, fault })),
    ];
    if (failure !== "" && failure !== this.#failure) this.#logger.warn("cannot read all GPUs", { error: failure });
    for (const { id, model, fault: reason } of gpus) {
      if (this.find(id)?.fault === reason) continue;
      if (reason === "") this.#logger.info("a GPU is available", { id, model });
      else this.#logger.warn("a GPU is unhealthy", { id, model, reason });
    }
    this.#failure = failure;
    this.#gpus = gpus.sort((a, b) => a.busId.localeCompare(b.busId));
  }
}

function runSmi(args: readonly string[]): Promise<Output> {
  const options = { timeout: TIMEOUT_MS, killSignal: "SIGKILL", maxBuffer: OUTPUT_BYTES_MAX } as const;
  return new Promise((resolve) => {
    execFile("nvidia-smi", [...args], options, (error, text, stderr) => {
      // It prints most of its errors to stdout.
      const message = `${stderr}\n${text}`.split("\n").find((line) => /^\w/.test(line)) ?? error?.message.trim();
      const failure = error ? `nvidia-smi has failed: ${message}`.slice(0, FAILURE_CHARACTERS_MAX) : "";
      resolve({ text, failure, isInstalled: error?.code !== "ENOENT" });
    });
  });
}
