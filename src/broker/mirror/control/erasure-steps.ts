import { assert } from '../../../base/assert.ts'
import { getOrCreate, sumBy } from '../../../base/collections.ts'
import type { Erasure, ErasureTopic, ReportState } from '../../../model/broker/erasure.ts'

/* The decisions of `ErasureCopier`, without I/O. */

/** A copy's ID starts with this many digits of the original's, so a failback does not copy a request back. */
export const ORIGIN_LENGTH = 16
/** The limits of all links together. They leave half of the cluster's limits to local requests. */
const OPEN_MAX = 48
const LENGTH_MAX = 4 * 1024 * 1024

/** A local request, as far as the decisions need it. */
interface LocalRequest {
  readonly id: string
  /** The topics' `id` is in Kafka's text form. */
  readonly topics: readonly (Partial<ErasureTopic> & { readonly id: string })[]
  readonly completion: object | null
}

/** A request of the source. */
interface ListedRequest {
  readonly id: string
  /** The ID of a follow-up's original, or else `id`. */
  readonly originalId: string
  readonly isComplete: boolean
  readonly reportState: ReportState
}

/** The source's requests for the name of one local topic. They are empty if they have not changed since `digest` was settled. */
export interface Listing<Topic> {
  readonly topic: Topic
  /** The ID of the local topic, in Kafka's text form. */
  readonly topicId: string
  readonly digest: string
  readonly requests: readonly ListedRequest[]
}

/** The work that one request of the source needs. At least one of `report` and `missing` is set. */
export interface ErasureStep<Topic> {
  readonly id: string
  /** A topic that the request covers. The source accepts a report only with one. */
  readonly topic: Topic
  readonly report: 'pending' | 'done' | null
  /** The topics that no local copy covers. */
  readonly missing: readonly Topic[]
}

/**
 * Compares the requests of a source with the local ones, one listing at a time.
 *
 * A report of `done` cannot be taken back, so it needs three proofs:
 * - This cluster has completed a copy of the request, and of each follow-up, for every local topic that they cover.
 *   The copy of a request for an earlier source topic has no offsets. It proves nothing about attached records.
 * - The source has completed the request. Until then, it can add follow-ups, and a new mirror can fetch the records.
 * - The source has listed the requests of every topic that the link has brought here.
 */
export class ErasurePlan<Topic> {
  /** By topic ID, the digests of the listings that need no more work. The source omits them while they are current. */
  readonly settled = new Map<string, string>()
  /** The attached topics that keep an awaited request from being done, because its copy has no offsets for them. */
  readonly uncovered = new Set<Topic>()
  /** By origin and then by topic ID, the state of the local copy. */
  readonly #copies = new Map<string, Map<string, 'open' | 'empty' | 'complete'>>()
  readonly #requests = new Map<string, { topic: Topic; reportState: ReportState; missing: Set<Topic> }>()
  /** The IDs of the requests that lack one of the first two proofs. */
  readonly #unproven = new Set<string>()

  /**
   * @param local the valid local requests. An invalid copy thus counts as missing, and is never reported as done.
   * @param attachedIds the local topics that had records before a link attached them
   */
  constructor(local: readonly LocalRequest[], attachedIds: ReadonlySet<string> = new Set()) {
    for (const { id, topics, completion } of local) {
      const states = getOrCreate(this.#copies, id.slice(0, ORIGIN_LENGTH), () => new Map())
      // A topic has two copies after a failback. The request is done only when both are.
      for (const topic of topics) {
        const isEmpty =
          attachedIds.has(topic.id) &&
          !topic.coversAll &&
          (topic.sourceEndOffsets ?? topic.endOffsets)?.length === 0
        const state = completion === null ? 'open' : isEmpty ? 'empty' : 'complete'
        if (state === 'open' || (states.get(topic.id) ?? 'empty') === 'empty') states.set(topic.id, state)
      }
    }
  }

  /** Whether the source waits for a report of `done`. */
  get isAwaited(): boolean {
    return [...this.#requests.values()].some(({ reportState }) => awaitsReport(reportState))
  }

  get requestCount(): number {
    return this.#requests.size
  }

  add({ topic, topicId, digest, requests }: Listing<Topic>): void {
    this.settled.set(topicId, digest)
    for (const { id, originalId, isComplete, reportState } of requests) {
      const copies = this.#copies.get(id.slice(0, ORIGIN_LENGTH))
      // The copy was completed and then evicted. The source has none of the records, so no topic can get them again.
      if (reportState === 'done' && copies === undefined) continue
      const request = getOrCreate(this.#requests, id, () => ({
        topic,
        reportState,
        missing: new Set<Topic>(),
      }))
      const copy = copies?.get(topicId) ?? 'missing'
      if (copy === 'missing') request.missing.add(topic)
      if (copy === 'empty' && awaitsReport(reportState)) this.uncovered.add(topic)
      if (copy !== 'complete' || !isComplete) this.#unproven.add(id).add(originalId)
      if (copy !== 'complete' || awaitsReport(reportState)) this.settled.delete(topicId)
    }
  }

  /**
   * Returns the work, in the order in which the source has listed the requests.
   * @param hasUnlistedTopic Any request may cover such a topic, so none is done.
   */
  steps(hasUnlistedTopic: boolean): ErasureStep<Topic>[] {
    return [...this.#requests].flatMap(([id, { topic, reportState, missing }]) => {
      const state = hasUnlistedTopic || this.#unproven.has(id) ? 'pending' : 'done'
      assert(
        state === 'pending' || missing.size === 0,
        'an erasure request with a missing copy must not be done',
      )
      const report = awaitsReport(reportState) && reportState !== state ? state : null
      return report === null && missing.size === 0 ? [] : { id, topic, report, missing: [...missing] }
    })
  }
}

function awaitsReport(state: ReportState): boolean {
  return state === 'missing' || state === 'pending'
}

/** Whether a link can store another copy, and which of its copies it must remove first. */
type Admission = { readonly kind: 'full' } | { readonly kind: 'fits'; readonly evicted: readonly string[] }

/**
 * Applies a link's equal share of the limits, so that one source cannot block the erasures of another.
 * @param own the link's copies, oldest first
 * @param evictable the IDs of the requests that have been complete for long enough to be removed
 */
export function admitCopy(
  added: Erasure,
  own: readonly LocalRequest[],
  evictable: ReadonlySet<string>,
  linkCount: number,
): Admission {
  assert(linkCount > 0, 'a link that copies an erasure request must be stored')
  if (own.filter(({ completion }) => completion === null).length >= OPEN_MAX / linkCount)
    return { kind: 'full' }
  const lengthOf = (request: object) => JSON.stringify(request).length
  const evicted: string[] = []
  let excess = sumBy([added, ...own], lengthOf) - LENGTH_MAX / linkCount
  for (const other of own) {
    if (excess <= 0) break
    if (!evictable.has(other.id)) continue
    assert(other.completion !== null, 'an open erasure request must not be evicted')
    evicted.push(other.id)
    excess -= lengthOf(other)
  }
  return excess > 0 ? { kind: 'full' } : { kind: 'fits', evicted }
}
