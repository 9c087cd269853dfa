/** A place in the Compose file or in an env file. Lines count from 1. */
export interface Location {
  readonly file: string;
  readonly line: number;
}

/** The message names the service and the key, and says what to do. It never holds the value of a variable. */
export interface Problem extends Location {
  readonly message: string;
}
