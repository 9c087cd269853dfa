#!/bin/sh
// 2>/dev/null; [ "$1" = agent ] || exec node "$0" "$@"; . "$(dirname "$(readlink -f "$0")")/heap-size.sh"
// 2>/dev/null; steppe_size_heap ""; exec node $steppe_heap "$0" "$@"
// The lines above are a shell script that sizes an agent's heap. To Node they are comments.
// The `steppe` command of an installed package, which contains only the bundles. A checkout uses steppe.js.
import { fileURLToPath } from "node:url";

import { runProgram } from "./program.js";

if (process.argv[2] === "agent") runProgram(fileURLToPath(new URL("program/agent.cjs", import.meta.url)));
else await import("./program/steppe.js");
