import type { Uuid } from '../../../base/uuid.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { HostedMachine } from '../../machine-runtime.ts'
import type { CheckpointSizes } from '../../rolling-checkpoint.ts'
import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import type { InputDecision } from '../capabilities.ts'
import { DEFAULT_SERVICE_SIZES, type ServiceSizes } from '../host/service-size-limits.ts'
import { Inbox, type SourcePosition, type SourceSlice } from '../input/inbox.ts'
import { type PartitionMemory, unlimitedMemory } from '../memory-budget.ts'
import { effectRecordBytes, Outbox, type OutboxRecord, partitionKey } from '../outbox/outbox.ts'
import { OutboxQuotas } from '../outbox/outbox-quotas.ts'
import { FencingTokenStore } from '../requests/fencing-token-store.ts'
import { IdempotencyStore } from '../requests/idempotency-store.ts'
import {
  type Actor,
  type DefinitionStatus,
  type DenialChecks,
  type ServiceAccess,
  UNRESTRICTED_ACCESS,
} from '../service-access.ts'
import {
  type Effect,
  type EffectRouter,
  NO_CHANGE,
  NO_VALUES,
  type RecordReference,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
} from '../service-machine.ts'
import type { ServiceSample } from '../status/service-metric.ts'
import { toValueBlocks } from '../values/value-block.ts'
import type { ValueStore } from '../values/value-store.ts'
import { LogStartValidator } from './log-start-validator.ts'
import type { BackgroundInput, PoisonPills } from './poison-pills.ts'
import { ServiceContextFactory } from './service-context-factory.ts'
import {
  internalDecision,
  type OutgoingEffects,
  type SourceStart,
  serviceDecision,
  toWrapperTimer,
  type WrapperCommand,
  type WrapperDecision,
  type WrapperQuery,
  type WrapperReply,
} from './wrapper-command.ts'
import type { InternalEvent, WrapperEvent } from './wrapper-event.ts'

type ClientCommand<Command> = Extract<WrapperCommand<Command>, { kind: 'command' }>

/**
 * Above this fraction of the outbox limit, acknowledgements are committed immediately, because records stay
 * in memory until then.
 */
const EAGER_COMMIT_SHARE = 1 / 8
/** The fraction of a batch that is reserved for trailing progress events, up to TRAILER_BYTES_MAX. */
const TRAILER_SHARE = 1 / 4
const TRAILER_BYTES_MAX = 1_000
/**
 * The maximum number of outbox records for a deleted topic that one command returns to the state machine.
 * This takes a few milliseconds.
 */
const UNDELIVERABLE_RECORDS_MAX = 1_000
/**
 * How long consumed offsets and outbox acknowledgements may stay only in memory. After a crash that work is
 * repeated, with no visible effect.
 */
const COMMIT_INTERVAL_MS = 5_000

/**
 * Wraps a service's state machine with the features that all built-in services share: an outbox of records
 * for other partitions, consumed offsets, timers, idempotency keys and fencing tokens.
 *
 * The wrapper stores its state in the service's log, so that state changes atomically with the service's
 * events. The wrapper performs no I/O; `ServiceHost` does.
 */
export class ServiceWrapper<Command, Event, Reply, Query = never>
  implements
    HostedMachine<
      WrapperCommand<Command>,
      WrapperEvent<Event>,
      Reply | WrapperReply,
      OutgoingEffects,
      WrapperQuery<Query>
    >
{
  readonly isAtomic = true
  readonly checkpointSizes: CheckpointSizes | undefined
  readonly memory: PartitionMemory
  readonly outbox: Outbox
  readonly quotas: OutboxQuotas
  /**
   * The topics that the state machine needs and that do not exist. `createMissingTopics` creates them and
   * clears the map.
   */
  readonly missingTopics = new Map<string, Actor>()
  readonly inbox = new Inbox()
  readonly logStart = new LogStartValidator()
  readonly #idempotency: IdempotencyStore<Reply>
  readonly #fencingTokens: FencingTokenStore
  readonly #machine: ServiceMachine<Command, Event, Reply, Query>
  readonly #contextFactory: ServiceContextFactory
  readonly #values: ValueStore | null
  readonly #batchBytesMax: number
  readonly #sizes: ServiceSizes
  readonly #poisonPills: PoisonPills
  /** The record or timer being processed, or null while a command is processed. */
  #currentInput: BackgroundInput | null = null
  /** The latest acknowledgement of each target partition that is not in the log yet. */
  readonly #acknowledged = new Map<string, Extract<InternalEvent, { kind: 'delivered' }>>()
  #isCommitScheduled = false

  constructor(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    routeOf: EffectRouter,
    poisonPills: PoisonPills,
    batchBytesMax: number,
    sizes: ServiceSizes = DEFAULT_SERVICE_SIZES,
    memory = unlimitedMemory(),
    access: ServiceAccess = UNRESTRICTED_ACCESS,
    values: ValueStore | null = null,
  ) {
    this.#values = values
    this.#poisonPills = poisonPills
    this.#machine = machine
    this.#batchBytesMax = batchBytesMax
    this.#sizes = sizes
    this.memory = memory
    this.outbox = new Outbox(memory.outbox)
    this.quotas = new OutboxQuotas(this.outbox, memory.outbox)
    this.#idempotency = new IdempotencyStore(memory.responses)
    this.#fencingTokens = new FencingTokenStore(memory.fences)
    const { inbox, quotas } = this
    const { storesReply } = this.#idempotency
    this.#contextFactory = new ServiceContextFactory({
      routeOf,
      access,
      inbox,
      quotas,
      storesReply,
      values: values ?? NO_VALUES,
    })
    this.checkpointSizes = sizes.checkpoint
  }

  get serviceMachine(): ServiceMachine<Command, Event, Reply, Query> {
    return this.#machine
  }

  get storedValueBytes(): number | undefined {
    return this.#values === null ? undefined : this.memory.disk.usedBytes
  }

  isOverloaded(command: WrapperCommand<Command>): boolean {
    const { kind } = command
    if (
      kind === 'consume' &&
      this.#machine.input?.isFull(command.slice.digest, this.#contextFactory.userOf(command.slice.source)) ===
        true
    )
      return true
    const canAddEffects = kind === 'command' || kind === 'consume' || kind === 'due' || kind === 'timer'
    return canAddEffects && this.outbox.byteLength > this.#sizes.outboxBytesMax
  }

  decide(
    command: WrapperCommand<Command>,
    requestId: number,
    context: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    this.#currentInput = null
    this.#contextFactory.reset()
    this.#values?.beginCommand()
    if (command.kind === 'command') {
      const outcome = this.#decideFenced(command, requestId, context)
      command.onDecided?.(outcome.replies.find((entry) => entry.requestId === requestId)?.reply)
      return outcome
    }
    if (command.kind === 'consume') return this.#consume(command.slice, requestId, context)
    if (command.kind === 'source-start')
      return this.#decideSourceStart(command, requestId, this.#contextFactory.create(context))
    const outcome = this.#decideInternal(command, context)
    if (requestId < 0) return outcome
    return { ...outcome, replies: [...outcome.replies, { requestId, reply: { position: null } }] }
  }

  /**
   * Checks a command's fencing token, if it has one. The token is stored in the same batch as the command's
   * events, so no write by an earlier lock holder can follow them.
   */
  #decideFenced(
    request: ClientCommand<Command>,
    requestId: number,
    context: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    const { fence, idempotency, principal: user = ANONYMOUS.name } = request
    // A retry gets its original reply, even if the lock has a new holder.
    if (
      fence === undefined ||
      (idempotency && this.#idempotency.has({ ...idempotency, user }, context.wallMs))
    )
      return this.#decideCommand(request, requestId, context)
    const rejection = this.#fencingTokens.rejection(fence)
    if (rejection !== null) return { ...EMPTY_DECISION, replies: [{ requestId, reply: rejection }] }
    const outcome = this.#decideCommand(request, requestId, context)
    return withInternalEvent(outcome, this.#fencingTokens.eventFor(fence, user))
  }

  /** Passes a command to the state machine, unless its idempotency key already determines the reply. */
  #decideCommand(
    { command, principal, idempotency }: ClientCommand<Command>,
    requestId: number,
    baseContext: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    const context = this.#contextFactory.create(baseContext, principal)
    if (idempotency !== undefined) {
      const userKey = { ...idempotency, user: principal ?? ANONYMOUS.name }
      const reply = this.#idempotency.begin(userKey, requestId, context.wallMs)
      if (reply !== null) return { ...EMPTY_DECISION, replies: [{ requestId, reply }] }
    }
    const outcome = this.#toWrapperDecision(this.#machine.decide(command, requestId, context), context)
    if (idempotency === undefined || outcome.events.length === 0) return outcome
    return withInternalEvent(outcome, this.#idempotency.deferredReplyEvent(requestId, context.wallMs))
  }

  #decideInternal(
    command: Exclude<WrapperCommand<Command>, { kind: 'command' | 'consume' | 'source-start' }>,
    context: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    switch (command.kind) {
      case 'due':
        return this.#decideEach(
          this.#poisonPills.isEmpty
            ? command.ids
            : command.ids.filter((id) => !this.#poisonPills.has(this.#timerInput(id))),
          context,
          (id, serviceContext) =>
            this.#withInput(this.#timerInput(id), () =>
              this.#trackMissingTopic(
                this.#machine.timers!.due(id, serviceContext, command.records?.get(id)),
              ),
            ),
          () => EMPTY_DECISION,
        )
      case 'timer': {
        const serviceContext = this.#contextFactory.create(context)
        const decide = () =>
          this.#toWrapperDecision(this.#machine.decide(command.command, -1, serviceContext), context)
        // This timer handles whichever requests arrived in one iteration. An error fails only those requests,
        // so the timer is never a poison pill.
        if (command.isEndOfIteration) return decide()
        return this.#poisonPills.has(command.key) ? EMPTY_DECISION : this.#withInput(command.key, decide)
      }
      case 'acknowledged': {
        const { target, sequence } = command
        this.quotas.onAcknowledged(target)
        this.#acknowledged.set(partitionKey(target), { kind: 'delivered', target, sequence })
        const isLarge = this.outbox.byteLength > this.#sizes.outboxBytesMax * EAGER_COMMIT_SHARE
        return this.quotas.isBusy || isLarge ? this.#commitProgress() : this.#scheduleCommit()
      }
      case 'producer-state-lost': {
        const restart = this.outbox.epochBumpEvent(command.target, command.sequence)
        return restart === null ? EMPTY_DECISION : internalDecision([restart])
      }
      case 'topic-deleted':
        return this.topicIds().has(command.topicId)
          ? this.#returnUndeliverable(command.topicId, context)
          : EMPTY_DECISION
      case 'limit':
        return internalDecision(this.inbox.limitEvents(command))
      case 'relocate':
        return internalDecision(toValueBlocks(command.values))
      case 'producer':
        return internalDecision(this.outbox.producerId === null ? [command] : [])
      case 'commit-progress':
        this.#isCommitScheduled = false
        return this.#commitProgress()
    }
  }

  #scheduleCommit(): WrapperDecision<never, never, never> {
    if (this.#isCommitScheduled) return EMPTY_DECISION
    this.#isCommitScheduled = true
    const command = { kind: 'commit-progress' } as const
    return { ...EMPTY_DECISION, timers: [{ key: 'wrapper: commit', delayMs: COMMIT_INTERVAL_MS, command }] }
  }

  /** Stores the consumed offsets and outbox acknowledgements that are only in memory. */
  #commitProgress(): WrapperDecision<never, never, never> {
    const events = [...this.inbox.positionEvents(), ...this.#acknowledged.values()]
    this.#acknowledged.clear()
    return internalDecision(events)
  }

  #timerInput(id: number): BackgroundInput {
    return { timerName: this.#machine.timers?.timerName(id) ?? String(id) }
  }

  #trackMissingTopic<Decision extends ServiceDecision<Command, Event, Reply>>(decision: Decision): Decision {
    const { missingTopic } = decision
    if (missingTopic !== undefined) this.missingTopics.set(missingTopic.name, missingTopic.actor)
    return decision
  }

  #decideSourceStart(
    start: SourceStart,
    requestId: number,
    context: ServiceContext,
  ): WrapperDecision<Command, Event, Reply> {
    const {
      source,
      startOffset,
      desiredStartOffset,
      isFormer,
      isClientDeletion = false,
      isPausedOnly,
    } = start
    // Unconsumed records are still needed, unless the service no longer reads this source.
    const consumedOffset = isFormer ? Number.POSITIVE_INFINITY : (this.inbox.positionOf(source)?.offset ?? 0)
    const neededFrom = Math.min(
      consumedOffset,
      this.#machine.retention?.neededFrom(source, startOffset, isPausedOnly) ?? consumedOffset,
    )
    const events =
      this.#machine.retention?.references?.deletedBefore(source, startOffset, isClientDeletion) ?? []
    const isPartial = events.length > 0
    if (neededFrom < desiredStartOffset)
      this.#machine.retention?.references?.relocateRecords(source, startOffset, desiredStartOffset, context)
    return { ...serviceDecision(events), replies: [{ requestId, reply: { neededFrom, isPartial } }] }
  }

  apply({ internal, event }: WrapperEvent<Event>, offset = 0): void {
    if (internal === null) {
      if (this.#currentInput === null) this.#machine.apply(event)
      else this.#withInput(this.#currentInput, () => this.#machine.apply(event))
    } else if (internal.kind === 'values') {
      for (const key of internal.keys) this.#machine.values?.setValueOffset(key, offset)
      this.#values?.add(internal, offset)
    } else {
      this.outbox.apply(internal)
      this.inbox.apply(internal)
      this.#idempotency.apply(internal)
      this.#fencingTokens.apply(internal)
      this.logStart.apply(internal)
    }
  }

  /**
   * Runs `work` for one record or timer. If it throws, counts the failure against that input and rethrows.
   */
  #withInput<Result>(input: BackgroundInput, work: () => Result): Result {
    this.#currentInput = input
    try {
      return work()
    } catch (error) {
      this.#poisonPills.recordFailure(input)
      throw error
    }
  }

  query(query: WrapperQuery<Query>, context: DecisionContext): Reply | WrapperReply {
    if (query.kind === 'ping') return { position: null }
    if (query.kind === 'limits')
      return {
        limits: this.inbox.limitsOf(query.source),
        version: this.inbox.limitsVersion(context.uniqueId),
      }
    if (query.kind === 'position') return { position: this.inbox.positionOf(query.source) }
    this.#values?.beginCommand()
    return this.#withValues(this.#machine.query!(query.query, this.#contextFactory.create(context)))
  }

  /**
   * Replaces a reply with a promise if stored values must be read first. The runtime resolves the caller's
   * promise with the reply, so the caller waits for both the commit and the read.
   */
  #withValues(reply: Reply): Reply {
    return this.#values?.hasMisses ? (this.#values.whenLoaded(reply) as Reply) : reply
  }

  /**
   * Returns the location of the record that a timer needs. Returns null if the timer is obsolete, or
   * undefined if the service does not look up records.
   */
  recordFor(id: number): RecordReference | null | undefined {
    return this.#machine.retention?.references?.recordFor(id)
  }

  resume(context: DecisionContext): WrapperDecision<Command, Event, Reply> {
    this.#idempotency.removeExpired(context.wallMs)
    const resumed = this.#machine.resume?.(this.#contextFactory.create(context))
    const outcome = this.#toWrapperDecision(resumed ?? NO_CHANGE, context)
    // The sender must deliver all records that earlier leaders left in the outbox.
    const pending = Array.from(this.outbox.pendingTargets(), (target) => ({
      target,
      lastSequence: this.outbox.rangeOf(target)!.nextSequence - 1,
    }))
    const events = [...internalDecision(this.logStart.acceptanceEvents()).events, ...outcome.events]
    return { ...outcome, events, effects: [...pending, ...(outcome.effects ?? [])] }
  }

  isComplete(startOffset: number): boolean {
    return this.logStart.isComplete(startOffset)
  }

  *checkpoint(startOffset = 0): Generator<WrapperEvent<Event> | null, void, undefined> {
    for (const internal of this.outbox.checkpoint()) yield { internal, event: null }
    for (const internal of this.inbox.checkpoint()) yield { internal, event: null }
    for (const internal of this.#idempotency.checkpoint()) yield { internal, event: null }
    for (const internal of this.#fencingTokens.checkpoint()) yield { internal, event: null }
    const events = this.#machine.checkpoint()
    for (let next = events.next(); next.done !== true; next = events.next())
      yield next.value === null ? null : { internal: null, event: next.value }
    // A replay ignores the values of unknown keys, so the copies must follow the state.
    if (this.#values !== null) yield* this.#values.relocateBefore(startOffset)
    if (startOffset > 0) yield { internal: { kind: 'checkpoint', startOffset }, event: null }
  }

  /** Returns the state machine's current values for a metric. */
  samples(metric: string): Iterable<ServiceSample> {
    return this.#machine.status!.samples(metric)
  }

  /**
   * Lists the state machine's definitions (such as schedules or webhooks), each with the reason why it is
   * paused, if any.
   */
  statuses(denials: DenialChecks, partition: number): Iterable<DefinitionStatus> {
    return this.#machine.status?.statuses?.(denials, partition) ?? []
  }

  /** Returns the IDs of the topics that the state machine has written to, has consumed or has state for. */
  topicIds(): ReadonlySet<Uuid> {
    return new Set([
      ...this.outbox.topicIds(),
      ...this.inbox.topicIds(),
      ...(this.#machine.topics?.topicIds?.() ?? []),
    ])
  }

  /**
   * Returns the pending records of a deleted topic to the state machine. One call handles a limited number of
   * records, excluding any that it adds for the same topic. The sender repeats the command while records
   * remain.
   */
  #returnUndeliverable(topicId: Uuid, context: DecisionContext): WrapperDecision<Command, Event, Reply> {
    const pending = this.outbox.pendingRecords(topicId, UNDELIVERABLE_RECORDS_MAX, (record) =>
      this.#poisonPills.has(record),
    )
    /** For each partition, the first sequence that stays in the outbox until a missing topic is created. */
    const heldFrom = new Map<string, number>()
    return this.#decideEach(
      pending,
      context,
      (entry, serviceContext) =>
        this.#withInput(entry, () => this.#returnRecord(entry, heldFrom, serviceContext)),
      (from, end) => {
        const returned = pending
          .slice(from, end)
          .filter((entry) => !(entry.sequence >= heldFrom.get(partitionKey(entry.target))!))
        const last = new Map(returned.map((entry) => [partitionKey(entry.target), entry]))
        const settled = [...last.values()].map(
          ({ target, sequence }): InternalEvent => ({ kind: 'delivered', target, sequence }),
        )
        if (end < pending.length) return internalDecision(settled)
        return { ...internalDecision(settled), next: () => this.#removeTopic(topicId) }
      },
    )
  }

  #returnRecord(
    { target, sequence, record }: OutboxRecord,
    heldFrom: Map<string, number>,
    context: ServiceContext,
  ) {
    if (heldFrom.has(partitionKey(target))) return undefined
    const decision = this.#machine.outbox?.undeliverable({ target, records: [record] }, context)
    if (decision?.missingTopic === undefined) return decision
    this.#trackMissingTopic(decision)
    heldFrom.set(partitionKey(target), sequence)
    return undefined
  }

  #removeTopic(topicId: Uuid): WrapperDecision<Command, Event, Reply> {
    if (this.outbox.pendingRecords(topicId, 1).length > 0) return EMPTY_DECISION
    // Sequences restart if a decision based on stale metadata writes to this topic again.
    for (const [key, { target }] of this.#acknowledged)
      if (target.topicId === topicId) this.#acknowledged.delete(key)
    const events = this.#machine.topics?.topicDeleted(topicId) ?? []
    return { ...internalDecision([{ kind: 'topic-deleted', topicId }]), next: () => serviceDecision(events) }
  }

  /** Passes a digest to the state machine. The new position is written in the same batch as the result. */
  #consume(
    slice: SourceSlice,
    requestId: number,
    context: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    const { source, fromOffset, endOffset, startOffset } = slice
    const current = this.inbox.positionOf(source)
    const from = current?.offset ?? fromOffset
    const isGap = fromOffset > Math.max(from, startOffset)
    const isConsumed = current !== null && endOffset <= from
    const isPartlyConsumed = slice.digest !== undefined && from > fromOffset
    const isPoison = slice.digest !== undefined && this.#poisonPills.has({ source, offset: fromOffset })
    if (isGap || isConsumed || isPartlyConsumed || isPoison)
      return { ...EMPTY_DECISION, replies: [{ requestId, reply: { position: current } }] }
    const decision = slice.digest === undefined ? NO_CHANGE : this.#consumeDigest(slice, context)
    if (decision === null)
      return { ...EMPTY_DECISION, replies: [{ requestId, reply: { position: current, isTooCoarse: true } }] }
    const missed = (current?.missed ?? 0) + Math.max(0, Math.min(startOffset, endOffset) - from)
    const position: SourcePosition = { source, offset: endOffset, missed }
    const replies = [{ requestId, reply: { position } }]
    const outcome = this.#toWrapperDecision(decision, context)
    const hasEvents = outcome.events.length > 0
    if (hasEvents || current === null || missed > current.missed) {
      const next = (byteLength: number) => {
        this.#checkSize(byteLength)
        return { ...internalDecision([{ kind: 'position', ...position }]), replies }
      }
      return { ...outcome, next }
    }
    this.inbox.advance(position)
    return { ...this.#scheduleCommit(), replies }
  }

  /**
   * Returns the state machine's events for a pre-aggregated summary (digest) of input records, or null if the
   * machine needs one entry per record.
   */
  #consumeDigest(
    { source, fromOffset, digest }: SourceSlice,
    context: DecisionContext,
  ): InputDecision<Event> | null {
    const serviceContext = this.#contextFactory.create(context, this.#contextFactory.userOf(source))
    const decide = () => this.#machine.input!.consumeDigest(digest, serviceContext)
    return this.#withInput({ source, offset: fromOffset }, decide)
  }

  /**
   * Processes inputs one at a time, in atomic groups that each fit in a batch.
   * @param trailer Returns the decision that ends the group of inputs in [from, end).
   */
  #decideEach<Input>(
    inputs: readonly Input[],
    context: DecisionContext,
    decide: (input: Input, context: ServiceContext) => ServiceDecision<Command, Event, Reply> | undefined,
    trailer: (from: number, end: number) => WrapperDecision<Command, Event, Reply>,
  ): WrapperDecision<Command, Event, Reply> {
    const serviceContext = this.#contextFactory.create(context)
    const decideGroup = (from: number): WrapperDecision<Command, Event, Reply> => {
      const effects: Effect[] = []
      let effectBytes = 0
      const step = (index: number, byteLength: number): WrapperDecision<Command, Event, Reply> => {
        this.#checkSize(byteLength)
        // The next input may add half a batch, and the last quarter is reserved for the trailer.
        if (index === inputs.length || byteLength + effectBytes > this.#batchBytesMax / 4) {
          const pending = this.#toWrapperDecision({ events: [], effects }, context)
          const last = (bytes: number) => {
            this.#checkSize(bytes)
            return trailer(from, index)
          }
          if (index === inputs.length) return { ...pending, next: last }
          return {
            ...pending,
            next: (bytes) => ({ ...last(bytes), endsAtomicGroup: true, next: () => decideGroup(index) }),
          }
        }
        const next = (bytes: number) => step(index + 1, bytes)
        const decision = decide(inputs[index]!, serviceContext)
        if (decision === undefined) return { ...EMPTY_DECISION, next }
        for (const effect of decision.effects ?? []) {
          effects.push(effect)
          for (const record of effect.records) effectBytes += effectRecordBytes(record)
        }
        return { ...this.#toWrapperDecision({ ...decision, effects: [] }, context), next }
      }
      return step(from, 0)
    }
    return decideGroup(0)
  }

  /**
   * Throws if the events exceed the batch limit. The failure counts against the last input, because a retry
   * would fail in the same way.
   */
  #checkSize(byteLength: number): void {
    const trailerBytes = Math.min(TRAILER_BYTES_MAX, this.#batchBytesMax * TRAILER_SHARE)
    if (this.#currentInput === null || byteLength <= this.#batchBytesMax - trailerBytes) return
    this.#withInput(this.#currentInput, () => {
      throw new RangeError(
        `one request, record or timer of a built-in service (such as counters or webhooks) produced ${byteLength} bytes of state changes, more than the batch limit of ${this.#batchBytesMax} bytes`,
      )
    })
  }

  #toWrapperDecision(
    { events, replies = [], timers = [], effects, values, next }: ServiceDecision<Command, Event, Reply>,
    context: DecisionContext,
  ): WrapperDecision<Command, Event, Reply> {
    const wrapperEvents: WrapperEvent<Event>[] = events.map((event) => ({ internal: null, event }))
    if (values !== undefined)
      for (const internal of toValueBlocks(values)) wrapperEvents.push({ internal, event: null })
    const outcome = {
      events: wrapperEvents,
      replies: this.#idempotency.hasPending
        ? this.#idempotency.storeReplies(replies, wrapperEvents, context.wallMs)
        : replies,
      timers: timers.length === 0 ? [] : timers.map(toWrapperTimer),
      ...(next && { next: () => this.#toWrapperDecision(next(), context) }),
    }
    if (this.#values?.hasMisses)
      outcome.replies = outcome.replies.map((entry) => ({ ...entry, reply: this.#withValues(entry.reply) }))
    if (effects === undefined || effects.length === 0) return outcome
    this.#contextFactory.verify(effects)
    const outgoing: OutgoingEffects[] = []
    for (const internal of this.outbox.eventsFor(effects, context.wallMs)) {
      wrapperEvents.push({ internal, event: null })
      outgoing.push({
        target: internal.target,
        lastSequence: internal.firstSequence + internal.records.length - 1,
      })
    }
    return { ...outcome, effects: outgoing }
  }
}

function withInternalEvent<Command, Event, Reply>(
  decision: WrapperDecision<Command, Event, Reply>,
  internal: InternalEvent | null,
): WrapperDecision<Command, Event, Reply> {
  return internal === null
    ? decision
    : { ...decision, events: [...decision.events, { internal, event: null }] }
}
