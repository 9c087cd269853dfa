// `steppe cluster join` is killed at ten moments.
import "../machines/joining.test.js";
