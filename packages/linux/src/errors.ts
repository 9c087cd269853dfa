import { defineErrors } from "@steppe/shared";

/** Errors of the Linux layer. Their messages reach users as task events. */
export const errors = defineErrors({
  unknownUser: { message: 'failed to launch command: user "{user}" is not known on this node' },
  cgroupFailed: { message: "failed to set the task's limits: {reason}" },
  mountFailed: { message: "cannot mount a file system in memory: {reason}" },
  escapesDirectory: { message: "path {path} escapes the allocation directory" },
  notRegularFile: { message: "{path} is not a regular file: pipes, sockets, devices and directories cannot be read" },
  fileTooLarge: { message: "{path} is larger than {bytesMax} bytes" },
  replacedByTask: { message: "{path} was created by the agent, but the task has replaced it" },
});
