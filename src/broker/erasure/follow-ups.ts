import { rethrowAssertion } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { boundedString, type Infer, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { uuidFromString } from '../../base/uuid.ts'
import {
  ERASURE_KEYS_MAX,
  type Erasure,
  type ErasureTopic,
  type KeyErasure,
} from '../../model/broker/erasure.ts'
import { REDRIVE_COUNT_HEADER } from '../../model/formats/dead-letter-headers.ts'
import { type RecordCursor, readRecord } from '../../protocol/records.ts'
import { isRejected } from '../../state-machine/pending-requests.ts'
import { hashKeys, keyMatcherOf } from '../../storage/erasure/erasure-filter.ts'
import { isErasureChange } from '../metadata/erasures.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { hasBeenSource } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import { registerLeaderQuery } from '../service-host/partition-leader-query.ts'
import { COPIES_TOPIC } from './delayed-copies.ts'
import { ErasedRecordMatcher } from './erased-records.ts'
import type { CopyObstacle, ErasureContext } from './erasure-worker.ts'
import { type FollowUpPlan, hasFollowUps, nextFollowUpStep, planFollowUp } from './follow-up-steps.ts'
import { erasureOf, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

/** A request's step continues in the background after this time, so that it does not delay other requests. */
const STEP_WAIT_MS = 1_000
/** A step can scan many records, so one that has failed is not repeated at once. */
const RETRY_MS = 30_000
/** A follow-up takes no further copies beyond this many. The next one takes the rest. */
const OFFSETS_MAX = 10_000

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
  currentRanges(topics: readonly TopicImage[]): Promise<ErasureTopic[]>
  submit(erasure: Erasure, owner: string, provenance: { followUpOf: string }): Promise<void>
}

/**
 * Erases the copies that a request's own end offsets do not cover (ADR 103). When all other copies are done, the
 * controller waits until no output buffer has an erased record, and then stores follow-up requests, one at a
 * time: for the copies that were written meanwhile, and last for the logs of the services through which
 * records pass.
 */
export class FollowUps {
  readonly #erasures: Requests
  readonly #context: ErasureContext
  readonly #steps = new Map<string, Promise<boolean>>()
  readonly #retryMs = new WeakMap<StoredErasure, number>()
  /** By request ID, the partition at which the last search for late copies has stopped. */
  readonly #obstacles = new Map<string, CopyObstacle>()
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
    this.#isDrained = registerLeaderQuery(routing, 'erasure-output', boundedString(24), (at, id) =>
      this.#isOutputDrained(at, id),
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

  /** Returns the partition that this controller cannot search for a request's late copies, or null. */
  obstacleOf({ id }: StoredErasure): CopyObstacle | null {
    if (!this.#context.metadata.isActiveController) this.#obstacles.clear()
    return this.#obstacles.get(id) ?? null
  }

  close(): void {
    this.#isClosed = true
  }

  /** Stops the services from sending or copying the erased records that they have in memory. */
  #updateServices(): void {
    const { metadata, services } = this.#context
    const known = validErasuresOf(metadata.image).filter(
      ({ id, kind, completion }) => kind === 'keys' && (completion === null || this.#seen.has(id)),
    )
    if (known.length === this.#seen.size && known.every(({ id }) => this.#seen.has(id))) return
    this.#seen = new Set(known.map(({ id }) => id))
    let matcher: ErasedRecordMatcher | undefined
    services.erased = () => (matcher ??= new ErasedRecordMatcher(metadata, known))
  }

  async #step(erasure: StoredErasure): Promise<boolean> {
    if (!hasFollowUps(erasure)) return true
    const { metadata, environment } = this.#context
    const earlier = followUpsOf(this.#context, erasure)
    const step = nextFollowUpStep(earlier, environment.wallMs())
    if (step !== 'search') {
      this.#obstacles.delete(erasure.id)
      return step === 'done'
    }
    // A copy that is still in an output buffer would arrive after the search.
    const logs = copyingLogs(this.#context)
    if (!(await this.#areOutputsDrained(logs, erasure.id))) return false
    const lateCopies = await this.#findLateCopies(erasure)
    if (lateCopies === null) return false
    const { topics, topicsById } = metadata.image
    const plan = planFollowUp(erasure, earlier, {
      lateCopies,
      hasCopiesTopic: topics.has(COPIES_TOPIC!),
      hasCopyingLogs: logs.length > 0,
      hasBeenSource: (id) => hasBeenSource(topicsById.get(uuidFromString(id)!)?.configs ?? new Map()),
    })
    if (plan.kind === 'none') return true
    const next =
      plan.kind === 'keys' ? await this.#prepareKeys(erasure, plan) : await this.#erasures.prepare(logs, null)
    const id = followUpId(erasure, earlier.length)
    await this.#erasures.submit({ ...next, id }, erasure.owner, { followUpOf: erasure.id })
    return false
  }

  async #prepareKeys(
    erasure: KeyErasure,
    { lateCopies, origins }: Extract<FollowUpPlan, { kind: 'keys' }>,
  ): Promise<Erasure> {
    const { metadata, environment } = this.#context
    const copiesTopics = origins.length === 0 ? [] : [metadata.image.topics.get(COPIES_TOPIC!)!]
    const ranges = await this.#erasures.currentRanges(copiesTopics)
    const topics = [...lateCopies, ...ranges.map((range) => ({ ...range, origins }))]
    return { ...erasure, createdMs: Math.floor(environment.wallMs()), topics }
  }

  async #areOutputsDrained(logs: readonly TopicImage[], id: string): Promise<boolean> {
    for (const { id: topicId, partitions } of logs)
      for (const { index: partition } of partitions)
        if (!(await this.#isDrained({ topicId, partition }, id))) return false
    return true
  }

  /** Returns the offsets of the copies after a request's end offsets, or null if a leader is unavailable. */
  async #findLateCopies({ id, topics }: StoredErasure): Promise<ErasureTopic[] | null> {
    const found: ErasureTopic[] = []
    let count = 0
    const { topicsById } = this.#context.metadata.image
    const existing = topics.filter((topic) => topicsById.has(uuidFromString(topic.id)!))
    const images = existing.map((topic) => topicsById.get(uuidFromString(topic.id)!)!)
    for (const [index, { endOffsets }] of (await this.#erasures.currentRanges(images)).entries()) {
      const topic = existing[index]!
      const image = images[index]!
      const offsets = endOffsets.map((): number[] => [])
      for (const [partition, endOffset] of endOffsets.entries())
        for (
          let scan: Scan = { id, offset: topic.endOffsets[partition] ?? 0, laterKeys: [] };
          scan.offset < endOffset && count < OFFSETS_MAX;
        ) {
          const page = this.#isClosed ? null : await this.#scan({ topicId: image.id, partition }, scan)
          if (page === null || page.next.offset === scan.offset) {
            const reason = `cannot read offset ${scan.offset} to search for later copies: see 'millrace cluster health' and 'millrace archive check'`
            this.#obstacles.set(id, { topic: image.name, partition, reason })
            return null
          }
          offsets[partition] = offsets[partition]!.concat(page.offsets)
          count += page.offsets.length
          scan = page.next
        }
      const ends = offsets.map((list) => (list.at(-1) ?? -1) + 1)
      if (ends.some((end) => end > 0)) found.push({ ...topic, endOffsets: ends, offsets })
    }
    this.#obstacles.delete(id)
    return found
  }

  /** Reads the next batches on a partition's leader, and returns the offsets of the copies in them. */
  async #scanPage(partition: Partition, { id, offset, laterKeys }: Scan) {
    const { environment, services } = this.#context
    const matchers = this.#matchersOf(id)
    if (matchers === null) return null
    const startMs = environment.monotonicMs()
    const offsets: number[] = []
    const later = new Set(laterKeys)
    const visit = (cursor: RecordCursor): boolean => {
      if (offsets.length === OFFSETS_MAX) return false
      if (!matchers.hasErasedKey(cursor)) return true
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

  async #isOutputDrained({ topic, index }: Partition, id: string): Promise<boolean> {
    const { partitions } = this.#context.services.copyingHosts.get(topic) ?? {}
    const outputBuffer = () => new Map(partitions?.entries()).get(index)?.outputBuffer
    const before = outputBuffer()
    const erased = this.#matchersOf(id)?.erased
    // The first query proves that the state is loaded, and the second that it is committed.
    const isServing = async () => !isRejected(await partitions!.query(index, { kind: 'ping' }))
    if (before === undefined || erased === undefined || !(await isServing())) return false
    return (
      !before.some((record) => erased.isServiceCopy(record)) &&
      (await isServing()) &&
      outputBuffer() === before
    )
  }

  #matchersOf(id: string) {
    const erasure = erasureOf(this.#context.metadata.image, id)
    if (erasure?.kind !== 'keys') return null
    const family = [erasure, ...followUpsOf(this.#context, erasure)]
    if (this.#matchers.get(erasure)?.count !== family.length)
      this.#matchers.set(erasure, { ...matchersOf(this.#context, erasure, family), count: family.length })
    return this.#matchers.get(erasure)!
  }
}

/** Returns whether the services' logs are free of a request's records, or null if no service can have any. */
export function areServicesDone(context: ErasureContext, erasure: StoredErasure): boolean | null {
  if (!hasFollowUps(erasure) || copyingLogs(context).length === 0) return null
  return followUpsOf(context, erasure).some(
    ({ kind, completion }) => kind === 'services' && completion !== null,
  )
}

/** `family` has a request and its follow-ups. */
function matchersOf({ metadata }: ErasureContext, erasure: KeyErasure, family: readonly Erasure[]) {
  return {
    salt: erasure.salt,
    hasErasedKey: keyMatcherOf(erasure),
    erased: new ErasedRecordMatcher(metadata, family),
  }
}

function copyingLogs({ services, metadata }: ErasureContext): TopicImage[] {
  return [...services.copyingHosts.keys()].flatMap((name) => metadata.image.topics.get(name) ?? [])
}

/** @throws InvalidEntryError, so that a request with an invalid follow-up stays open */
function followUpsOf({ metadata }: ErasureContext, erasure: KeyErasure): StoredErasure[] {
  const found: StoredErasure[] = []
  for (;;) {
    const next = erasureOf(metadata.image, followUpId(erasure, found.length))
    if (next === null) return found
    found.push(next)
  }
}

/** The ID is derived, so that a new controller does not store a follow-up twice. */
function followUpId({ id, salt }: KeyErasure, index: number): string {
  return Buffer.from(hashKeys(salt, [Buffer.from(`${id} ${index}`)]), 'base64').toString('hex')
}
