/** The fence of a cluster that rejects client writes, as `millrace cluster fence` sets it (ADR 97). */
export interface WriteFence {
  /** A random ID that tells this fence from an earlier or later one. */
  readonly id: string
  readonly reason: string
  readonly sinceMs: number
  /**
   * Whether every broker except `excludedBrokers` has stopped acknowledging writes, and has committed those that it
   * acknowledged.
   */
  readonly isConfirmed: boolean
  /** Whether a standby of this cluster was promoted, or is about to be. */
  readonly isReplaced: boolean
  /** The `reason` of the request that has set `isReplaced`. Only that switch may promote its standby, or be undone. */
  readonly replacedBy?: string | undefined
  /** Whether links, and the admin changes and offset commits that they need, continue. A failback uses this. */
  readonly allowsLinks: boolean
  /** Set by `cluster fence`, and cleared by a switch to a standby. Read it through `isDrainingOutput`. */
  readonly drainsOutput?: boolean | undefined
  /**
   * The brokers that were down when the fence was set, and have not seen it since. The other brokers ignore their
   * replicas, so they cannot become leaders or commit a record.
   */
  readonly excludedBrokers: readonly number[]
}

/**
 * Returns whether services still write the records that they committed before the fence, so that a link copies them.
 * The topics of a cluster that is replaced or fails back would diverge through such records.
 */
export function isDrainingOutput(fence: WriteFence | null): boolean {
  return fence?.drainsOutput === true && !fence.isReplaced && !fence.allowsLinks
}

/** The options of a new fence. An existing fence stays as it is, unless `allowsLinks` or `drainsOutput` differs. */
export interface WriteFenceRequest {
  readonly reason: string
  readonly isReplaced?: boolean
  readonly allowsLinks?: boolean
  readonly drainsOutput?: boolean
}

/** The outcome of setting or removing the fence. */
export type WriteFenceOutcome =
  /**
   * The change is stored. The listed brokers have not confirmed that they follow it. `offlinePartitions` names some
   * of the partitions that depend on brokers that are down.
   */
  | { readonly unconfirmedBrokers: readonly number[]; readonly offlinePartitions?: readonly string[] }
  /** The controller is unavailable, or another request changed the fence meanwhile. */
  | { readonly rejected: 'unavailable' }

/** Returns why a fence is not confirmed and what to do, or null if it is confirmed. */
export function describeUnconfirmed(
  outcome: Exclude<WriteFenceOutcome, { rejected: string }>,
): string | null {
  const { unconfirmedBrokers, offlinePartitions } = outcome
  if (unconfirmedBrokers.length === 0) return null
  const brokers = unconfirmedBrokers.join(', ')
  return offlinePartitions?.length
    ? `the partitions ${offlinePartitions.join(', ')} have no leader without these brokers, which are down: ${brokers}`
    : `these brokers have not confirmed the fence and may still acknowledge writes: ${brokers}`
}

/**
 * A step of a planned switch to a standby. `check` changes nothing. `commit` marks the cluster as replaced if it still
 * has the fence `fenceId`, and is not marked yet. `cancel` removes the fence if it has this reason and no such mark.
 */
export interface SwitchRequest {
  readonly step: 'check' | 'fence' | 'commit' | 'cancel'
  readonly clusterId: string
  readonly reason: string
  readonly fenceId?: string | undefined
  /** Whether `cancel` first removes the mark of this switch's own `commit`. */
  readonly isForced?: boolean | undefined
}

/** The state of a primary after a step of a planned switch. */
export interface SwitchState {
  /** If this differs from the request's, the step has changed nothing. */
  readonly clusterId: string
  readonly fence: Omit<WriteFence, 'excludedBrokers'> | null
  readonly downBrokers: readonly number[]
  /** After `check`, why no complete backup is possible. After `fence`, why the fence is not confirmed. */
  readonly obstacle: string | null
  readonly secretsKeyIds: readonly string[]
}

/** The error message for every write that a fenced cluster rejects. */
export const WRITE_FENCED_MESSAGE =
  "the cluster is fenced and rejects writes (see 'millrace cluster fence --status')"
