import { rethrowAssertion } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { boundedString, type Infer, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { SERVICES } from '../../extensions/services.ts'
import { ERASURE_KEYS_MAX, type Erasure, type ErasureTopic } from '../../model/broker/erasure.ts'
import { REDRIVE_COUNT_HEADER } from '../../model/formats/dead-letter-headers.ts'
import { type RecordCursor, readRecord } from '../../protocol/records.ts'
import { isRejected } from '../../state-machine/pending-requests.ts'
import { ErasureFilter, hashKeys } from '../../storage/erasure/erasure-filter.ts'
import { FOLLOW_UP_PREFIX, isErasureChange } from '../metadata/erasures.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { hasBeenSource } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import { registerLeaderQuery } from '../service-host/partition-leader-query.ts'
import { ErasedRecordMatcher } from './erased-records.ts'
import type { ErasureContext } from './erasure-worker.ts'
import { erasureOf, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

/** A request's step continues in the background after this time, so that it does not delay other requests. */
const STEP_WAIT_MS = 1_000
/** A step can scan many records, so one that has failed is not repeated at once. */
const RETRY_MS = 30_000
/** The pause after a follow-up starts at this and doubles, so a producer that forges origins causes few of them. */
const PAUSE_MS_MIN = 100
/** A follow-up takes no further copies beyond this many. The next one takes the rest. */
const OFFSETS_MAX = 10_000
const [COPIES_TOPIC] = SERVICES.flatMap(({ manifest }) => manifest.sources?.copiesTopic ?? [])

/** `laterKeys` has the hashes of the erased keys that clients have produced again before `offset`. */
const isScan = objectOf({
  id: boundedString(24),
  offset: integerInRange(0),
  laterKeys: listOf(boundedString(16), ERASURE_KEYS_MAX),
})
type Scan = Infer<typeof isScan>

/** The methods of `Erasures` that create a request. */
interface Requests {
  prepare(topics: readonly TopicImage[], keys: null): Promise<Erasure>
  submit(erasure: Erasure, owner: string): Promise<void>
}

/**
 * Erases the copies that a request's own end offsets do not cover (ADR 103). When all other copies are done, the
 * controller waits until no outbox has an erased record, and then stores follow-up requests, one at a time: for the
 * copies that were written meanwhile, and last for the logs of the services through which records pass.
 */
export class FollowUps {
  readonly #erasures: Requests
  readonly #context: ErasureContext
  readonly #steps = new Map<string, Promise<boolean>>()
  readonly #retryMs = new WeakMap<StoredErasure, number>()
  readonly #matchers = new WeakMap<StoredErasure, ReturnType<typeof matchersOf> & { count: number }>()
  readonly #scan
  readonly #isDrained
  /** The requests that were open during this process. A service cannot have read the records of the others. */
  #seen = new Set<string>()
  #isClosed = false

  constructor(erasures: Requests, context: ErasureContext) {
    this.#erasures = erasures
    this.#context = context
    const { routing } = context.services
    this.#scan = registerLeaderQuery(routing, 'erasure-scan', isScan, (at, scan) => this.#scanPage(at, scan))
    this.#isDrained = registerLeaderQuery(routing, 'erasure-outbox', boundedString(24), (at, id) =>
      this.#isOutboxDrained(at, id),
    )
    this.#updateServices()
    context.metadata.subscribe((change) => isErasureChange(change) && this.#updateServices())
  }

  /** Does the next step for a request whose other copies are done. Resolves to true if none remains. */
  async advance(erasure: StoredErasure): Promise<boolean> {
    const { environment } = this.#context
    if (environment.monotonicMs() < (this.#retryMs.get(erasure) ?? 0)) return false
    const step = getOrCreate(this.#steps, erasure.id, () => this.#step(erasure))
    const isDone = await withTimeout(environment, STEP_WAIT_MS, step, null).catch((error) => {
      this.#steps.delete(erasure.id)
      this.#retryMs.set(erasure, environment.monotonicMs() + RETRY_MS)
      throw error
    })
    if (isDone !== null) this.#steps.delete(erasure.id)
    return isDone === true
  }

  close(): void {
    this.#isClosed = true
  }

  /** Stops the services from sending or copying the erased records that they have in memory. */
  #updateServices(): void {
    const { metadata, services } = this.#context
    const known = validErasuresOf(metadata.image).filter(
      ({ id, hashes, completion }) => hashes !== null && (completion === null || this.#seen.has(id)),
    )
    if (known.length === this.#seen.size && known.every(({ id }) => this.#seen.has(id))) return
    this.#seen = new Set(known.map(({ id }) => id))
    let matcher: ErasedRecordMatcher | undefined
    services.erased = () => (matcher ??= new ErasedRecordMatcher(metadata, known))
  }

  async #step(erasure: StoredErasure): Promise<boolean> {
    if (!hasFollowUps(erasure)) return true
    const { image } = this.#context.metadata
    const earlier = followUpsOf(this.#context, erasure)
    const last = earlier.at(-1)
    if (last !== undefined && (last.completion === null || last.hashes === null))
      return last.completion !== null
    const pausedMs = Math.abs(this.#context.environment.wallMs() - (last?.completion?.completedMs ?? 0))
    if (last !== undefined && pausedMs < PAUSE_MS_MIN * 2 ** earlier.length) return false
    const logs = copyingLogs(this.#context)
    for (const { id: topicId, partitions } of logs)
      for (const { index: partition } of partitions)
        if (!(await this.#isDrained({ topicId, partition }, erasure.id))) return false
    const topics = await this.#findLateCopies(erasure)
    if (topics === null) return false
    const copies = image.topics.get(COPIES_TOPIC!)
    // The follow-ups that a restore has added have no origins.
    const covered = earlier.findLastIndex((each) => each.topics.some(({ origins }) => origins))
    const uncovered = covered < 0 ? [erasure, ...earlier] : earlier.slice(covered + 1)
    const origins = [...uncovered.flatMap((each) => each.topics), ...topics].filter(({ id }) =>
      hasBeenSource(image.topicsById.get(uuidFromString(id)!)?.configs ?? new Map()),
    )
    if (copies !== undefined && origins.length > 0)
      topics.push({ ...(await this.#erasures.prepare([copies], null)).topics[0]!, origins })
    if (topics.length + logs.length === 0) return true
    const next =
      topics.length > 0
        ? { ...erasure, createdMs: Math.floor(this.#context.environment.wallMs()), topics }
        : await this.#erasures.prepare(logs, null)
    await this.#erasures.submit(
      { ...next, id: followUpId(erasure, earlier.length) },
      FOLLOW_UP_PREFIX + erasure.owner,
    )
    return false
  }

  /** Returns the offsets of the copies after a request's end offsets, or null if a leader is unavailable. */
  async #findLateCopies({ id, topics }: StoredErasure): Promise<ErasureTopic[] | null> {
    const found: ErasureTopic[] = []
    let count = 0
    const { topicsById } = this.#context.metadata.image
    const existing = topics.filter((topic) => topicsById.has(uuidFromString(topic.id)!))
    const images = existing.map((topic) => topicsById.get(uuidFromString(topic.id)!)!)
    for (const [index, { endOffsets }] of (await this.#erasures.prepare(images, null)).topics.entries()) {
      const [topic, image] = [existing[index]!, images[index]!]
      const offsets = endOffsets.map((): number[] => [])
      for (const [partition, endOffset] of endOffsets.entries())
        for (
          let scan: Scan = { id, offset: topic.endOffsets[partition] ?? 0, laterKeys: [] };
          scan.offset < endOffset && count < OFFSETS_MAX;
        ) {
          const page = this.#isClosed ? null : await this.#scan({ topicId: image.id, partition }, scan)
          if (page === null || page.next.offset === scan.offset) return null
          offsets[partition] = offsets[partition]!.concat(page.offsets)
          count += page.offsets.length
          scan = page.next
        }
      const ends = offsets.map((list) => (list.at(-1) ?? -1) + 1)
      if (ends.some((end) => end > 0)) found.push({ ...topic, endOffsets: ends, offsets })
    }
    return found
  }

  /** Reads the next batches on a partition's leader, and returns the offsets of the copies in them. */
  async #scanPage(partition: Partition, { id, offset, laterKeys }: Scan) {
    const { environment, services } = this.#context
    const matchers = this.#matchersOf(id)
    if (matchers === null) return null
    const startMs = environment.monotonicMs()
    const [offsets, later] = [[] as number[], new Set(laterKeys)]
    const visit = (cursor: RecordCursor): boolean => {
      if (offsets.length === OFFSETS_MAX) return false
      if (!matchers.keys.isErased(cursor)) return true
      const record = readRecord(cursor)
      const key = hashKeys(matchers.salt, [record.key!])
      // A redrive removes the origin. It is a copy of an erased record unless the key has been produced again.
      const isRedriven = record.headers.at(-1)?.key === REDRIVE_COUNT_HEADER
      if (matchers.erased.hasOriginOf(record) || (isRedriven && !later.has(key))) offsets.push(record.offset)
      else if (record.value !== null) later.add(key)
      return true
    }
    const source = new SourcePartition(partition, services.routing.batchThreads, environment, 'uncommitted')
    const end = await source.visit(Math.max(offset, source.startOffset), visit).catch(rethrowAssertion)
    // This leaves half of the time for other work.
    await sleep(environment, environment.monotonicMs() - startMs)
    return end === undefined ? null : { offsets, next: { id, offset: end, laterKeys: [...later] } }
  }

  async #isOutboxDrained({ topic, index }: Partition, id: string): Promise<boolean> {
    const { partitions } = this.#context.services.copyingHosts.get(topic) ?? {}
    const outbox = () => new Map(partitions?.entries()).get(index)?.outbox
    const [before, erased] = [outbox(), this.#matchersOf(id)?.erased]
    // The first query proves that the state is loaded, and the second that it is committed.
    const isServing = async () => !isRejected(await partitions!.queryPartition(index, { kind: 'ping' }))
    if (before === undefined || erased === undefined || !(await isServing())) return false
    return !before.some((record) => erased.hasOriginOf(record)) && (await isServing()) && outbox() === before
  }

  #matchersOf(id: string) {
    const erasure = erasureOf(this.#context.metadata.image, id)
    if (erasure === null) return null
    const family = [erasure, ...followUpsOf(this.#context, erasure)]
    if (this.#matchers.get(erasure)?.count !== family.length)
      this.#matchers.set(erasure, { ...matchersOf(this.#context, family), count: family.length })
    return this.#matchers.get(erasure)!
  }
}

/** Returns whether the services' logs are free of a request's records, or null if no service can have any. */
export function areServicesDone(context: ErasureContext, erasure: StoredErasure): boolean | null {
  if (!hasFollowUps(erasure) || copyingLogs(context).length === 0) return null
  return followUpsOf(context, erasure).some(
    ({ hashes, completion }) => hashes === null && completion !== null,
  )
}

/** `keys` matches the keys of the first request at any offset. */
function matchersOf({ metadata }: ErasureContext, family: readonly Erasure[]) {
  const anywhere = { ...family[0]!, topics: [{ id: '', name: '', endOffsets: [Number.POSITIVE_INFINITY] }] }
  const keys = new ErasureFilter([anywhere]).recordsOf('', 0)!
  return { salt: anywhere.salt, keys, erased: new ErasedRecordMatcher(metadata, family) }
}

function hasFollowUps({ hashes, topics }: Erasure): boolean {
  return hashes !== null && topics.every(({ offsets, origins }) => !offsets && !origins)
}

function copyingLogs({ services, metadata }: ErasureContext): TopicImage[] {
  return [...services.copyingHosts.keys()].flatMap((name) => metadata.image.topics.get(name) ?? [])
}

/** @throws InvalidEntryError, so that a request with an invalid follow-up stays open */
function followUpsOf({ metadata }: ErasureContext, erasure: Erasure): StoredErasure[] {
  const found: StoredErasure[] = []
  for (;;) {
    const next = erasureOf(metadata.image, followUpId(erasure, found.length))
    if (next === null) return found
    found.push(next)
  }
}

/** The ID is derived, so that a new controller does not store a follow-up twice. */
function followUpId({ id, salt }: Erasure, index: number): string {
  return Buffer.from(hashKeys(salt, [Buffer.from(`${id} ${index}`)]), 'base64').toString('hex')
}
