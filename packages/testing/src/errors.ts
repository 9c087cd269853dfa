import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  count: { message: "createCluster: {name} must be a whole number from {least} to {most}, not {value}" },
  option: { message: "createCluster has no option {name}. It has: {known}" },
  duration: { message: 'A duration is milliseconds (>= 0) or text such as "90s" or "1h30m", not {value}' },
  noPorts: {
    message: "No {count} consecutive ports from {first} to {last} are free: stop clusters that are not needed",
  },
  notReady: { message: "The cluster was not ready within {seconds} s: {missing}" },
  notFulfilled: { message: "until: the condition was not fulfilled within {seconds} s{reason}" },
});
