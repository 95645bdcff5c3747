import { addTo, chunksOf } from '../../../base/collections.ts'
import type { Int64 } from '../../../base/int64.ts'
import { type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import { ambiguousZoneWarning } from '../../../model/broker/health-report.ts'
import { idFloorForTerm } from '../../../raft/model/unsafe-recovery-term-gap.ts'
import type { SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import type { RowError } from '../../../state-machine/service/requests/relayed-rows.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  type InputCapability,
  type InputDecision,
  NO_CHANGE,
  type RowCapability,
  replyWith,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type StatusCapability,
  type TimerCapability,
  timerOnly,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import { END_OF_ITERATION } from '../../../state-machine/state-machine.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import { INCREMENTS_METRIC, SKETCHES_METRIC, SKIPPED_RECORDS_METRIC } from '../counter-metrics.ts'
import { AuxiliaryStore } from './auxiliary-store.ts'
import { pruneCountedRanges, setCountedRanges, withoutRepeats } from './counted-ranges.ts'
import {
  CounterChangeBatch,
  changeWeight,
  counterBytes,
  type TopicIncrements,
} from './counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from './counter-command.ts'
import { CHECKPOINT_ENTRIES_MAX, type CounterEvent, countedEvent } from './counter-event.ts'
import { ExpirationScheduler } from './expiration/expiration-scheduler.ts'
import { expireIdleCounters, firstExpiryTimer } from './expiration/idle-expiry.ts'
import { INCREMENT_RECEIPTS } from './increment-receipts.ts'
import { MemoryReservations } from './memory-reservations.ts'
import { exportChanges, recordInFeed } from './multi-cluster/export-changes.ts'
import { checkpointInherited, inherit } from './multi-cluster/inherited-values.ts'
import { namespacePage } from './namespace-pagination.ts'
import { NamespaceState, openNamespaceAccount } from './namespace-state.ts'
import { expiryDenial } from './settings/namespace-settings.ts'
import { CounterSettingsStore } from './settings/settings-store.ts'
import { SketchChanges, SketchStore } from './sketches/sketch-store.ts'
import { distinctElementsSince } from './windows/distinct-window-store.ts'
import { WINDOW_SUMS_BASE_BYTES } from './windows/window-sums.ts'

type Decision = ServiceDecision<CounterCommand, CounterEvent, CounterReply>
type ChangeCommand = Extract<CounterCommand, { kind: 'change' }>
type CatchUpCommand = Extract<CounterCommand, { kind: 'catch-up' }>

/**
 * The total weight of queued counter operations that triggers a flush before the event loop iteration ends.
 * It amounts to a few milliseconds of work, and fits in one record batch.
 */
const BATCH_WEIGHT_MAX = 4_000
/** The interval at which a watched counter is polled. */
const WATCH_INTERVAL_MS = 1_000
/** The interval at which an exact read checks whether the source topic has been counted to its end. */
const CATCH_UP_POLL_MS = 5
const CATCH_UP_TIMEOUT_MS = 5_000
/**
 * The maximum number of namespaces that a metric reports individually. The rest are summed, because there can
 * be tens of thousands.
 */
const SAMPLES_MAX = 200

/**
 * The state machine for one partition of the counter service. Operations are queued and processed as a batch
 * at the end of each event loop iteration, so a hot counter is logged once per batch.
 */
export class CounterMachine
  implements ServiceMachine<CounterCommand, CounterEvent, CounterReply, CounterQuery>
{
  readonly timers: TimerCapability<CounterCommand, CounterEvent, CounterReply> = this
  readonly input: InputCapability<CounterEvent> = this
  readonly status: StatusCapability = this
  readonly rows: RowCapability<CounterCommand, CounterEvent, CounterReply> = this
  readonly receipts = INCREMENT_RECEIPTS
  readonly #namespaces = new SortedStateMap<NamespaceState>()
  readonly #memory: MemoryPool
  readonly #timeline: number
  readonly #reservations: MemoryReservations
  readonly #sketches = new SketchStore()
  readonly #auxiliary: AuxiliaryStore
  readonly settings: CounterSettingsStore
  readonly #expirations: ExpirationScheduler
  /** The change commands queued in this event loop iteration, with their request IDs. */
  #queued: { readonly requestId: number; readonly command: ChangeCommand; readonly user: string }[] = []
  #queuedWeight = 0
  /** The number of increments per namespace since this state machine started. */
  readonly #incrementCounts = new Map<string, number>()
  /** The number of source topic records that could not be counted since this state machine started. */
  #skippedRecords = 0

  /**
   * Creates the state machine for one partition of the counter service.
   * @param timerQueue Schedules counter expiration. Without it, an expired counter is hidden from reads but
   * stays stored until the next operation on it.
   */
  constructor(timerQueue: TimerQueue = { add: () => {} }, memory = unlimitedMemory(), timeline = 0) {
    this.#auxiliary = new AuxiliaryStore(timeline)
    this.#timeline = timeline
    this.#memory = memory.state
    this.#reservations = new MemoryReservations(memory.state, this.#namespaces)
    this.settings = new CounterSettingsStore(this.#namespaces, memory.settings, idFloorForTerm(timeline))
    this.#expirations = new ExpirationScheduler(timerQueue)
  }

  decide(command: CounterCommand, requestId: number, context: ServiceContext): Decision {
    if (command.kind === 'flush') return this.#flush(context)
    if (command.kind === 'catch-up') return this.#catchUp(command, requestId, context)
    if (command.kind === 'page')
      return replyWith(requestId, {
        counts: this.#namespaces.get(command.namespace)?.counts.page(command.page) ?? [],
      })
    if (command.kind === 'namespaces')
      return replyWith(requestId, { namespaces: namespacePage(this.#namespaces, command.page) })
    if (command.kind === 'track-windows')
      return this.#trackWindows(command.namespace, command.name, requestId, context)
    if (command.kind === 'export') {
      const stored = this.#namespaces.get(command.namespace)
      const { reply, events } = exportChanges(
        command,
        stored,
        this.#sketches,
        this.#auxiliary.epochs,
        context,
      )
      return replyWith(requestId, reply, events)
    }
    if (command.kind === 'expire')
      return expireIdleCounters(command, this.#namespaces.get(command.namespace), context)
    if (command.kind === 'configure' || command.kind === 'adopt' || command.kind === 'settings')
      return this.settings.decide(command, requestId, context)
    if (command.kind === 'snapshot-settings' || command.kind === 'adopt-snapshot')
      return this.settings.decideSnapshot(command, requestId, context)
    if (command.kind === 'watch') {
      const { replyTo, namespace, name } = command
      if (replyTo !== undefined) return replyWith(replyTo, this.#value(namespace, name, context))
      const nextCommand: CounterCommand = { ...command, replyTo: requestId }
      return timerOnly({ key: `watch ${requestId}`, delayMs: WATCH_INTERVAL_MS, command: nextCommand })
    }
    this.#queued.push({ requestId, command, user: context.principal ?? NO_USER })
    for (const change of command.changes) this.#queuedWeight += changeWeight(change)
    if (this.#queuedWeight >= BATCH_WEIGHT_MAX) return this.#flush(context)
    if (this.#queued.length > 1) return NO_CHANGE
    return timerOnly({ key: 'settle', delayMs: END_OF_ITERATION, command: { kind: 'flush' } })
  }

  /**
   * Returns whether a digest (pre-aggregated topic records) must wait for memory. A digest is applied in
   * full, so a namespace can exceed its memory share by one digest. After that, only digests that add to
   * existing counters are accepted.
   */
  isFull(digest: unknown, user: string | null): boolean {
    const { namespace, increments } = digest as TopicIncrements
    const stored = this.#namespaces.get(namespace)
    const isOwned = stored !== undefined && (stored.memory.user !== NO_USER || user === null)
    const account = isOwned ? stored.memory : this.#memory.of(user)
    if (account.fits(1)) return false
    const isGrowth = increments.some(
      ({ name, sketchUpdates }) => sketchUpdates.length > 0 || stored?.counts.has(name) !== true,
    )
    return isGrowth && account.rejection(1) !== null
  }

  /**
   * Returns the events for the pre-aggregated increments of a source topic, or null if they could overflow
   * or repeat records, and must be applied record by record.
   */
  consumeDigest(digest: unknown, context: ServiceContext): InputDecision<CounterEvent> | null {
    const { namespace, invalidCount } = digest as TopicIncrements
    const fresh = withoutRepeats(
      digest as TopicIncrements,
      this.#namespaces.get(namespace),
      context.featureLevel,
    )
    if (fresh === null) return null
    const batch = this.#createBatch(context)
    this.#reservations.user = context.principal ?? NO_USER
    this.#reservations.canOverdraw = true
    let added = 0
    let skipped = invalidCount
    for (const aggregate of fresh.increments) {
      const result = batch.stageAggregated(namespace, aggregate, context.wallMs)
      if (result === null) {
        this.#reservations.release()
        return null
      }
      if ('error' in result) skipped += aggregate.count
      else {
        added += aggregate.count
        for (const sketchUpdates of aggregate.sketchUpdates)
          if (sketchUpdates.some((update) => 'error' in batch.stage(namespace, update, context.wallMs)))
            skipped++
      }
    }
    this.#skippedRecords += skipped
    addTo(this.#incrementCounts, namespace, added)
    return { events: [...batch.events(context.wallMs), ...fresh.events, ...this.#reservations.release()] }
  }

  applyRow([namespace, name, by]: [string, string, Int64], context: ServiceContext): Decision | RowError {
    const batch = this.#createBatch(context)
    this.#reservations.user = context.principal ?? NO_USER
    const result = batch.stage(namespace, { kind: 'add', name, by }, context.wallMs)
    const events = [...batch.events(context.wallMs), ...this.#reservations.release()]
    if ('detail' in result) return { error: result.detail, isTemporary: true }
    if ('error' in result)
      return { error: 'the counter would overflow a signed 64-bit integer', isTemporary: false }
    addTo(this.#incrementCounts, namespace, 1)
    return { events }
  }

  timerName(id: number): string | undefined {
    return this.#expirations.timerName(id)
  }

  /** Handles a counter's expiration timer, and deletes the counter if it has expired. */
  due(id: number, context: ServiceContext): Decision {
    return { events: this.#expirations.onTimer(id, context) }
  }

  /** Restarts the scans for idle counters in all namespaces that have a TTL. */
  resume(): Decision {
    const withTtl = [...this.#namespaces.entries()].filter(([, { hasTtl }]) => hasTtl)
    return {
      events: [],
      timers: withTtl.map(([namespace, { settings }], index) =>
        firstExpiryTimer(namespace, settings!.ttlS!, index),
      ),
    }
  }

  #createBatch(context: ServiceContext): CounterChangeBatch {
    const memory = this.#reservations
    const sketches = new SketchChanges(this.#sketches, memory)
    const auxiliary = this.#auxiliary.createChanges(context.wallMs, memory)
    return new CounterChangeBatch(this.#namespaces, memory, auxiliary, sketches, this.#timeline)
  }

  #catchUp(command: CatchUpCommand, requestId: number, context: ServiceContext): Decision {
    const { topicId, endOffsets, replyTo = requestId } = command
    const deadlineMs = command.deadlineMs ?? context.monotonicMs + CATCH_UP_TIMEOUT_MS
    const offsets = countedOffsets({ topicId, partitionCount: endOffsets.length }, context)
    const isBehind = endOffsets.some((end, partition) => offsets[partition]! < end)
    if (!isBehind || context.monotonicMs >= deadlineMs) return replyWith(replyTo, { isBehind })
    const nextCommand: CounterCommand = { ...command, replyTo, deadlineMs }
    return timerOnly({ key: `catch up ${replyTo}`, delayMs: CATCH_UP_POLL_MS, command: nextCommand })
  }

  #trackWindows(namespace: string, name: string, requestId: number, context: ServiceContext): Decision {
    const stored = this.#namespaces.get(namespace)
    if (stored?.windowSums.has(name) === true) return replyWith(requestId, { hasWindows: true })
    if (stored?.counts.has(name) !== true) return replyWith(requestId, { hasWindows: false })
    const limit = stored.memory.rejection(WINDOW_SUMS_BASE_BYTES)
    if (limit !== null) return replyWith(requestId, { hasWindows: false, limit })
    const sums = [Math.floor(context.wallMs / 1_000)] as const
    const zone = stored.settings?.config.zone ?? null
    return replyWith(requestId, { hasWindows: true }, [{ kind: 'window-sums', namespace, name, sums, zone }])
  }

  #flush(context: ServiceContext): Decision {
    const batch = this.#createBatch(context)
    const replies = this.#queued.map(({ requestId, user, command: { namespace, changes } }) => {
      this.#reservations.user = user
      const changed = changes.map((change) => {
        const result = batch.stage(namespace, change, context.wallMs)
        if (change.kind === 'add' && 'value' in result) addTo(this.#incrementCounts, namespace, 1)
        return result
      })
      return { requestId, reply: { changed } }
    })
    this.#queued = []
    this.#queuedWeight = 0
    return { events: [...batch.events(context.wallMs), ...this.#reservations.release()], replies }
  }

  query(query: CounterQuery, context: ServiceContext): CounterValue {
    const { namespace, name, source, windowS, historyS, sketch, sinceS = 0 } = query
    const stored = this.#namespaces.get(namespace)
    const window =
      stored && windowS !== null ? this.#auxiliary.sumOver(stored, name, windowS, context.wallMs) : null
    const offsets = source && countedOffsets(source, context)
    const history = stored && historyS && this.#auxiliary.history(stored, name, historyS, context.wallMs)
    const found = { ...this.#value(namespace, name, context), offsets, window, ...(history && { history }) }
    if (sketch === undefined) return found
    const withSketch = { ...found, encoded: this.#sketches.encode(sketch, namespace, name) }
    if (sketch !== 'uniques' || window === null) return withSketch
    const distinctWindow = distinctElementsSince(stored!, name, Math.max(window.sinceS, sinceS))
    return { ...withSketch, distinctWindow }
  }

  #value(namespace: string, name: string, { wallMs }: ServiceContext): CounterValue {
    const value = this.#namespaces.get(namespace)?.valueAt(name, wallMs) ?? null
    return { value, offsets: null, window: null }
  }

  apply(event: CounterEvent): void {
    const { namespace } = event
    const stored =
      this.#namespaces.get(namespace) ??
      new NamespaceState(namespace, openNamespaceAccount(this.#memory, NO_USER, namespace))
    if (!this.#sketches.apply(event, stored)) this.#applyTo(stored, event)
    if (stored.feed !== null) recordInFeed(stored.feed, event)
    if (stored.isEmpty) {
      stored.memory.clear()
      this.#namespaces.delete(namespace)
      this.#incrementCounts.delete(namespace)
    } else if (!this.#namespaces.has(namespace)) this.#namespaces.set(namespace, stored)
  }

  #applyTo(stored: NamespaceState, event: CounterEvent): void {
    if (event.kind === 'owned') {
      const { usedBytes } = stored.memory
      stored.memory.clear()
      stored.memory = openNamespaceAccount(this.#memory, event.user, event.namespace, usedBytes)
    } else if (event.kind === 'counted') {
      const { timeline = 0 } = event
      if (timeline < this.#timeline) inherit(stored, timeline, event.counts)
      for (const [name, value] of event.counts) {
        const { size } = stored.counts
        stored.counts.set(name, value)
        if (stored.counts.size > size) stored.memory.add(counterBytes(name))
      }
    } else if (event.kind === 'deleted') {
      // During replay, a counter can have auxiliary state before the event that sets its value.
      if (stored.counts.delete(event.name)) stored.memory.add(-counterBytes(event.name))
      this.#auxiliary.remove(stored, event.name)
      this.#expirations.remove(stored, event.name)
      pruneCountedRanges(stored)
    } else if (event.kind === 'counted-ranges') setCountedRanges(stored, event.partition, event)
    else if (event.kind === 'configured') this.settings.apply(event, stored)
    else if (event.kind === 'expirations') this.#expirations.apply(event, stored)
    else this.#auxiliary.apply(event, stored)
  }

  /**
   * Yields the TTL status of each namespace with settings. Every partition has a copy of the settings, so
   * only partition 0 reports them.
   */
  *statuses({ denialOf }: DenialChecks, partition: number): Iterable<DefinitionStatus> {
    if (partition !== 0) return
    for (const [name, { settings }] of this.#namespaces.entries())
      if (settings !== null) yield [`${name} (ttl)`, expiryDenial(name, settings, denialOf)]
  }

  *healthWarnings(_nowMs: number, partition: number) {
    for (const [name, { settings }] of partition === 0 ? this.#namespaces.entries() : [])
      yield ambiguousZoneWarning('counter', name, settings?.config.zone)
  }

  *checkpoint(): Generator<CounterEvent, void, undefined> {
    yield* this.#sketches.checkpoint()
    yield* this.settings.checkpointDeleted()
    for (const [namespace, stored] of this.#namespaces.checkpointEntries()) {
      yield* this.settings.checkpoint(namespace, stored)
      yield* checkpointInherited(stored)
      for (const counts of chunksOf(stored.counts.checkpointEntries(), CHECKPOINT_ENTRIES_MAX))
        yield countedEvent(namespace, counts, this.#timeline)
      for (const [partition, ranges] of stored.countedRanges)
        yield { kind: 'counted-ranges', namespace, partition, ...ranges }
      yield* this.#auxiliary.checkpoint(namespace, stored)
      yield* this.#expirations.checkpoint(namespace, stored)
      // The namespace may have been deleted and created again by another user in the meantime.
      const user = this.#namespaces.get(namespace)?.memory.user ?? NO_USER
      if (user !== NO_USER) yield { kind: 'owned', namespace, user }
    }
    // This comes last because counters may have been deleted before the checkpoint reached them.
    yield* this.#auxiliary.epochs.checkpoint()
  }

  *samples(metric: string): Iterable<ServiceSample> {
    if (metric === SKIPPED_RECORDS_METRIC) return yield { labels: {}, value: this.#skippedRecords }
    if (metric === SKETCHES_METRIC) return yield* this.#sketches.samples()
    let index = 0
    let rest = 0
    for (const [namespace, { counts }] of this.#namespaces.entries()) {
      const value = metric === INCREMENTS_METRIC ? (this.#incrementCounts.get(namespace) ?? 0) : counts.size
      if (index++ < SAMPLES_MAX) yield { labels: { namespace }, value }
      else rest += value
    }
    if (index > SAMPLES_MAX) yield { labels: {}, value: rest }
  }
}

/** Returns the next offset to count in each partition of a source topic. */
function countedOffsets(
  { topicId, partitionCount }: SourceTopic,
  context: ServiceContext,
): readonly number[] {
  return Array.from(
    { length: partitionCount },
    (_, partition) => context.positionOf({ topicId, partition }) ?? 0,
  )
}
