/** The fields of `/v1/job/:id/why` that the page shows. */
export interface Explanation {
  readonly Notes: readonly string[];
  readonly Groups: readonly GroupExplanation[];
}

export interface GroupExplanation {
  readonly Name: string;
  readonly Desired: number;
  readonly Missing: number;
  readonly Summary: string;
  readonly Nodes: number;
  readonly Filters: readonly {
    readonly Stage: string;
    readonly Reason: string;
    readonly Nodes: number;
    readonly Removed: number;
    readonly Examples: readonly string[];
  }[];
  readonly NearestMisses: readonly {
    readonly NodeID: string;
    readonly NodeName: string;
    readonly Lacks: readonly { readonly Text: string }[];
  }[];
  readonly SmallestChange: {
    readonly Description: string;
    readonly WhatIf: { readonly Group?: string; readonly Count?: number } | null;
  } | null;
}
