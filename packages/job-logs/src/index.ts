// Reading a job's logs in order of time. Nodes, servers and the command line each use a part.
export { readFrames, writeFrames } from "./frame-stream.js";
export * from "./frames.js";
export { LogResume } from "./log-resume.js";
export { EXACT_WITHIN_MS, type LogFile, type LogSource, type TimeMark } from "./log-source.js";
export { readNodeLogs } from "./node-logs.js";
export { type LogQuery, logQueryParameters, parseLogQuery, usesRanges } from "./query.js";
export { TimeQueue } from "./time-queue.js";
