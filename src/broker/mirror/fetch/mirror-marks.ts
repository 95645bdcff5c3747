import { assert } from '../../../base/assert.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { encodeEndTransactionMarker } from '../../../protocol/control-record.ts'
import { stampBatch } from '../../../protocol/record-batch.ts'
import { MIRRORING_MIN } from '../../../raft/model/term-marks.ts'
import type { Partition } from '../../partition/partition.ts'
import type { Acknowledgement } from '../../partition/replica.ts'
import type { MirrorLog } from './mirror-steps.ts'

const WAIT_MS_MAX = 30_000

/** Resolves to whether the log, as far as it is appended now, was written or committed under this leader. */
export async function whenEndReached({ replica, log }: Partition, kind: Acknowledgement): Promise<boolean> {
  return (await replica.waitUntil(kind, log.endOffset, WAIT_MS_MAX)) === 0
}

/** Returns whether the term mark that last attached, flagged or sealed the log, if any, is committed. */
export function isMirrorMarkCommitted({ replica, log }: Partition): boolean {
  return replica.consensus.committedMark.mirroredEnd === log.marks.last().mirroredEnd
}

/**
 * The facts about a mirror that every later leader must know. The flags are part of a term mark, so they are
 * replicated, truncated and backed up together with the batches that they describe.
 */
const FLAGS = {
  /** The source had other records. It must prove that it has the log's last batch before the copy continues. */
  diverged: 1,
  /** The mirror has not caught up yet, so it skips the records that expire at the source. */
  catchingUp: 2,
  /**
   * The log may differ from the source, for example because it has missed a tombstone. The flag only makes the leader
   * compare them at once, for the sake of a failover. A promotion compares them with or without it.
   */
  unverified: 4,
} as const

/** The flags to set or clear. */
export type MirrorFlags = { readonly [Flag in keyof typeof FLAGS]?: boolean }

export function hasFlag({ log, isMirroring }: Partition, flag: keyof typeof FLAGS): boolean {
  return isMirroring && ((log.marks.mirroredEnd - MIRRORING_MIN) & FLAGS[flag]) !== 0
}

/**
 * Tries to append a term mark with these flags, which also attaches the log: later batches come from the source. Returns
 * whether the log has the flags now. The attempt fails while the previous mark is not committed.
 */
export function trySetFlags(partition: Partition, changes: MirrorFlags): boolean {
  let mirroredEnd = MIRRORING_MIN
  for (const flag of Object.keys(FLAGS) as (keyof typeof FLAGS)[])
    if (changes[flag] ?? hasFlag(partition, flag)) mirroredEnd += FLAGS[flag]
  if (partition.log.marks.mirroredEnd !== mirroredEnd) setMirroredEnd(partition, mirroredEnd)
  return partition.log.marks.mirroredEnd === mirroredEnd
}

/** Returns whether the log was attached, and has not been found to diverge since. */
export function isFollowingSource(partition: Partition): boolean {
  return partition.isMirroring && !hasFlag(partition, 'diverged')
}

/** Returns the current facts about a log. Any append or mark outdates them. */
export function mirrorLogOf(partition: Partition): MirrorLog {
  const attachment = hasFlag(partition, 'diverged') ? 'diverged' : 'following'
  return {
    startOffset: partition.startOffset,
    endOffset: partition.log.endOffset,
    isCompacted: partition.config.isCompacted,
    attachment: partition.isMirroring ? attachment : 'detached',
    isCatchingUp: hasFlag(partition, 'catchingUp'),
  }
}

/** Aborts the oldest open transaction at the end of the log. Returns its producer ID, or null if none is open. */
export function abortOldestTransaction(partition: Partition, timestamp: number): number | null {
  assert(partition.isMirroring, 'a link must not abort a transaction of this cluster')
  const open = partition.producers.oldestOpenTransaction()
  if (open === null) return null
  const { producerId, producerEpoch } = open
  const batch = encodeEndTransactionMarker({
    producerId,
    producerEpoch,
    coordinatorEpoch: 0,
    committed: false,
    timestamp,
  })
  stampBatch(batch, 0, partition.log.endOffset, 0)
  partition.appendMirrored(batch)
  return producerId
}

/**
 * Aborts the source's open transactions, and tries to append the term mark after which batches are local.
 * Resolves to whether the log is sealed for good. Repeat the call until it is.
 * @param isCurrent Returns false once the leadership or the topic's config has changed.
 */
export async function seal(
  partition: Partition,
  environment: Environment,
  isCurrent: () => boolean,
): Promise<boolean> {
  const { log, replica } = partition
  const timeSlice = new TimeSlice(environment)
  while (partition.isMirroring) {
    if (!isCurrent() || partition.linkRejection() !== null) return false
    if (abortOldestTransaction(partition, environment.wallMs()) === null) {
      setMirroredEnd(partition, log.endOffset)
      return false
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
  // The successor of a deposed leader may still be mirroring.
  return isMirrorMarkCommitted(partition) && (await replica.confirmLeadership()) !== false
}

function setMirroredEnd(partition: Partition, offset: number): void {
  if (partition.linkRejection() === null)
    partition.replica.consensus.withGroup((group) => group.setMirroredEnd(offset))
}
