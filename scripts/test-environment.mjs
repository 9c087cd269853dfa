import { runInContext } from "node:vm";

import { TestEnvironment } from "jest-environment-node";

/** Globals that hot code reads, and that no test replaces. */
const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math,
  Number, Object, Promise, Reflect, RegExp, Set, String, Symbol, Uint8Array, Uint32Array, WeakMap, WeakSet`;

/** In Jest's sandbox each read of a global calls into Node, which V8 cannot optimize. Constants of the same names can be. */
export default class Environment extends TestEnvironment {
  async setup() {
    await super.setup();
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
  }
}
