// Limits the time of patterns that would stall a backtracking engine.
import "../../../packages/api/test/filter/pattern.test.js";
import "../../../packages/scheduler/test/constraints.test.js";
