#!/usr/bin/env node
// The `steppe` command of an installed package, which contains only the bundles. A checkout uses steppe.js.
import { fileURLToPath } from "node:url";

import { resizeHeap, runProgram } from "./program.js";

if (process.argv[2] === "agent") await resizeHeap();

if (process.argv[2] === "agent") runProgram(fileURLToPath(new URL("program/agent.cjs", import.meta.url)));
else await import("./program/steppe.js");
