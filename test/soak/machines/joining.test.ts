// `steppe cluster join` is killed at ten moments.
import "../../release/machines/joining.test.js";
