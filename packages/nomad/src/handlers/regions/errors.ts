import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  invalidRegion: { message: "a region needs a name without dots, its roots, and at most {max} servers", status: 400 },
  needsUpgrade: { message: "upgrade all servers of region {region} first", status: 400 },
  notAuthoritative: {
    message: "region {authority} is the authoritative one: run `steppe cluster token create region` there",
    status: 409,
  },
  ownToken: { message: "this cluster has made the token: run the command in the other cluster", status: 409 },
  sameName: {
    message:
      "both clusters have the region name {region}. Rename the joining one, as docs/operating/regions.md describes. A new cluster gets its name from `steppe cluster init -region NAME`",
    status: 409,
  },
  nameTaken: {
    message:
      "another cluster is the region {region}. If it is lost, run `steppe cluster region remove {region}` in region {authority} first",
    status: 409,
  },
  hasRegions: {
    message:
      "this cluster is already federated with {regions}. Create the token here, and use it in the other cluster, or run `steppe cluster region remove` first",
    status: 409,
  },
  tooManyRegions: { message: "a federation has at most {max} regions", status: 409 },
  clockSkew: {
    message: "the clocks of the two regions' leaders differ by {seconds} s: set them, with `timedatectl set-ntp true`",
    status: 409,
  },
  portsBlocked: {
    message:
      "server {server} of region {from} does not reach region {to}:\n{list}\nOpen these ports between all servers of both regions. They must reach each other at the addresses that they advertise",
    status: 409,
  },
  clashes: {
    message:
      "regions share their policies and namespaces, and these differ between the two clusters:\n{list}\nMake them equal, or rename or delete them on one side. One with an ID differs by that, and needs another name. Nothing was changed",
    status: 409,
  },
  gainedRights: {
    message:
      "these name something that only the other cluster has, and would gain its rights:\n{list}\nChange or delete them, or create the same policy on both sides. Nothing was changed",
    status: 409,
  },
  tokensUnchecked: {
    message:
      "region {region} does not respond, so its tokens cannot be checked against the new policies. Wait for it, or remove it",
    status: 409,
  },
  notShared: { message: "the authoritative region cannot store the {reason}", status: 409 },
  admissionRefused: { message: "{reason}", status: 409 },
  admissionFailed: {
    message: "region {region} has not completed the request: {reason}. Run the command again",
    status: 502,
  },
  regionNotFound: { message: "there is no region {region}: `steppe cluster region list` names them", status: 404 },
  ownRegion: { message: "a region cannot remove itself: run the command in another one", status: 400 },
  isAuthoritative: {
    message: "region {region} is the authoritative one: run `steppe cluster region promote` in another region first",
    status: 409,
  },
  stillResponds: { message: "region {region} still responds: {advice}", status: 409 },
  nothingShared: { message: "this region follows no other, so it needs no promotion", status: 400 },
  tooManyBlocked: {
    message: "a region that is cut off blocks at most {max} tokens: promote it, and delete the token",
    status: 409,
  },
  tokenBlocked: { message: "this token is blocked: create a new one", status: 400 },
  onlyBlocked: {
    message:
      "the token is blocked in region {own}, but may be valid in region {region} until that one responds again: {reason}",
    status: 502,
  },
});
