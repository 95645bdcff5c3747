/** The fence of a cluster that rejects client writes, as `millrace cluster fence` sets it (ADR 97). */
export interface WriteFence {
  /** A random ID that tells this fence from an earlier or later one. */
  readonly id: string
  readonly reason: string
  readonly sinceMs: number
  /** Whether every broker has stopped acknowledging writes, and has committed those that it acknowledged. */
  readonly isConfirmed: boolean
  /** Whether a backup command has reported that a standby of this cluster was promoted. */
  readonly isReplaced: boolean
}

/** The outcome of setting or removing the fence. */
export type WriteFenceOutcome =
  /** The change is stored. The listed brokers have not confirmed that they follow it. */
  | { readonly unconfirmedBrokers: readonly number[] }
  /** The controller is unavailable, or another request changed the fence meanwhile. */
  | { readonly rejected: 'unavailable' }

/** The error message for every write that a fenced cluster rejects. */
export const WRITE_FENCED_MESSAGE =
  "the cluster is fenced and rejects writes (see 'millrace cluster fence --status')"
