import { defineErrors } from "@steppe/shared";

export const httpsErrors = defineErrors({
  invalidSetting: { message: "{setting} must be {expected}", status: 400 },
  noAccount: { message: "no account was registered, and nothing was changed: {reason}", status: 400 },
  tooManyDomains: {
    message: 'the namespace "{namespace}" would have more than {max} HTTPS domains and paths',
    status: 400,
  },
  outdatedProxy: {
    message: 'the proxy on the node "{node}" cannot route by path: upgrade that node first',
    status: 400,
  },
});
