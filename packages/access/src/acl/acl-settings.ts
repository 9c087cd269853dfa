/** How the ACL system is set up. */
export interface AclSettings {
  readonly enabled: boolean;
  /** Whether callers without a token or a certificate get only the public endpoints. */
  readonly deniesAnonymous?: boolean;
  /** How soon and how late tokens with an end may end. */
  readonly minExpirationMs: number;
  readonly maxExpirationMs: number;
  /** The setting. The function `authoritativeRegion` says which region is authoritative now. */
  readonly authoritativeRegion: string;
  /**
   * The index in the operator's file `acl-bootstrap-reset`, which is removed; 0 where there is none. Rejects if the
   * cluster allows no bootstrap at all.
   */
  takeBootstrapReset(): Promise<number>;
}
