import { rethrowAssertion } from '../../base/assert.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import { scannerOf } from '../../gateway/admin/records/record-search.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import { ClientError } from '../../kafka-client/client-error.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import type { Scanner } from '../../kafka-client/search/record-scan.ts'
import { ErasureCount, type TopicMatches, trimKey } from '../../model/broker/erasure-count.ts'
import { hashKeys } from '../../storage/erasure/erasure-filter.ts'
import type { ErasureMatches } from '../metadata/erasure-entry.ts'
import { DelayedCopies } from './delayed-copies.ts'
import type { ErasureContext } from './erasure-worker.ts'

const PAGE_MS = 1_000
const STALLED_PAUSE_MS = 250
/** How long a new request waits for its count. */
const COUNT_MS_MAX = 5_000
const DRY_RUN_AGE_MS_MAX = 15 * 60_000
const DRY_RUNS_MAX = 32
/** A longer key of a record is not reported as a near miss. */
const NEAR_MISS_BYTES_MAX = 256

/** The input of a count. It reads as the caller, like a record search, with the caller's permissions and quotas. */
interface CountQuery {
  readonly cluster: Cluster
  readonly request: Pick<HttpRequest, 'traffic' | 'aborted' | 'isVisible' | 'principal'>
  /** The result of `selectTopics`. */
  readonly topics: Readonly<Record<'covered' | 'deleted', readonly { readonly name: string }[]>>
  readonly keys: readonly Buffer[]
  /** Whether to look for the keys of records that differ from `keys` only in their padding. */
  readonly findsNearMisses?: boolean
}

/**
 * Counts the records that an erasure request would remove. It reads each partition from its leader, so replicas and
 * archived copies of a record count once.
 */
export class MatchCounter {
  readonly #context: ErasureContext
  readonly #delayedCopies: DelayedCopies
  /** The totals of the latest dry runs, least recent first. They contain no key. */
  readonly #dryRuns = new Map<string, { readonly count: ErasureCount; readonly atMs: number }>()
  #salt: string | undefined

  constructor(context: ErasureContext) {
    this.#context = context
    this.#delayedCopies = new DelayedCopies(context)
  }

  /**
   * Returns one page of a dry run, which takes about a second.
   * @param cursor Empty at first, then the `next` of the previous page: a topic name, a slash and a scan cursor.
   */
  async dryRun(query: CountQuery, cursor: string) {
    const page = await this.#countPage(query, cursor)
    const id = this.#idOf(query)
    const count = cursor === '' ? new ErasureCount() : this.#dryRuns.get(id)?.count
    if (count?.next !== cursor) return page
    count.add({ ...page, near_misses: [] })
    this.#dryRuns.delete(id)
    this.#dryRuns.set(id, { count, atMs: this.#context.environment.monotonicMs() })
    if (this.#dryRuns.size > DRY_RUNS_MAX) this.#dryRuns.delete(this.#dryRuns.keys().next().value!)
    return page
  }

  /**
   * Returns the counts for a new request, or undefined if they are unknown. If the topics are too large to read in time,
   * it returns the totals of the caller's recent dry run, or its partial count if that is higher. No failure may prevent
   * the erasure.
   */
  async count(query: CountQuery): Promise<ErasureMatches | undefined> {
    const { environment } = this.#context
    const stop = new AbortController()
    const { traffic, isVisible, principal } = query.request
    const request = { ...(traffic && { traffic }), isVisible, principal, aborted: stop.signal }
    const fresh = new ErasureCount()
    const readAll = async () => {
      while (fresh.next !== null && !stop.signal.aborted)
        fresh.add(await this.#countPage({ ...query, request }, fresh.next))
    }
    await withTimeout(environment, COUNT_MS_MAX, readAll().catch(rethrowAssertion), undefined)
    stop.abort()
    const id = this.#idOf(query)
    const dryRun = this.#dryRuns.get(id)
    this.#dryRuns.delete(id)
    const isUsable =
      dryRun?.count.next === null &&
      environment.monotonicMs() - dryRun.atMs < DRY_RUN_AGE_MS_MAX &&
      (dryRun.count.recordCount ?? 0) >= (fresh.recordCount ?? 0)
    const { recordCount, matchedKeys, isExact } = fresh.next !== null && isUsable ? dryRun.count : fresh
    if (recordCount === null || (recordCount === 0 && !isExact)) return undefined
    return { recordCount, keyCount: matchedKeys.size, isExact }
  }

  #idOf({ request, topics, keys }: CountQuery): string {
    this.#salt ??= this.#context.environment.randomBytes(16).toString('base64')
    const names = topics.covered.map(({ name }) => [name, request.isVisible('read', 'topic', name)])
    const parts = [request.principal.name, names, hashKeys(this.#salt, keys)]
    return hashKeys(this.#salt, [Buffer.from(JSON.stringify(parts))])
  }

  async #countPage(query: CountQuery, cursor: string) {
    const { cluster, request, topics } = query
    const [, first = '', position] = /^([\w.-]+)\/([\d.]*)$/.exec(cursor) ?? []
    if (cursor !== '' && (position === undefined || /\d{16}/.test(position)))
      throw httpProblemError('bad-request', 'cursor must be the next value of the previous page')
    const { environment } = cluster
    const keys = new KeyMatcher(query)
    const scan = scannerOf(cluster, request)
    const endMs = environment.monotonicMs() + PAGE_MS
    const matches: TopicMatches[] = []
    const pageUntil = (next: string | null) => ({
      matches,
      matched_keys: [...keys.matched],
      near_misses: Array.from(keys.nearMisses, ([index, found]) => ({ index, found })),
      next,
    })
    const skip = (topic: string, warning: string) => matches.push({ topic, count: null, warning })
    for (const { name: topic } of topics.covered.filter(({ name }) => name >= first)) {
      if (matches.length > 0 && environment.monotonicMs() >= endMs) return pageUntil(`${topic}/`)
      if (!request.isVisible('read', 'topic', topic)) {
        skip(topic, "counting requires the 'read' permission")
        continue
      }
      try {
        const { next, ...counted } = await this.#countPart(
          scan,
          keys,
          topic,
          (topic === first && position) || undefined,
        )
        matches.push({ topic, ...counted })
        if (next !== null) return pageUntil(`${topic}/${next}`)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        skip(topic, error.message)
      }
    }
    for (const { name } of topics.deleted) skip(name, 'the archive of a deleted topic is not counted')
    return pageUntil(null)
  }

  /** Counts one page of a topic. The last page of a delay topic also counts its records that remain only as copies. */
  async #countPart(scan: Scanner, keys: KeyMatcher, topic: string, from: string | undefined) {
    let count = 0
    // A forward scan that returns no record passes each record to the predicate exactly once.
    const matches = ({ key }: ConsumedRecord) => {
      if (key !== null && keys.note(key)) count++
      return false
    }
    // An erasure also removes the records of open and aborted transactions.
    const page = await scan({ topic, direction: 'forward', from, matches, recordsMax: 1, isolationLevel: 0 })
    const [offline] = page.unavailable
    const [skipped] = page.skipped
    const unread = skipped && `partition ${skipped.partition}, offset ${skipped.offset}: ${skipped.reason}`
    const warning = offline === undefined ? (unread ?? null) : `partition ${offline} has no leader`
    if (page.remainingCount > 0) {
      if (page.next === page.previous) await sleep(this.#context.environment, STALLED_PAUSE_MS)
      return { count, warning, next: page.next }
    }
    const copies = await this.#delayedCopies.count(topic, keys.keys, keys.matched)
    const uncounted = copies.isComplete ? null : 'some long-delayed records were not read'
    return { count: count + copies.count, warning: warning ?? uncounted, next: null }
  }
}

/** Compares the keys of records with those of a request, which it identifies by their index. */
class KeyMatcher {
  readonly keys: readonly Buffer[]
  readonly matched = new Set<number>()
  readonly nearMisses = new Map<number, string>()
  readonly #byBytes: ReadonlyMap<string, number>
  readonly #byTrimmed: Map<string, number>

  constructor({ keys, findsNearMisses }: CountQuery) {
    this.keys = keys
    this.#byBytes = new Map(keys.map((key, index) => [key.toString('latin1'), index]))
    this.#byTrimmed = new Map(findsNearMisses ? keys.map((key, index) => [trimKey(`${key}`), index]) : [])
    this.#byTrimmed.delete('')
  }

  /** Returns whether a record's key is one of the keys. */
  note(key: Buffer): boolean {
    const index = this.#byBytes.get(key.toString('latin1'))
    if (index !== undefined) this.matched.add(index)
    else if (this.#byTrimmed.size > 0 && key.length <= NEAR_MISS_BYTES_MAX) {
      const text = key.toString()
      const similar = this.#byTrimmed.get(trimKey(text))
      if (similar !== undefined) this.nearMisses.set(similar, text)
    }
    return index !== undefined
  }
}
