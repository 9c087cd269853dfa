/** How the ACL system is set up. */
export interface AclSettings {
  readonly enabled: boolean;
  /** How soon and how late tokens with an end may end. */
  readonly minExpirationMs: number;
  readonly maxExpirationMs: number;
  /** The region that policies, roles, auth methods, global tokens and namespaces are written in. */
  readonly authoritativeRegion: string;
  /** The index in the operator's file `acl-bootstrap-reset`, which is removed; 0 where there is none. */
  takeBootstrapReset(): Promise<number>;
}
