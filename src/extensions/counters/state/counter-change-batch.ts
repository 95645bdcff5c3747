import { textBytes } from '../../../base/byte-account.ts'
import { addInt64, type Int64, parseInt64 } from '../../../base/int64.ts'
import type { AuxiliaryChanges, CounterDelta } from './auxiliary-changes.ts'
import { type CounterEntry, type CounterEvent, countedEvent } from './counter-event.ts'
import { ExpirationChanges } from './expiration/expiration-changes.ts'
import { touchesToPersist } from './expiration/idle-expiry.ts'
import type { CounterLimitError, MemoryReservations } from './memory-reservations.ts'
import type { ContributionMerge } from './multi-cluster/contribution-changes.ts'
import { CONTRIBUTIONS_MAX } from './multi-cluster/contributions.ts'
import { inheritedValuesOf } from './multi-cluster/inherited-values.ts'
import type { NamespaceState, Namespaces } from './namespace-state.ts'
import type { RecordRange } from './record-range.ts'
import type { SketchKind } from './sketches/sketch-kind.ts'
import type { SketchChanges, SketchUnion, SketchUpdate } from './sketches/sketch-store.ts'
import { StagedMap } from './staged-map.ts'

/** An operation on one counter. */
export type CounterChange =
  | ({ readonly kind: 'add' } & CounterDelta)
  | ContributionMerge
  /** Resets the counter to 0. */
  | { readonly kind: 'reset'; readonly name: string }
  | { readonly kind: 'delete'; readonly name: string }
  /** Deletes the counter after `seconds`, or immediately if `seconds` is 0 or less. */
  | { readonly kind: 'expire'; readonly name: string; readonly seconds: number }
  /** Removes the counter's expiration time, like Redis PERSIST. */
  | { readonly kind: 'persist'; readonly name: string }
  /**
   * Reads the counter's value at this point in the batch, and optionally a sketch. With `returnsTtl`, the
   * result is instead the milliseconds until the counter expires, or -1 if it never expires.
   */
  | {
      readonly kind: 'get'
      readonly name: string
      readonly sketch?: SketchKind
      readonly returnsTtl?: boolean
    }
  | SketchUpdate
  | SketchUnion

/**
 * Why an operation left a counter unchanged. `not-found` is also returned by `persist` if the counter has no
 * expiration time.
 */
export type CounterChangeError = { readonly error: 'overflow' | 'not-found' } | CounterLimitError

/**
 * The result of an operation on a counter. `encoded` holds the sketch, if one was requested. `value` is:
 * - for an increment or merge, the new value
 * - for a sketch update, 1 if the sketch changed, otherwise 0
 * - for an expiration change, 1
 * - otherwise, the value before the operation
 */
export type CounterChangeResult = { readonly value: Int64; readonly encoded?: Buffer } | CounterChangeError

/** Returns whether a change is a client's increment, rather than an imported one or another operation. */
export function isIncrement(change: CounterChange): change is Extract<CounterChange, { kind: 'add' }> {
  return change.kind === 'add' && change.isImported !== true
}

/**
 * The number of characters in a counter name or sketch item that cost as much to process as one plain
 * increment.
 */
const CHARACTERS_PER_WEIGHT = 32
/**
 * The cost, in plain increments, of an operation on an entire sketch or on all per-cluster contributions of a
 * counter.
 */
const HEAVY_CHANGE_WEIGHT = 100

/**
 * Estimates the CPU time and log space of a counter operation, relative to a plain increment (1). Used to
 * limit the size of a batch.
 */
export function changeWeight(change: CounterChange): number {
  const { kind } = change
  const isHeavy =
    kind === 'union' ||
    kind === 'merge' ||
    kind === 'reset' ||
    (kind === 'get' && change.sketch !== undefined)
  const keyLength = kind === 'sketch-update' && typeof change.key === 'string' ? change.key.length : 0
  return (
    (isHeavy ? HEAVY_CHANGE_WEIGHT : 1) + Math.floor((change.name.length + keyLength) / CHARACTERS_PER_WEIGHT)
  )
}

const TOO_MANY_CONTRIBUTIONS: CounterLimitError = {
  error: 'limit-exceeded',
  detail: `a counter can have at most ${CONTRIBUTIONS_MAX} contributions, one for each cluster and restore`,
}
/** The placeholder time for increments from records without a timestamp. */
export const UNKNOWN_TIME_S = -1

/** The increments to one counter from a range of topic records, summed up. */
export interface AggregatedIncrements {
  readonly name: string
  /** The sum of the positive increments. */
  readonly positiveSum: Int64
  readonly negativeSum: Int64
  readonly count: number
  /** The time of the first increment in Unix seconds, or `UNKNOWN_TIME_S`. */
  readonly atS: number
  /**
   * The increments from seconds other than `atS`, as a flat list of (Unix second, sum) pairs. A second can
   * appear more than once.
   */
  readonly otherSeconds: readonly Int64[]
  /** The updates to the counter's sketches, grouped by record. */
  readonly sketchUpdates: readonly (readonly SketchUpdate[])[]
  /** Set if the digest has one entry per record. */
  readonly record?: readonly [offset: number, timestamp: number] | undefined
}

/**
 * The aggregated increments from a range of topic records, limited to the counters that one state machine
 * owns.
 */
export interface TopicIncrements {
  /** The counter namespace, which is the name of the source topic. */
  readonly namespace: string
  readonly increments: readonly AggregatedIncrements[]
  /** The number of records that were not valid increments. */
  readonly invalidCount: number
  /** The records of the digest. Those below `mirroredEnd` come from a link. A broker at feature level 1 can omit it. */
  readonly origin?: { readonly partition: number; readonly range: RecordRange; readonly mirroredEnd: number }
}

/** The estimated memory of a counter, excluding its name. */
const COUNTER_BYTES = 108

/** Returns the estimated memory of a counter in bytes. */
export function counterBytes(name: string): number {
  return COUNTER_BYTES + textBytes(name)
}

/**
 * Stages counter operations on top of the stored state and turns them into log events. Each operation sees
 * the results of earlier ones. Many increments to one counter are logged as a single value.
 */
export class CounterChangeBatch {
  readonly #namespaces: Namespaces
  readonly #deleted: CounterEvent[] = []
  readonly #auxiliary: AuxiliaryChanges
  readonly #memory: MemoryReservations
  /** The staged values by namespace and counter name. An undefined value marks a deleted counter. */
  readonly #values = new StagedMap<Int64 | undefined>()

  readonly #sketches: SketchChanges
  readonly #expirations: ExpirationChanges
  readonly #timeline: number
  #hasMerged = false

  /**
   * Creates an empty batch of counter operations.
   * @param namespaces The stored counter state, before this batch.
   */
  constructor(
    namespaces: Namespaces,
    memory: MemoryReservations,
    auxiliary: AuxiliaryChanges,
    sketches: SketchChanges,
    timeline: number,
  ) {
    this.#timeline = timeline
    this.#namespaces = namespaces
    this.#memory = memory
    this.#auxiliary = auxiliary
    this.#sketches = sketches
    this.#expirations = new ExpirationChanges(memory)
  }

  /**
   * Stages one counter operation and returns its result. `atMs` is the time of the operation in Unix
   * milliseconds.
   */
  stage(namespace: string, change: CounterChange, atMs: number): CounterChangeResult {
    const { name } = change
    const stored = this.#namespaces.get(namespace)
    this.#deleteIfExpired(namespace, stored, name, atMs)
    if (change.kind === 'add') return this.#increment(namespace, stored, change, atMs)
    if (change.kind === 'merge') return this.#merge(namespace, change, atMs)
    if (change.kind === 'sketch-update' || change.kind === 'union')
      return this.#updateSketch(namespace, stored, change, atMs)
    // The other operations do not create a counter.
    const value = this.#valueOf(namespace, name)
    if (value === undefined) return { error: 'not-found' }
    switch (change.kind) {
      case 'get':
        if (change.returnsTtl === true) return { value: this.#ttlMsOf(namespace, stored, name, atMs) }
        if (change.sketch === undefined) return { value }
        return { value, encoded: this.#sketches.encode(change.sketch, namespace, name) }
      case 'persist':
        return this.#expirations.persist(namespace, stored, name) ? { value: 1 } : { error: 'not-found' }
      case 'expire': {
        const expiresAtMs = atMs + change.seconds * 1_000
        if (change.seconds > 0)
          return this.#expirations.expireAt(namespace, stored, name, expiresAtMs) ?? { value: 1 }
        this.#resetOrDelete(namespace, name, 'delete')
        return { value: 1 }
      }
      default:
        this.#resetOrDelete(namespace, name, change.kind)
        return { value }
    }
  }

  #increment(
    namespace: string,
    stored: NamespaceState | undefined,
    change: CounterDelta,
    atMs: number,
  ): CounterChangeResult {
    const { name, by } = change
    const value = this.#valueOf(namespace, name)
    const result = this.#add(namespace, name, value, by)
    if ('error' in result) return result
    if (stored?.hasAuxiliaryState === true) this.#auxiliary.add(stored, change, value === undefined, atMs)
    // A merge in this batch may have started the namespace's first contribution.
    else if (this.#hasMerged && !change.isImported) this.#auxiliary.parts.add(namespace, stored, name, by)
    return result
  }

  /** Creates the counter with the value 0 if it does not exist. */
  #updateSketch(
    namespace: string,
    stored: NamespaceState | undefined,
    change: SketchUpdate | SketchUnion,
    atMs: number,
  ): CounterChangeResult {
    const { name } = change
    const value = this.#valueOf(namespace, name)
    const result = value === undefined ? this.stage(namespace, { kind: 'add', name, by: 0 }, atMs) : { value }
    if ('error' in result) return result
    // Rewrite the value so that a sketch update also restarts the counter's idle TTL.
    if (stored?.hasTtl === true) this.#values.in(namespace).set(name, result.value)
    const sketchResult =
      change.kind === 'sketch-update'
        ? this.#sketches.update(namespace, change)
        : this.#sketches.merge(namespace, change)
    const isDistinctCount = change.kind === 'union' || change.sketch === 'uniques'
    if (isDistinctCount && 'value' in sketchResult) this.#auxiliary.addElements(stored, change)
    return sketchResult
  }

  /** Returns -1 if the counter never expires. */
  #ttlMsOf(namespace: string, stored: NamespaceState | undefined, name: string, nowMs: number): number {
    const expiresAtMs = this.#expirations.expirationMsOf(namespace, stored, name)
    return expiresAtMs === Number.POSITIVE_INFINITY ? -1 : expiresAtMs - nowMs
  }

  #resetOrDelete(namespace: string, name: string, kind: 'reset' | 'delete'): void {
    const stored = this.#namespaces.get(namespace)
    this.#values.in(namespace).set(name, kind === 'reset' ? 0 : undefined)
    this.#sketches.clear(namespace, name)
    this.#auxiliary.resetOrDelete(namespace, stored, name, kind)
    if (kind === 'reset') {
      // Otherwise the reset would count as a decrement, in addition to a reset in another cluster.
      if (inheritedValuesOf(stored, name).length > 0)
        this.#deleted.push({ kind: 'inherited-dropped', namespace, name })
      return
    }
    this.#deleted.push({ kind: 'deleted', namespace, name })
    this.#expirations.persist(namespace, stored, name)
  }

  /**
   * Deletes a counter that has expired but whose timer has not fired yet, so that the next operation starts a
   * new counter.
   */
  #deleteIfExpired(namespace: string, stored: NamespaceState | undefined, name: string, nowMs: number): void {
    if (this.#expirations.expirationMsOf(namespace, stored, name) <= nowMs)
      this.#resetOrDelete(namespace, name, 'delete')
  }

  #merge(namespace: string, change: ContributionMerge, atMs: number): CounterChangeResult {
    const { name, uniques } = change
    const value = this.#valueOf(namespace, name)
    const merged = this.#auxiliary.parts.previewMerge(
      namespace,
      this.#namespaces.get(namespace),
      change,
      value,
    )
    const { parts, by, hasChanged, growthBytes, resetLead } = merged
    let result: CounterChangeResult = { value: value ?? 0 }
    // Skip merges that change nothing. Otherwise clusters would send them back and forth, and idle counters
    // would never expire.
    if (hasChanged) {
      if (growthBytes > 0 && parts.imported.length > CONTRIBUTIONS_MAX) return TOO_MANY_CONTRIBUTIONS
      const amount = parseInt64(String(by))
      if (amount === null) return { error: 'overflow' }
      result =
        this.#memory.reserve(namespace, growthBytes) ??
        this.stage(namespace, { kind: 'add', name, by: amount, isImported: true }, atMs)
      if ('error' in result) return result
      this.#auxiliary.parts.set(namespace, name, parts)
      this.#hasMerged = true
      if (resetLead > 0) this.#sketches.clear(namespace, name)
    }
    if (uniques === undefined || resetLead < 0) return result
    const union = this.#sketches.merge(namespace, { kind: 'union', name, encoded: uniques })
    if ('error' in union) return union
    // Rewrite the value so that new elements also restart the counter's idle TTL.
    if (union.value === 1) this.#values.in(namespace).set(name, result.value)
    return result
  }

  /**
   * Stages many increments to one counter as a single sum. Returns null if some order of them would overflow;
   * the caller must then stage them one by one.
   */
  stageAggregated(
    namespace: string,
    increments: AggregatedIncrements,
    nowMs: number,
  ): CounterChangeResult | null {
    const { name, positiveSum, negativeSum, count } = increments
    const stored = this.#namespaces.get(namespace)
    this.#deleteIfExpired(namespace, stored, name, nowMs)
    const value = this.#valueOf(namespace, name)
    if (
      count > 1 &&
      (addInt64(value ?? 0, positiveSum) === null || addInt64(value ?? 0, negativeSum) === null)
    )
      return null
    const by = addInt64(positiveSum, negativeSum)!
    const result = this.#add(namespace, name, value, by)
    if ('value' in result && stored?.hasAuxiliaryState === true)
      this.#stageAuxiliary(stored, increments, by, value === undefined, nowMs)
    return result
  }

  /** Stages the window and per-cluster updates for aggregated increments, whose total is `sum`. */
  #stageAuxiliary(
    stored: NamespaceState,
    { name, atS, otherSeconds }: AggregatedIncrements,
    sum: Int64,
    isNewCounter: boolean,
    nowMs: number,
  ): void {
    const add = (second: number, by: Int64, isFirst = false): void => {
      // The producer's clock may be ahead of the broker's.
      const atMs = second === UNKNOWN_TIME_S ? nowMs : Math.min(second * 1_000, nowMs)
      this.#auxiliary.add(stored, { name, by }, isFirst, atMs)
    }
    let firstSecondSum = BigInt(sum)
    for (let index = 1; index < otherSeconds.length; index += 2)
      firstSecondSum -= BigInt(otherSeconds[index]!)
    add(atS, parseInt64(String(firstSecondSum))!, isNewCounter)
    for (let index = 0; index < otherSeconds.length; index += 2)
      add(otherSeconds[index] as number, otherSeconds[index + 1]!)
  }

  /** Adds `by` to the counter's current `value`. Creates the counter if `value` is undefined. */
  #add(namespace: string, name: string, value: Int64 | undefined, by: Int64): CounterChangeResult {
    const sum = addInt64(value ?? 0, by)
    if (sum === null) return { error: 'overflow' }
    const rejection = value === undefined ? this.#memory.reserve(namespace, counterBytes(name)) : null
    if (rejection !== null) return rejection
    this.#values.in(namespace).set(name, sum)
    return { value: sum }
  }

  #valueOf(namespace: string, name: string): Int64 | undefined {
    const staged = this.#values.get(namespace)
    return staged?.has(name) === true ? staged.get(name) : this.#namespaces.get(namespace)?.counts.get(name)
  }

  /** Returns the log events that persist the staged changes. */
  events(nowMs: number): readonly CounterEvent[] {
    // Deletions come first, so that a re-created counter keeps none of its old state.
    const events = [...this.#deleted]
    for (const [namespace, values] of this.#values) {
      const counts: CounterEntry[] = []
      for (const [name, value] of values) if (value !== undefined) counts.push([name, value])
      if (counts.length > 0) events.push(countedEvent(namespace, counts, this.#timeline))
      const touched = touchesToPersist(this.#namespaces.get(namespace), counts, nowMs)
      if (touched.length > 0) events.push({ kind: 'touched', namespace, touched })
    }
    events.push(...this.#auxiliary.events(), ...this.#expirations.events(), ...this.#sketches.events())
    return events
  }
}
