import { defineErrors } from "@steppe/shared";

/** Errors of the drivers. Their messages reach users as task events. */
export const errors = defineErrors({
  commandMissing: { message: "missing command for {driver} driver" },
  commandNotFound: { message: "failed to launch command: file {command} not found under path {path}" },
  commandNotExecutable: { message: "failed to launch command: {command} is not an executable file" },
  supervisorFailed: { message: "failed to launch command: {reason}" },
  classMissing: { message: "jar_path or class must be specified" },
  mountPointUnsafe: { message: "{path} cannot be used as a mount point: {found} is not a {kind}" },
  cgroupFailed: { message: "failed to set the task's limits: {reason}" },
  badConfig: { message: "config: {field} must be {expected}" },
  unknownField: { message: "config: {field} is not a field of the {driver} driver" },
  fieldRefused: { message: "config: {field} has no effect with the {driver} driver: {reason}" },
  notAllowed: { message: "{what} are not allowed on this node: see its option {option}" },
  migUnsupported: { message: "This driver cannot use a MIG instance of a GPU: use docker, podman or raw_exec" },
  badEndpoint: { message: "{endpoint} is not a container engine address: unix:///PATH or tcp://HOST:PORT is expected" },
  engineAbsent: { message: "No container engine answers: {reason}" },
  engineUnreachable: { message: "The container engine at {endpoint} cannot be reached: {reason}" },
  engineRefused: { message: "{reason}" },
  imageMissing: { message: "image name required for {driver} driver" },
  notPodman: { message: "The container engine at {endpoint} is not Podman" },
  imageFailed: { message: "Failed to pull `{image}`: {reason}" },
  noRoomForImage: {
    message: "No room for `{image}`: {reason}. Free some space on the node, or make the image smaller",
  },
  containerFailed: { message: "Failed to start container: {reason}" },
  guestFileMissing: { message: "the file {path} does not exist: download it with an artifact block" },
  guestMemory: {
    message: "memory = {memory} is too little: QEMU itself needs {needed} MB, and the guest gets the rest",
  },
  noKvm: { message: 'KVM is not available: {reason}. Without it, use accelerator = "tcg"' },
  guestSignal: { message: "The qemu driver cannot send signals or commands to a guest", status: 400 },
  mockStartError: { message: "{text}" },
  unknownSignal: { message: 'unknown signal "{signal}"', status: 400 },
  attachedInterrupted: { message: "the command was interrupted because Docker has stopped" },
  attachedBefore: {
    message: "the command was interrupted, and may have done a part of its work. It does not run again",
  },
  notAttached: { message: "no client has attached, so the task was not started" },
  taskNotRunning: { message: "Task not running", status: 400 },
  noExecInProxy: { message: "a proxy of the mesh runs no commands: choose another task of the group", status: 400 },
  noTerminal: { message: "A tty needs the program script (util-linux) on this node", status: 500 },
});

export function recoverable<E extends Error>(error: E): E {
  return Object.assign(error, { recoverable: true });
}
