import * as os from "node:os";

const GO_NAMES: Readonly<Record<string, string>> = { x64: "amd64", ia32: "386", arm64: "arm64", arm: "arm" };

/** This machine's CPU architecture under Go's name, which node attributes and container images use. */
export const GO_ARCHITECTURE = GO_NAMES[os.arch()] ?? os.arch();
