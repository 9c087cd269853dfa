import { errorMessage, Mutex } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

/**
 * Stores the other servers' last known addresses in a small file. They do not contact a server that they have removed,
 * so after a restart it has to find them itself, even if its `retry_join` is out of date.
 */
export class RememberedPeers {
  /** The addresses that were known when this server started. */
  readonly addresses: readonly string[];
  readonly #path: string;
  readonly #warn: (text: string) => void;
  #content: string;
  readonly #writes = new Mutex();

  private constructor(path: string, addresses: readonly string[], warn: (text: string) => void) {
    this.#path = path;
    this.addresses = addresses;
    this.#content = contentOf(addresses);
    this.#warn = warn;
  }

  /** Reads the file. An unreadable file does not prevent startup: it causes a warning and an empty list. */
  static async open(path: string, warn: (text: string) => void): Promise<RememberedPeers> {
    try {
      return new RememberedPeers(path, parse((await readIfExists(path)) ?? "[]"), warn);
    } catch (error) {
      warn(`The other servers' addresses in ${path} cannot be read: ${errorMessage(error)}`);
      return new RememberedPeers(path, [], warn);
    }
  }

  /** Saves the addresses if they have changed. Writes are serialized. */
  save(addresses: readonly string[]): void {
    const content = contentOf(addresses);
    if (content === this.#content) return;
    this.#content = content;
    this.#writes
      .run(() => writeDurably(this.#path, content))
      .catch((error: unknown) => this.#warn(`${this.#path} cannot be written: ${errorMessage(error)}`));
  }

  /** Resolves when everything is on disk. */
  written(): Promise<void> {
    return this.#writes.idle();
  }
}

const contentOf = (addresses: readonly string[]): string => `${JSON.stringify([...addresses].sort())}\n`;

function parse(text: string): string[] {
  const addresses = JSON.parse(text) as unknown;
  return Array.isArray(addresses) ? addresses.filter((address) => typeof address === "string") : [];
}
