import { escapeControls } from "@steppe/shared";
import winston from "winston";

import type { Configuration } from "../configuration/index.js";
import { LogFile } from "./log-file.js";
import { withoutSecrets } from "./redaction.js";

export const LOG_LEVELS = { error: 0, warn: 1, info: 2, debug: 3, trace: 4 };

/** The human-readable format: time, level, message and fields. */
export const lineFormat = winston.format.printf(({ timestamp: at, level, message, ...fields }) => {
  const rest = Object.entries(fields).map(
    ([key, value]) => ` ${key}=${typeof value === "string" ? value : JSON.stringify(value)}`,
  );
  return escapeControls(`${String(at)} [${level.toUpperCase()}] ${String(message)}${rest.join("")}`);
});

/** Hides secrets in the fields of a line. The objects among them belong to the caller, so they are copied first. */
const redaction = winston.format((line) => {
  const copy = { ...line };
  for (const [key, value] of Object.entries(line)) if (typeof value === "object") copy[key] = jsonCopy(value);
  return withoutSecrets(copy) as typeof line;
});

function jsonCopy(value: unknown): unknown {
  try {
    return JSON.parse(JSON.stringify(value));
  } catch {
    return "(not JSON)";
  }
}

/** The agent's logger. It writes text or JSON lines to standard output or to a file. */
export function createLogger(
  configuration: Pick<Configuration, "logLevel" | "logJson" | "logFile" | "logRotation">,
): winston.Logger {
  const { combine, timestamp, json } = winston.format;
  const silent = configuration.logLevel === "OFF";
  // Winston formats a line before it compares the levels, which for a debug line is usually wasted.
  const wantedOnly = winston.format((line) => logger.isLevelEnabled(line.level) && line);
  const logger: winston.Logger = winston.createLogger({
    levels: LOG_LEVELS,
    level: silent ? "error" : configuration.logLevel.toLowerCase(),
    format: combine(wantedOnly(), redaction(), timestamp(), configuration.logJson ? json() : lineFormat),
    transports: [
      configuration.logFile === undefined
        ? new winston.transports.Console({ stderrLevels: [], silent })
        : new winston.transports.Stream({
            stream: new LogFile(configuration.logFile, configuration.logRotation),
            silent,
          }),
    ],
  });
  return logger;
}
