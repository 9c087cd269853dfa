// Is loaded into an agent before its own code, and gives it the boot ID of TEST_BOOT_ID.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const { readFile } = fs.promises;
fs.promises.readFile = (file, ...rest) =>
  file === "/proc/sys/kernel/random/boot_id" ? Promise.resolve(process.env.TEST_BOOT_ID) : readFile(file, ...rest);
syncBuiltinESMExports();
