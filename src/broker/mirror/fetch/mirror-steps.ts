import { assert } from '../../../base/assert.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { OffsetRange } from '../../../model/broker/link.ts'
import { batchBaseOffset, batchNextOffset, batchRecordCount } from '../../../protocol/record-batch.ts'
import { coversRange } from './accepted-gaps.ts'
import { isSameBatch } from './source-batches.ts'

/** The topics from which Kafka Streams deletes each record once it has processed it. Joins use the second form. */
const REPARTITION_TOPIC = /-repartition$|-subscription-(registration|response)-(\d+-)?topic$/i

/** A condition that retries cannot fix. */
export class MirrorStopped extends Error {
  readonly state: 'diverged' | 'overtaken'
  /** The repair: a new mirror topic, a new copy of the partition, or also accepting that these offsets differ. */
  readonly remedy: 'delete' | 'copy' | readonly OffsetRange[]

  constructor(state: MirrorStopped['state'], reason: string, remedy: MirrorStopped['remedy'] = 'copy') {
    super(reason)
    this.state = state
    this.remedy = remedy
  }
}

/** A partition's leader, leader epoch and topic ID in the source's metadata. */
export interface SourceRoute {
  readonly nodeId: number
  readonly leaderEpoch: number
  readonly topicId: Uuid
  /** The monotonic time until which the leader is known to have had no successor. It can be infinite in both directions. */
  confirmedMs: number
  isDeposed?: true
}

/** The position of a mirror in its source's log, on one connection. */
export interface Cursor {
  readonly route: SourceRoute
  /** Whether the log had any records when the connection began. */
  readonly hadRecords: boolean
  /** The next offset to fetch. It starts below the end of the mirror if batches must be read again. */
  offset: number
}

/**
 * The phases of a `MirrorPartition`. Only `copying` appends batches, and the only way to it leads through `routed`, which
 * reads the source's offsets again. So no batch is appended after an error or on a new connection, unless the source
 * still continues the mirror's log.
 */
export type MirrorPhase =
  /** Confirms that the topic's config is current. */
  | { readonly name: 'starting' }
  /** Waits for a lookup of the source's leader. Every error that a retry can fix leads here. */
  | { readonly name: 'unrouted'; readonly retryAtMs: number }
  /** Knows the source's leader, but not its offsets. */
  | { readonly name: 'routed'; readonly route: SourceRoute }
  /** Fetches until the source has shown what it has in place of the mirror's last batch. */
  | { readonly name: 'matching'; readonly cursor: Cursor; readonly lastBatch: Buffer }
  | { readonly name: 'copying'; readonly cursor: Cursor }
  /** Needs an operator. The reason is not stored: a new object finds it again, with the help of the log's flags. */
  | { readonly name: 'stopped'; readonly reason: MirrorStopped }
  /** `sealing` ends the mirror for a promotion. `closed` follows a change of the leader, the topic's config or the link. */
  | { readonly name: 'paused' | 'sealing' | 'sealed' | 'closed' }

/** The phases that can follow each phase, besides `closed`. A closed partition is replaced by a new object. */
const NEXT_PHASES: Record<MirrorPhase['name'], readonly MirrorPhase['name'][]> = {
  starting: ['unrouted', 'paused', 'sealing', 'stopped'],
  unrouted: ['routed', 'unrouted', 'stopped'],
  routed: ['matching', 'copying', 'unrouted', 'stopped'],
  matching: ['copying', 'routed', 'unrouted', 'stopped'],
  copying: ['routed', 'unrouted', 'stopped'],
  sealing: ['sealed'],
  stopped: [],
  paused: ['stopped'],
  sealed: [],
  closed: [],
}

/** Stops the broker on a transition that `NEXT_PHASES` lacks, because that could append after an unmatched batch. */
export function assertTransition(from: MirrorPhase, to: MirrorPhase): void {
  const isAllowed = to.name === 'closed' || NEXT_PHASES[from.name].includes(to.name)
  assert(isAllowed, `a mirror must not go from ${from.name} to ${to.name}`)
}

/** The facts about a mirror's log on which the decisions depend. All but `isCompacted` survive a change of the leader. */
export interface MirrorLog {
  readonly startOffset: number
  readonly endOffset: number
  readonly isCompacted: boolean
  /**
   * `detached`: the log is new, or has this cluster's own records before a failback. `following`: the source has had the
   * log's last batch. `diverged`: the source has shown other records.
   */
  readonly attachment: 'detached' | 'following' | 'diverged'
  /** Whether the mirror has never reached the end of the source, or not since an accepted gap. */
  readonly isCatchingUp: boolean
}

/**
 * Returns where a new connection starts to fetch, and the batch that the source must show first, if it still can.
 * @param lastBatch The last batch of the mirror that has records.
 * @param rereadOffset The start of the oldest open transaction whose outcome is unknown, or else the end of the mirror.
 * @throws MirrorStopped if the source is shorter than the mirror
 */
export function planResume(
  mirror: MirrorLog,
  [sourceStart, sourceEnd]: OffsetRange,
  lastBatch: Buffer | null,
  rereadOffset: number,
): { readonly offset: number; readonly toMatch: Buffer | null } {
  if (sourceEnd < mirror.endOffset)
    throw new MirrorStopped(
      'diverged',
      `the source ends at offset ${sourceEnd}, but the mirror at ${mirror.endOffset}`,
    )
  const toMatch = lastBatch !== null && batchNextOffset(lastBatch, 0) > sourceStart ? lastBatch : null
  const offset = Math.min(rereadOffset, toMatch === null ? mirror.endOffset : batchBaseOffset(toMatch, 0))
  return { offset: Math.max(sourceStart, offset), toMatch }
}

/** Whether a batch of the source has records at offsets that the mirror has passed. */
function overlaps(mirror: MirrorLog, batch: Buffer): boolean {
  return batchRecordCount(batch, 0) > 0 && batchBaseOffset(batch, 0) < mirror.endOffset
}

/**
 * Decides about a batch of the source in the phase `matching`. Returns `earlier` if it precedes the mirror's last batch, and
 * `same` if it is that batch. Returns `unproven` if compaction or erasure can explain why it is not.
 * @throws MirrorStopped if nothing can
 */
export function matchLastBatch(
  mirror: MirrorLog,
  lastBatch: Buffer,
  batch: Buffer,
): 'earlier' | 'same' | 'unproven' {
  const offset = batchBaseOffset(lastBatch, 0)
  if (batchNextOffset(batch, 0) <= offset) return 'earlier'
  const isFollowing = mirror.attachment === 'following'
  if (overlaps(mirror, batch)) {
    if (isSameBatch(lastBatch, batch, false)) return 'same'
    // The source can compact a topic before the link has copied the new policy.
    if ((mirror.isCompacted || isFollowing) && isSameBatch(lastBatch, batch, true)) return 'unproven'
    throw new MirrorStopped('diverged', `the source has other records at offset ${offset}`)
  }
  // Compaction would also hide that the source has never had the batch. Erasure is too rare for that.
  if (isFollowing || (mirror.attachment === 'detached' && !mirror.isCompacted)) return 'unproven'
  throw new MirrorStopped('diverged', `the source has no records at offset ${offset}`)
}

/**
 * Returns whether a batch after the mirror's last one shows that one log lacks records, so that the logs must be compared.
 * @throws MirrorStopped if the source has records at offsets that the mirror has used otherwise
 */
export function revealsGap(mirror: MirrorLog, batch: Buffer): boolean {
  const newOffsetCount = batchNextOffset(batch, 0) - mirror.endOffset
  // Missing records can be tombstones, which matter only to a mirror that has records.
  if (!overlaps(mirror, batch))
    return newOffsetCount > batchRecordCount(batch, 0) && mirror.startOffset < mirror.endOffset
  // An erasure in this cluster can have emptied the end of the mirror.
  if (newOffsetCount <= 0 && mirror.attachment === 'following') return true
  throw new MirrorStopped('diverged', `the source has other records at offset ${batchBaseOffset(batch, 0)}`)
}

/** Returns whether the source deletes only the records that Kafka Streams has processed. */
export function isRepartitionTopic(
  name: string,
  config: { readonly retentionMs: number; readonly retentionBytes: number },
): boolean {
  return config.retentionMs < 0 && config.retentionBytes < 0 && REPARTITION_TOPIC.test(name)
}

/**
 * Decides about a source that has deleted all the mirror's records, and the offsets up to `sourceStart` too. Returns
 * whether the mirror's consumers lose anything by skipping them.
 * @throws MirrorStopped if they do, and neither an operator nor an unfinished first copy allows it
 */
export function planSkip(
  mirror: MirrorLog,
  sourceStart: number,
  facts: {
    readonly hadRecords: boolean
    readonly isRepartition: boolean
    readonly accepted: readonly OffsetRange[]
  },
): 'harmless' | 'counted' {
  const { endOffset, attachment } = mirror
  assert(sourceStart > endOffset, 'a mirror skips only offsets that it lacks')
  if (facts.isRepartition || (attachment === 'detached' && !facts.hadRecords)) return 'harmless'
  if (mirror.isCatchingUp || coversRange(facts.accepted, endOffset)) return 'counted'
  throw new MirrorStopped(
    'overtaken',
    `the source deleted offsets ${endOffset} to ${sourceStart - 1} before they were copied`,
    // Skipping would delete the cluster's own records, which no other cluster has.
    attachment === 'detached' ? 'copy' : [[endOffset, sourceStart]],
  )
}
