// Upgrades from each release before the newest.
import "../../cluster/cluster/upgrade.test.js";
