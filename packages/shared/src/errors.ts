/** One row of an error table: the message, and the HTTP status if the error reaches a client. */
export interface ErrorKind {
  readonly message: string;
  readonly status?: number;
}

/** An error from a package's table. `code` is stable, and `message` is one clear line that says what to do. */
export class SteppeError extends Error {
  override readonly name = "SteppeError";
  readonly code: string;
  /** The HTTP status that a client sees; 500 unless the table says otherwise. */
  readonly status: number;
  /** The values in the message, so that a handler does not have to parse them out of the text. */
  readonly values: Readonly<Record<string, string | number>>;

  constructor(
    code: string,
    message: string,
    status: number,
    cause?: unknown,
    values: Readonly<Record<string, string | number>> = {},
  ) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.status = status;
    this.values = values;
  }
}

/**
 * Makes the constructors of a package's errors from its table. `{name}` in a message is filled from the values:
 * `const errors = defineErrors({ noLeader: { message: "No cluster leader", status: 500 } }); throw errors.noLeader();`
 */
export function defineErrors<K extends string>(
  table: Record<K, ErrorKind>,
): Record<K, (values?: Record<string, string | number>, cause?: unknown) => SteppeError> {
  const constructors = {} as Record<K, (values?: Record<string, string | number>, cause?: unknown) => SteppeError>;
  for (const code of Object.keys(table) as K[]) {
    const { message, status } = table[code];
    constructors[code] = (values = {}, cause) =>
      new SteppeError(
        code,
        message.replace(/\{(\w+)\}/g, (whole, key: string) => String(values[key] ?? whole)),
        status ?? 500,
        cause,
        values,
      );
  }
  return constructors;
}

/** Returns the message of any thrown value. */
export function errorMessage(error: unknown): string {
  // A connection that has failed on each of a name's addresses has no message of its own.
  if (error instanceof AggregateError && error.message === "") return error.errors.map(errorMessage).join("; ");
  return error instanceof Error ? error.message : String(error);
}

/** A response with a status other than 2xx. The message is the response body. */
export class StatusError extends Error {
  constructor(
    readonly statusCode: number,
    text: string,
  ) {
    super(text === "" ? `the server answered with status ${statusCode}` : `${text} (status ${statusCode})`);
  }
}

/** Whether a write has failed for lack of space. LevelDB reports that only as text. */
export const isDiskFull = (error: unknown): boolean =>
  ["ENOSPC", "EDQUOT"].includes((error as { code?: string } | undefined)?.code ?? "") ||
  /No space left on device|Dis[kc] quota exceeded/.test(errorMessage(error));
