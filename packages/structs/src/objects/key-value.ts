/** A key with its value. Source: the key-value store of the Consul-compatible API. */
export interface KeyValue {
  Key: string;
  /** Base64; empty for no value. */
  Value: string;
  /** An unsigned 64-bit number that belongs to the client, in decimal: it does not fit a JavaScript number. */
  Flags: string;
  /** The session that holds the lock; empty for none. */
  Session: string;
  /** How often the lock was acquired. */
  LockIndex: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Where a key was: lets those who watch a prefix see that something went, until it is collected. */
export interface KeyTombstone {
  Key: string;
  /** By the leader's clock, for the collection. */
  DeletedAtMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** A lock that may not be acquired again yet, because its holder was lost: it may not know that so soon. */
export interface KeyLockDelay {
  Key: string;
  /** By the leader's clock. */
  UntilMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Who holds locks, and what ends that. */
export interface Session {
  ID: string;
  Name: string;
  /** The name of a node of the catalog. */
  Node: string;
  /** Nanoseconds. */
  LockDelay: number;
  /** `release` or `delete`: what becomes of the keys that it holds. */
  Behavior: string;
  /** A Go duration, or empty for one that does not expire. */
  TTL: string;
  /** The ids of checks of the node. */
  NodeChecks: string[];
  /** The ids of checks of the node's services. */
  ServiceChecks: { ID: string; Namespace: string }[];
  CreateIndex: number;
  ModifyIndex: number;
}
