import { defineErrors } from "@steppe/shared";

/** Why an exchange with another server has failed. */
export const membershipErrors = defineErrors({
  impostor: { message: "The certificate of {address} is not for a server of the region that it names" },
  anotherCluster: {
    message:
      "{address} belongs to another cluster of region {region}: to add that server here, stop it, move its data_dir away and start it again; to keep both clusters, give one of them another region",
  },
  sameId: { message: "{address} reports that {holder} has the same ID as this server" },
  excluded: { message: "{reason}" },
  regionTaken: {
    message: "{address} knows another cluster of region {region}: give one of them another region",
  },
});
