import { isDeepStrictEqual } from 'node:util'
import { parseInt64 } from '../../src/base/int64.ts'
import { parseLimitDurationMs } from '../../src/base/rate/limit-definition.ts'
import { elementHash } from '../../src/base/sketch/element-hash.ts'
import { HyperLogLog } from '../../src/base/sketch/hyperloglog.ts'
import { quantileBucketOf } from '../../src/base/sketch/quantile-sketch.ts'
import { parseIncrement, validateIncrements } from '../../src/extensions/counters/counter-increment.ts'
import type {
  CounterChange,
  CounterChangeResult,
} from '../../src/extensions/counters/state/counter-change-batch.ts'
import type { CounterCommand } from '../../src/extensions/counters/state/counter-command.ts'
import { type CounterEvent, counterCodec } from '../../src/extensions/counters/state/counter-event.ts'
import { CounterMachine } from '../../src/extensions/counters/state/counter-machine.ts'
import {
  IncrementDigest,
  recordSketchUpdates,
} from '../../src/extensions/counters/state/increment-aggregation.ts'
import type { Contribution } from '../../src/extensions/counters/state/multi-cluster/contributions.ts'
import type { ExportReply } from '../../src/extensions/counters/state/multi-cluster/export-changes.ts'
import type { NamespaceSettings } from '../../src/extensions/counters/state/settings/namespace-settings.ts'
import { SKETCH_KINDS } from '../../src/extensions/counters/state/sketches/sketch-kind.ts'
import type { SketchUpdate } from '../../src/extensions/counters/state/sketches/sketch-store.ts'
import { BATCH_HEADER_BYTES } from '../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch, RecordCursor, type RecordInput } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import type { ServiceContext } from '../../src/state-machine/service/service-machine.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

/** Header names for generated records of counter topics. The counter service ignores the last ones. */
const HEADERS = ['counter.incr', 'counter.uniq', 'counter.topk', 'counter.value', 'counter.inc', 'other']
const START_MS = 1_767_225_600_000
const STEP_MS_MAX = 90_000
const BATCH_REQUESTS_MAX = 5
const CHECKPOINT_EVENTS_MAX = 3

const NAMESPACES = ['web', '__proto__']
const NAMES = ['a', 'b', 'constructor', '__proto__', '\u{1f600}/%2F', 'ü'.repeat(200)]
const INVALID_NAMES = ['', '.', '..', 'a\nb', '\ud83d', '\ufffd', 'a'.repeat(201), 7, null, ['a'], {}]
/** Valid and invalid amounts as strings. */
const AMOUNTS = [
  ...['1', '+1', '-4', '0', '-0', '007', '9007199254740991', '9007199254740993', '-9007199254740993'],
  ...['9223372036854775807', '-9223372036854775808', '9223372036854775808', '1e3', '0x10', ' 1', '', '+'],
  ...['1.5', '--1', '\u0663', '00000000000000000001', '1'.repeat(300)],
]
const INT64_MIN = -(2n ** 63n)
const INT64_MAX = 2n ** 63n - 1n

/**
 * Compares the counter state machine with a map of integers under random requests. Replicas restored from the
 * log or a checkpoint must agree with it.
 */
export const counters: FuzzTarget = {
  name: 'counters',
  weight: 1,
  run(random, inputs) {
    const model = new CounterModel(random)
    const history: unknown[] = []
    const outcomes = new Set<string>()
    for (let turn = 1 + random.below(12); turn > 0; turn--) {
      model.advance(random.below(STEP_MS_MAX))
      const requests = Array.from({ length: random.below(BATCH_REQUESTS_MAX) }, () => randomChanges(random))
      history.push(requests)
      inputs.set('said', Buffer.from(JSON.stringify(history)))
      model.submitBatch(requests)
      if (requests.length > 0) outcomes.add('counted')
      if (random.chance(0.3))
        model.consume(Array.from({ length: 1 + random.below(8) }, () => randomRecord(random)))
      if (random.chance(0.2)) model.enableWindows()
      if (random.chance(0.2)) model.enableClusterParts()
      if (random.chance(0.2)) model.configure()
      if (random.chance(0.2)) model.expire()
      if (random.chance(0.5)) model.fireTimers()
    }
    model.compare()
    return [...outcomes].sort().join(', ')
  },
}

/**
 * Fuzzes records of counter topics. Produce validation must reject exactly the records that cannot be
 * counted.
 */
export const increments: FuzzTarget = {
  name: 'increments',
  weight: 1,
  run(random, inputs) {
    const records = Array.from({ length: 1 + random.below(8) }, () => randomRecord(random))
    const batch = encodeBatch({ records })
    inputs.set('batch', batch)
    const found: [number, string][] = []
    validateIncrements(records.length, batch, BATCH_HEADER_BYTES, (...fault) => found.push(fault))
    const all = decodeRecords(batch).map((record) => parseIncrement(record))
    const expected = all.flatMap((one, index) => (typeof one === 'string' ? [[index, one]] : []))
    invariant(
      isDeepStrictEqual(found, expected),
      'validation must reject exactly the records that cannot be counted',
    )
    return [...new Set(all.map((one) => (typeof one === 'string' ? one : 'counted')))].sort().join(', ')
  },
}

/** Namespace settings. null selects the defaults. */
const SETTINGS: readonly (NamespaceSettings | null)[] = [
  null,
  { windows: true },
  { windows: true, zone: 'Europe/Berlin' },
  { ttl: '1m' },
  { ttl: '5m' },
]

/** The additions to a counter since `sinceS`. */
interface TimedSum {
  readonly sinceS: number
  sum: bigint
  /** The sum of absolute amounts. If it exceeds 64 bits, a time bucket may have overflowed. */
  size: bigint
  /** The hash and the time, in Unix seconds, of each added element. */
  readonly elements: (readonly [mark: number, atS: number])[]
}

/**
 * Builds a digest (pre-aggregated summary) of the records from `offset` until `endMax` or until the digest is
 * full.
 */
function digestOf(topic: string, batch: Buffer, offset: number, endMax: number, isFine: boolean) {
  const digest = new IncrementDigest(topic, () => 0, isFine)
  const cursor = new RecordCursor(batch)
  let endOffset = offset
  while (cursor.next())
    if (cursor.offset >= offset) {
      if (cursor.offset >= endMax || !digest.add(cursor)) break
      endOffset = cursor.offset + 1
    }
  return { part: digest.partOf(0), endOffset }
}

/** Drives a counter state machine, and tracks its expected values, its log and a replica that joins later. */
class CounterModel {
  readonly #random: Random
  /** The pending timers of the state machine. */
  #timers: { readonly dueMs: number; readonly id: number }[] = []
  readonly #machine = new CounterMachine({ add: (dueMs, id) => void this.#timers.push({ dueMs, id }) })
  readonly #sums = new Map<string, bigint>()
  /** The sums of counters that have time windows. */
  readonly #timedSums = new Map<string, TimedSum>()
  readonly #settings = new Map<string, NamespaceSettings | null>()
  readonly #changedMs = new Map<string, number>()
  /** The expiry times of counters that have a TTL. */
  readonly #expiriesMs = new Map<string, number>()
  readonly #log: CounterEvent[] = []
  #context: ServiceContext = fakeServiceContext(START_MS)
  /** A replica that applies a checkpoint, interleaved with the events since the checkpoint began. */
  #joined: { readonly machine: CounterMachine; readonly state: Iterator<CounterEvent, void> } | null = null

  constructor(random: Random) {
    this.#random = random
  }

  advance(ms: number): void {
    const { wallMs, monotonicMs } = this.#context
    this.#context = { ...this.#context, wallMs: wallMs + ms, monotonicMs: monotonicMs + ms }
    if (this.#joined === null && this.#random.chance(0.2))
      this.#joined = { machine: new CounterMachine(), state: this.#machine.checkpoint() }
  }

  /** Fires the timers that are due. */
  fireTimers(): void {
    const isDue = ({ dueMs }: { readonly dueMs: number }): boolean => dueMs <= this.#context.wallMs
    const due = this.#timers.filter(isDue)
    this.#timers = this.#timers.filter((timer) => !isDue(timer))
    for (const { id } of due) {
      const decision = this.#machine.due(id, this.#context)
      this.#apply(decision)
      for (const event of decision.events) {
        invariant(event.kind === 'deleted', 'a timer must only delete counters')
        const key = `${event.namespace}/${event.name}`
        invariant(
          this.#expiriesMs.get(key)! <= this.#context.wallMs,
          'a counter was deleted before its expiry',
        )
        this.#delete(key)
      }
    }
  }

  #delete(key: string): void {
    this.#sums.delete(key)
    this.#timedSums.delete(key)
    this.#expiriesMs.delete(key)
  }

  /** Submits requests as one batch, and compares each reply with the model. */
  submitBatch(requests: readonly (readonly CounterChange[])[]): void {
    const namespaces = requests.map(() => this.#random.pick(NAMESPACES))
    const replies = new Map<number, readonly CounterChangeResult[]>()
    const decide = (command: CounterCommand, requestId: number): void => {
      for (const { requestId: repliedId, reply } of this.#apply(
        this.#machine.decide(command, requestId, this.#context),
      ))
        if ('changed' in reply) replies.set(repliedId, reply.changed)
    }
    for (const [requestId, changes] of requests.entries())
      decide({ kind: 'change', namespace: namespaces[requestId]!, changes }, requestId)
    decide({ kind: 'flush' }, -1)
    for (const [requestId, changes] of requests.entries()) {
      const expected = changes.map((change) => this.#applyToModel(namespaces[requestId]!, change))
      const found = replies.get(requestId)?.map((one, index) => {
        if ('error' in one) return one.error
        return changes[index]!.kind === 'sketch-update' ? 'noted' : String(one.value)
      })
      invariant(
        isDeepStrictEqual(found, expected),
        `got ${JSON.stringify(found)}, expected ${JSON.stringify(expected)}`,
      )
    }
  }

  /** Feeds the state machine records from the topic of the first namespace. */
  consume(records: readonly RecordInput[]): void {
    const topic = NAMESPACES[0]!
    const batch = encodeBatch({ records })
    for (let offset = 0; offset < records.length; ) {
      const sums = digestOf(topic, batch, offset, records.length, false)
      let events = this.#machine.consumeDigest(sums.part, this.#context)?.events ?? null
      if (events === null) {
        const { part } = digestOf(topic, batch, offset, sums.endOffset, true)
        events = this.#machine.consumeDigest(part, this.#context)?.events ?? null
        invariant(events !== null, 'a fine-grained digest must be accepted')
      }
      this.#apply({ events: events! })
      offset = sums.endOffset
    }
    for (const record of decodeRecords(batch)) {
      const increment = parseIncrement(record)
      if (typeof increment === 'string') continue
      const atMs = Math.min(record.timestamp, this.#context.wallMs)
      if (this.#applyToModel(topic, { kind: 'add', ...increment }, atMs) === 'overflow') continue
      for (const note of recordSketchUpdates(increment, Math.floor(atMs / 1_000)))
        this.#applyToModel(topic, note, atMs)
    }
  }

  /** Enables time windows for a random counter. */
  enableWindows(): void {
    const namespace = this.#random.pick(NAMESPACES)
    const name = this.#random.pick(NAMES)
    this.#apply(this.#machine.decide({ kind: 'track-windows', namespace, name }, 1, this.#context))
    const key = `${namespace}/${name}`
    if (!this.#sums.has(key) || this.#timedSums.has(key)) return
    this.#timeFrom(key, Math.floor(this.#context.wallMs / 1_000))
  }

  #timeFrom(key: string, sinceS: number): void {
    this.#timedSums.set(key, { sinceS, sum: 0n, size: 0n, elements: [] })
  }

  /** Enables per-cluster totals for some counters of a random namespace. */
  enableClusterParts(): void {
    const command = {
      kind: 'export',
      namespace: this.#random.pick(NAMESPACES),
      cursor: '',
      bytesMax: 500,
    } as const
    this.#apply(this.#machine.decide(command, 1, this.#context))
  }

  /** Queries the per-cluster totals of a counter. */
  #partsOf(machine: CounterMachine, namespace: string, name: string) {
    const command = { kind: 'export', namespace, cursor: '', bytesMax: Number.POSITIVE_INFINITY } as const
    const { exported } = machine.decide(command, 1, this.#context).replies![0]!.reply as ExportReply
    return exported.find((counter) => counter.name === name)?.parts
  }

  /** Returns a counter's stored value, even if it has expired. */
  #storedValue(machine: CounterMachine, namespace: string, name: string) {
    return machine.query({ namespace, name, source: null, windowS: null }, { ...this.#context, wallMs: 0 })
      .value
  }

  /** Checks that the per-cluster totals add up to the counter's value. */
  #checkParts(namespace: string, name: string): void {
    const value = this.#storedValue(this.#machine, namespace, name)
    const own = this.#partsOf(this.#machine, namespace, name)?.own
    // An expired counter is not exported.
    if (value === null || !own) return
    const net = (totals?: Contribution['cleared']) => BigInt(totals?.up ?? 0) - BigInt(totals?.down ?? 0)
    invariant(net(own) - net(own.cleared) === BigInt(value), `${JSON.stringify(own)} must equal ${value}`)
  }

  /** Applies random settings to a random namespace. */
  configure(): void {
    const namespace = this.#random.pick(NAMESPACES)
    const settings = this.#random.pick(SETTINGS)
    this.#apply(this.#machine.decide({ kind: 'configure', namespace, config: settings }, 1, this.#context))
    this.#settings.set(namespace, settings)
  }

  /** Expires the counters of a random namespace that have been idle for its TTL. */
  expire(): void {
    const namespace = this.#random.pick(NAMESPACES)
    const decision = this.#machine.decide({ kind: 'expire', namespace }, -1, this.#context)
    this.#apply(decision)
    const ttlMs = parseLimitDurationMs(this.#settings.get(namespace)?.ttl ?? '')
    for (const event of decision.events) {
      invariant(event.kind === 'deleted', 'expiry must only delete counters')
      const key = `${namespace}/${event.name}`
      const idleMs = this.#context.wallMs - this.#changedMs.get(key)!
      invariant(
        ttlMs !== null && idleMs >= ttlMs,
        `a counter expired only ${idleMs} ms after its last change`,
      )
      this.#delete(key)
    }
  }

  #apply({ events, replies = [] }: ReturnType<CounterMachine['decide']>) {
    for (const event of events) {
      this.#machine.apply(event)
      this.#joined?.machine.apply(event)
    }
    this.#log.push(...events)
    for (let left = this.#random.below(CHECKPOINT_EVENTS_MAX); left > 0; left--) this.#applyCheckpointEvent()
    return replies
  }

  /**
   * Applies the next checkpoint event to the replica that is being restored. Returns false if no events
   * remain.
   */
  #applyCheckpointEvent(): boolean {
    const next = this.#joined?.state.next()
    if (next === undefined || next.done === true) return false
    this.#joined!.machine.apply(next.value)
    return true
  }

  /** Applies a change to the reference model, and returns the expected result. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  #applyToModel(namespace: string, change: CounterChange, atMs = this.#context.wallMs): string {
    const key = `${namespace}/${change.name}`
    if (this.#expiriesMs.get(key)! <= this.#context.wallMs) this.#delete(key)
    const sum = this.#sums.get(key)
    if (change.kind === 'sketch-update') {
      this.#changedMs.set(key, this.#context.wallMs)
      if (sum === undefined) this.#applyToModel(namespace, { kind: 'add', name: change.name, by: 0 }, atMs)
      if (change.sketch !== 'uniques') return 'noted'
      if (this.#settings.get(namespace)?.windows === true && !this.#timedSums.has(key))
        this.#timeFrom(key, Math.floor(this.#context.wallMs / 1_000))
      this.#timedSums.get(key)?.elements.push([change.key as number, Math.floor(atMs / 1_000)])
      return 'noted'
    }
    if (change.kind !== 'add') {
      if (sum === undefined) return 'not-found'
      const leftMs = (this.#expiriesMs.get(key) ?? Number.POSITIVE_INFINITY) - this.#context.wallMs
      if (change.kind === 'get' && change.returnsTtl === true)
        return leftMs === Number.POSITIVE_INFINITY ? '-1' : String(leftMs)
      if (change.kind === 'get') return String(sum)
      if (change.kind === 'persist') return this.#expiriesMs.delete(key) ? '1' : 'not-found'
      if (change.kind === 'expire') {
        if (change.seconds > 0) this.#expiriesMs.set(key, this.#context.wallMs + change.seconds * 1_000)
        else this.#delete(key)
        return '1'
      }
      this.#changedMs.set(key, this.#context.wallMs)
      if (change.kind === 'reset') this.#sums.set(key, 0n)
      else this.#delete(key)
      return String(sum)
    }
    const by = BigInt(change.by)
    const next = (sum ?? 0n) + by
    if (next < INT64_MIN || next > INT64_MAX) return 'overflow'
    this.#sums.set(key, next)
    this.#changedMs.set(key, this.#context.wallMs)
    if (this.#settings.get(namespace)?.windows === true && !this.#timedSums.has(key)) {
      this.#timeFrom(key, sum === undefined ? 0 : Math.floor(this.#context.wallMs / 1_000))
    }
    const timed = this.#timedSums.get(key)
    if (timed !== undefined && Math.floor(atMs / 1_000) >= timed.sinceS) {
      timed.sum += by
      timed.size += by < 0n ? -by : by
    }
    return String(next)
  }

  /**
   * Compares the state machine with the model and with the replicas restored from the encoded log and the
   * checkpoint.
   */
  compare(): void {
    this.fireTimers()
    const replayed = new CounterMachine()
    while (this.#applyCheckpointEvent());
    if (this.#log.length > 0) {
      const batch = encodeBatch({ records: this.#log.map((event) => counterCodec.encode(event)) })
      visitEventBatch(batch, counterCodec, replayed)
    }
    for (const namespace of NAMESPACES)
      for (const name of NAMES) {
        this.#checkParts(namespace, name)
        const query = { namespace, name, source: null, windowS: 3_600 }
        const inspect = (machine: CounterMachine) => ({
          ...machine.query(query, this.#context),
          stored: this.#storedValue(machine, namespace, name),
          sketches: SKETCH_KINDS.map((sketch) => machine.query({ ...query, sketch }, this.#context)),
          parts: this.#partsOf(machine, namespace, name),
        })
        const found = inspect(this.#machine)
        const sum = this.#sums.get(`${namespace}/${name}`)
        invariant(
          String(found.value) === String(sum ?? null),
          `a counter is ${found.value}, and should be ${sum}`,
        )
        const timed = this.#timedSums.get(`${namespace}/${name}`)
        invariant(
          (found.window === null) === (timed === undefined),
          'a counter must have windows exactly if they were enabled',
        )
        if (timed !== undefined && timed.size <= INT64_MAX)
          invariant(String(found.window!.sum) === String(timed.sum), `the window sum must be ${timed.sum}`)
        const { distinctWindow } = this.#machine.query({ ...query, sketch: 'uniques' }, this.#context)
        const elements = new HyperLogLog()
        for (const [hash, atS] of timed?.elements ?? []) if (atS >= found.window!.sinceS) elements.add(hash)
        invariant(
          timed === undefined || distinctWindow!.encoded.equals(elements.encode()),
          'a window must contain exactly the elements added since its start',
        )
        invariant(
          isDeepStrictEqual(inspect(replayed), found),
          'replaying the log must restore the same state',
        )
        const joined = this.#joined === null ? found : inspect(this.#joined.machine)
        invariant(isDeepStrictEqual(joined, found), 'loading a checkpoint must restore the same state')
      }
  }
}

/** Generates the changes of one request. */
function randomChanges(random: Random): readonly CounterChange[] {
  const name = random.pick(NAMES)
  if (random.chance(0.3)) return [{ kind: random.pick(['reset', 'delete', 'get'] as const), name }]
  if (random.chance(0.3))
    return Array.from({ length: 1 + random.below(20) }, () => randomSketchUpdate(random, name))
  if (random.chance(0.2))
    return Array.from({ length: 1 + random.below(3) }, () => randomTtlChange(random, name))
  const amounts = AMOUNTS.flatMap((text) => parseInt64(text) ?? [])
  return Array.from({ length: random.chance(0.5) ? 1 + random.below(5) : 1 }, () => ({
    kind: 'add',
    name: random.pick(NAMES),
    by: random.chance(0.8) ? random.pick(amounts) : 1,
  }))
}

/** Generates an operation that sets, clears or reads a counter's TTL. */
function randomTtlChange(random: Random, name: string): CounterChange {
  if (random.chance(0.2)) return { kind: 'persist', name }
  if (random.chance(0.2)) return { kind: 'get', name, returnsTtl: true }
  return { kind: 'expire', name, seconds: random.pick([-1, 0, 1, 30, 60, 300]) }
}

/** Generates a sketch update, often from a small set of elements. */
function randomSketchUpdate(random: Random, name: string): SketchUpdate {
  const number = random.below(random.chance(0.5) ? 5 : 1_000_000)
  const sketch = random.pick(SKETCH_KINDS)
  const key = {
    uniques: elementHash(Buffer.from(`${number}`)),
    top: `item ${number}`,
    quantiles: quantileBucketOf(number),
  }[sketch]
  return { kind: 'sketch-update', name, sketch, key, by: 1 + random.below(3) }
}

/** Generates a valid or invalid record for a counter topic. */
function randomRecord(random: Random): RecordInput {
  const text = (texts: readonly unknown[]): Buffer | null => {
    const bytes = Buffer.from(String(random.pick(texts)))
    if (random.chance(0.05)) return null
    return random.chance(0.05) && bytes.length > 0 ? mutated(random, bytes) : bytes
  }
  const headers = HEADERS.filter(() => random.chance(0.2))
  return {
    timestamp: START_MS + random.below(STEP_MS_MAX),
    key: text(random.chance(0.9) ? NAMES : INVALID_NAMES),
    value: text(AMOUNTS),
    headers: headers.map((key) => ({ key, value: text(AMOUNTS) })),
  }
}
