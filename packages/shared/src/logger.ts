/** The logging interface, which winston's loggers implement. Never log secrets. */
export interface Logger {
  /** Whether a level is enabled, so that callers can skip building messages that would be discarded. */
  isLevelEnabled?(level: string): boolean;
  debug(text: string, fields?: Record<string, unknown>): void;
  info(text: string, fields?: Record<string, unknown>): void;
  warn(text: string, fields?: Record<string, unknown>): void;
  error(text: string, fields?: Record<string, unknown>): void;
}
