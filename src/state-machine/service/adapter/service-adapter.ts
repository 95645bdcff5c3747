import type { Uuid } from '../../../base/uuid.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { HostedMachine } from '../../hosted-machine.ts'
import type { CheckpointSizes } from '../../rolling-checkpoint.ts'
import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import type { CompactForm } from '../compact-form.ts'
import { DEFAULT_SERVICE_SIZES, type ServiceSizes } from '../host/service-size-limits.ts'
import { Inbox } from '../input/inbox.ts'
import { consumeSlice, decideSourceStart } from '../input/input-decisions.ts'
import { type PartitionMemory, unlimitedMemory } from '../memory-budget.ts'
import { OutputBuffer } from '../output-buffer/output-buffer.ts'
import { OutputQuotas } from '../output-buffer/output-quotas.ts'
import { returnUndeliverable } from '../output-buffer/undeliverable-records.ts'
import { FencingTokenStore } from '../requests/fencing-token-store.ts'
import { IdempotencyStore, REPLIES_LOST } from '../requests/idempotency-store.ts'
import type { ReceiptStore } from '../requests/receipt-store.ts'
import { RowReceipts } from '../requests/row-receipts.ts'
import { SessionTable } from '../requests/session-table.ts'
import { type Actor, type ServiceAccess, UNRESTRICTED_ACCESS } from '../service-access.ts'
import {
  type EffectRouter,
  NO_CHANGE,
  NO_VALUES,
  type RecordReference,
  type ServiceDecision,
  type ServiceMachine,
} from '../service-machine.ts'
import { toValueBlocks } from '../values/value-block.ts'
import type { ValueStore } from '../values/value-store.ts'
import {
  type AdapterCommand,
  type AdapterDecision,
  type AdapterQuery,
  type AdapterReply,
  type ClientCommand,
  internalDecision,
  type OutgoingEffects,
} from './adapter-command.ts'
import type { AdapterEvent, InternalEvent } from './adapter-event.ts'
import { DecisionBuilder } from './decision-builder.ts'
import { LogStartValidator } from './log-start-validator.ts'
import type { BackgroundInput, PoisonPills } from './poison-pills.ts'
import { ProgressCommitter } from './progress-committer.ts'
import { ServiceContextFactory } from './service-context-factory.ts'

/**
 * Above this fraction of the output buffer limit, acknowledgements are committed immediately, because records stay
 * in memory until then.
 */
const EAGER_COMMIT_SHARE = 1 / 8

/**
 * The commands that only track the delivery of the output buffer's records, and so run in a fenced cluster.
 * 'topic-deleted' is not one of them: it can add records, or move them back to state that a link does not
 * copy.
 */
const DELIVERY_COMMANDS: readonly AdapterCommand<never>['kind'][] = [
  'producer',
  'producer-state-lost',
  'acknowledged',
  'commit-progress',
]

/** The runtime handles this command of any service. A service with a `Session` sets it as `commandBeforeErasure`. */
const DISCARD_REPLIES = 'discard-replies'

/**
 * Adapts a `ServiceMachine` to `CommandProcessor`. It routes each command and event either to the service or
 * to the state that all services have: the output buffer, consumed offsets, sessions and fencing tokens.
 *
 * The adapter stores its state in the service's log, so that state changes atomically with the service's
 * events. The adapter performs no I/O; `ServiceInstance` does.
 */
export class ServiceAdapter<Command, Event, Reply, Query = never>
  implements
    HostedMachine<
      AdapterCommand<Command>,
      AdapterEvent<Event>,
      Reply | AdapterReply,
      OutgoingEffects,
      AdapterQuery<Query>
    >
{
  readonly isAtomic = true
  readonly checkpointSizes: CheckpointSizes | undefined
  readonly memory: PartitionMemory
  readonly outputBuffer: OutputBuffer
  readonly quotas: OutputQuotas
  /**
   * The topics that the state machine needs and that do not exist. `createMissingTopics` creates them and
   * clears the map.
   */
  readonly missingTopics = new Map<string, Actor>()
  readonly inbox = new Inbox()
  readonly logStart = new LogStartValidator()
  readonly progress = new ProgressCommitter(this.inbox)
  readonly decisions: DecisionBuilder<Command, Event, Reply>
  readonly machine: ServiceMachine<Command, Event, Reply, Query>
  readonly contextFactory: ServiceContextFactory
  readonly poisonPills: PoisonPills
  readonly #sessions: SessionTable
  readonly #idempotency: IdempotencyStore<Command, Reply>
  readonly #receipts: ReceiptStore<Reply> | null
  readonly #fencingTokens: FencingTokenStore
  readonly #rowReceipts: RowReceipts
  readonly #values: ValueStore | null
  readonly #sizes: ServiceSizes

  constructor(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    routeOf: EffectRouter,
    poisonPills: PoisonPills,
    batchBytesMax: number,
    sizes: ServiceSizes = DEFAULT_SERVICE_SIZES,
    memory = unlimitedMemory(),
    access: ServiceAccess = UNRESTRICTED_ACCESS,
    values: ValueStore | null = null,
    receipts: ReceiptStore<Reply> | null = null,
    timeline = 0,
    compactForm?: CompactForm<Command, Reply>,
  ) {
    this.#values = values
    this.poisonPills = poisonPills
    this.machine = machine
    this.#sizes = sizes
    this.memory = memory
    this.outputBuffer = new OutputBuffer(memory.output)
    this.quotas = new OutputQuotas(this.outputBuffer, memory.output)
    this.#receipts = receipts
    this.#sessions = new SessionTable(memory.responses, timeline)
    this.#idempotency = new IdempotencyStore(this.#sessions, machine, receipts, compactForm)
    this.#fencingTokens = new FencingTokenStore(memory.fences)
    this.#rowReceipts = new RowReceipts(memory.fences)
    const { inbox, outputBuffer, quotas } = this
    const { storesReply } = this.#idempotency
    this.contextFactory = new ServiceContextFactory({
      routeOf,
      access,
      inbox,
      outputBuffer,
      quotas,
      storesReply,
      sessions: this.#sessions,
      migratedBatchOf: this.#rowReceipts.migratedBatchOf,
      values: values ?? NO_VALUES,
    })
    this.decisions = new DecisionBuilder({
      outputBuffer: this.outputBuffer,
      idempotency: this.#idempotency,
      sessions: this.#sessions,
      contextFactory: this.contextFactory,
      values,
      poisonPills,
      batchBytesMax,
    })
    this.checkpointSizes = sizes.checkpoint ?? machine.checkpointSizes
  }

  get storedValueBytes(): number | undefined {
    return this.#values === null
      ? undefined
      : this.memory.disk.usedBytes - (this.machine.values?.reservedBytes ?? 0)
  }

  userOf(request: AdapterCommand<Command> | AdapterQuery<Query>): string | undefined {
    return 'principal' in request ? request.principal : undefined
  }

  /** A fenced cluster serves a service's queries. In a failback, it also lets an operator stop a definition. */
  isStoppedByFence(command: AdapterCommand<Command>, isFailingBack: boolean): boolean {
    if (DELIVERY_COMMANDS.includes(command.kind)) return false
    return !(isFailingBack && command.kind === 'command' && this.machine.stopsDefinition?.(command.command))
  }

  isOverloaded(command: AdapterCommand<Command>): boolean {
    const { kind } = command
    if (kind === 'consume') {
      const { digest, source } = command.slice
      if (digest !== undefined && this.machine.input!.isFull(digest, this.contextFactory.userOf(source)))
        return true
    }
    const hasRows = kind === 'relay' && command.rows.length > 0
    const canAddEffects =
      hasRows || kind === 'command' || kind === 'consume' || kind === 'due' || kind === 'timer'
    return canAddEffects && this.outputBuffer.byteLength > this.#sizes.outputBytesMax
  }

  /** A service's own workers continue, because their progress lets retention delete their input. */
  needsDiskSpace(request: AdapterCommand<Command>): boolean {
    if (request.kind !== 'command') return request.kind === 'relay'
    const { command, onDecided } = request
    const isFromWorker = onDecided !== undefined
    return !(
      isFromWorker ||
      this.machine.stopsDefinition?.(command) ||
      this.machine.freesDiskSpace?.(command)
    )
  }

  decide(
    command: AdapterCommand<Command>,
    requestId: number,
    context: DecisionContext,
  ): AdapterDecision<Command, Event, Reply> {
    this.decisions.currentInput = null
    this.contextFactory.reset()
    this.#values?.beginCommand()
    if (command.kind === 'command') {
      const outcome = this.#decideCommand(command, requestId, context)
      command.onDecided?.(outcome.replies.find((entry) => entry.requestId === requestId)?.reply)
      return outcome
    }
    if (command.kind === 'relay')
      return this.#rowReceipts.decide(command, requestId, this.machine.rows!, this.decisions, context)
    if (command.kind === 'consume') return consumeSlice(this, command.slice, requestId, context)
    if (command.kind === 'source-start')
      return decideSourceStart(this, command, requestId, this.contextFactory.create(context))
    const outcome = this.#decideInternal(command, context)
    if (requestId < 0) return outcome
    if (command.kind === 'commit-progress') {
      const reply = () => ({ pendingTargets: [...this.outputBuffer.pendingTargets()] })
      return { ...outcome, next: () => ({ ...EMPTY_DECISION, replies: [{ requestId, reply: reply() }] }) }
    }
    return { ...outcome, replies: [...outcome.replies, { requestId, reply: { position: null } }] }
  }

  /**
   * Passes a command to the state machine, unless it is a retry or has a stale fencing token. The token is stored in
   * the same batch as the command's events, so no write by an earlier lock holder can follow them.
   */
  #decideCommand(
    { command, principal, idempotency, fence }: ClientCommand<Command>,
    requestId: number,
    baseContext: DecisionContext,
  ): AdapterDecision<Command, Event, Reply> {
    if ((command as { kind?: string }).kind === DISCARD_REPLIES)
      return {
        ...internalDecision(this.#sessions.discardEvents()),
        replies: [{ requestId, reply: REPLIES_LOST }],
      }
    const user = principal ?? ANONYMOUS.name
    const request = this.#idempotency.identify(command, user, idempotency)
    // A retry gets its original reply, even if the lock has a new holder.
    const earlier = request === null ? undefined : this.#idempotency.find(request, baseContext.wallMs)
    if (earlier !== undefined) return replyOnly(requestId, earlier)
    const rejection =
      (fence && this.#fencingTokens.rejection(fence)) ??
      (request && this.#idempotency.begin(request, requestId, baseContext.wallMs))
    if (rejection !== null) return replyOnly(requestId, rejection)
    const context = this.contextFactory.create(baseContext, principal)
    let outcome = this.decisions.build(this.machine.decide(command, requestId, context), context)
    if (request !== null)
      outcome = withInternalEvent(
        outcome,
        this.#idempotency.defer(requestId, outcome.events.length > 0, context),
      )
    if (fence === undefined) return outcome
    return withInternalEvent(outcome, this.#fencingTokens.eventFor(fence, user))
  }

  #decideInternal(
    command: Exclude<AdapterCommand<Command>, { kind: 'command' | 'relay' | 'consume' | 'source-start' }>,
    context: DecisionContext,
  ): AdapterDecision<Command, Event, Reply> {
    switch (command.kind) {
      case 'due':
        return this.decisions.decideEach(
          this.poisonPills.isEmpty
            ? command.ids
            : command.ids.filter((id) => !this.poisonPills.has(this.#timerInput(id))),
          context,
          (id, serviceContext) =>
            this.decisions.withInput(this.#timerInput(id), () =>
              this.#trackMissingTopic(this.machine.timers!.due(id, serviceContext, command.records?.get(id))),
            ),
          () => EMPTY_DECISION,
        )
      case 'timer': {
        const serviceContext = this.contextFactory.create(context)
        const decide = () =>
          this.decisions.build(this.machine.decide(command.command, -1, serviceContext), context)
        // This timer handles whichever requests arrived in one iteration. An error fails only those requests,
        // so the timer is never a poison pill.
        if (command.isEndOfIteration) return decide()
        return this.poisonPills.has(command.key)
          ? EMPTY_DECISION
          : this.decisions.withInput(command.key, decide)
      }
      case 'acknowledged': {
        const { target, sequence } = command
        this.quotas.onAcknowledged(target)
        this.progress.onAcknowledged(target, sequence)
        const isLarge = this.outputBuffer.byteLength > this.#sizes.outputBytesMax * EAGER_COMMIT_SHARE
        const isUrgent = this.quotas.isBusy || isLarge || this.machine.commitsDeliveriesAtOnce
        return isUrgent ? this.progress.commit() : this.progress.scheduleCommit()
      }
      case 'producer-state-lost': {
        const restart = this.outputBuffer.epochBumpEvent(command.target, command.sequence)
        return restart === null ? EMPTY_DECISION : internalDecision([restart])
      }
      case 'topic-deleted':
        return this.topicIds().has(command.topicId)
          ? returnUndeliverable(this, command.topicId, context)
          : EMPTY_DECISION
      case 'limit':
        return internalDecision(this.inbox.limitEvents(command))
      case 'expire-items':
        return internalDecision([this.#sessions.expiryEvent(command, context)])
      case 'relocate':
        return internalDecision(toValueBlocks(command.values))
      case 'producer':
        return internalDecision(this.outputBuffer.producerId === null ? [command] : [])
      case 'commit-progress':
        return this.progress.onTimer()
    }
  }

  #timerInput(id: number): BackgroundInput {
    return { timerName: this.machine.timers!.timerName(id) ?? String(id) }
  }

  #trackMissingTopic<Decision extends ServiceDecision<Command, Event, Reply>>(decision: Decision): Decision {
    const { missingTopic } = decision
    if (missingTopic !== undefined) this.missingTopics.set(missingTopic.name, missingTopic.actor)
    return decision
  }

  apply({ internal, event }: AdapterEvent<Event>, offset = 0): void {
    if (internal === null) {
      if (this.decisions.currentInput === null) this.machine.apply(event)
      else this.decisions.withInput(this.decisions.currentInput, () => this.machine.apply(event))
    } else if (internal.kind === 'values') {
      for (const key of internal.keys) this.machine.values?.setValueOffset(key, offset)
      this.#values?.add(internal, offset)
    } else if (internal.kind === 'session' || internal.kind === 'retired-slots')
      this.#sessions.apply(internal)
    else if (internal.kind === 'key-receipts') this.#receipts?.apply(internal)
    else {
      this.outputBuffer.apply(internal)
      this.inbox.apply(internal)
      this.#fencingTokens.apply(internal)
      this.#rowReceipts.apply(internal)
      this.logStart.apply(internal)
    }
  }

  query(query: AdapterQuery<Query>, context: DecisionContext): Reply | AdapterReply {
    if (query.kind === 'ping') return { position: null }
    if (query.kind === 'limits')
      return {
        limits: this.inbox.limitsOf(query.source),
        version: this.inbox.limitsVersion(context.uniqueId),
      }
    if (query.kind === 'position') return { position: this.inbox.positionOf(query.source) }
    this.#values?.beginCommand()
    return this.decisions.withValues(this.machine.query!(query.query, this.contextFactory.create(context)))
  }

  /**
   * Returns the location of the record that a timer needs. Returns null if the timer is obsolete, or
   * undefined if the service does not look up records.
   */
  recordFor(id: number): RecordReference | null | undefined {
    return this.machine.retention?.references?.recordFor(id)
  }

  resume(context: DecisionContext): AdapterDecision<Command, Event, Reply> {
    const expiryTimers = this.#sessions.resume(context.wallMs)
    const resumed = this.machine.resume?.(this.contextFactory.create(context))
    const outcome = this.decisions.build(resumed ?? NO_CHANGE, context)
    // The sender must deliver all records that earlier leaders left in the output buffer.
    const pending = Array.from(this.outputBuffer.pendingTargets(), (target) => ({
      target,
      lastSequence: this.outputBuffer.rangeOf(target)!.nextSequence - 1,
    }))
    const events = [...internalDecision(this.logStart.acceptanceEvents()).events, ...outcome.events]
    const timers = [...expiryTimers, ...outcome.timers]
    return { ...outcome, events, timers, effects: [...pending, ...(outcome.effects ?? [])] }
  }

  /** Makes later checkpoints omit the stored replies that have expired, even if no request arrives. */
  expireReplies(nowMs: number): void {
    this.#sessions.removeExpired(nowMs)
  }

  isComplete(startOffset: number): boolean {
    return this.logStart.isComplete(startOffset)
  }

  *checkpoint(startOffset = 0): Generator<AdapterEvent<Event> | null, void, undefined> {
    for (const internal of this.outputBuffer.checkpoint()) yield { internal, event: null }
    for (const internal of this.inbox.checkpoint()) yield { internal, event: null }
    for (const internal of this.#sessions.checkpoint()) yield { internal, event: null }
    for (const internal of this.#receipts?.checkpoint() ?? []) yield { internal, event: null }
    for (const internal of this.#fencingTokens.checkpoint()) yield { internal, event: null }
    for (const internal of this.#rowReceipts.checkpoint()) yield { internal, event: null }
    const events = this.machine.checkpoint()
    for (let next = events.next(); next.done !== true; next = events.next())
      yield next.value === null ? null : { internal: null, event: next.value }
    // A replay ignores the values of unknown keys, so the copies must follow the state.
    if (this.#values !== null) yield* this.#values.relocateBefore(startOffset)
    if (startOffset > 0) yield { internal: { kind: 'checkpoint', startOffset }, event: null }
  }

  /** Returns the IDs of the topics that the state machine has written to, has consumed or has state for. */
  topicIds(): ReadonlySet<Uuid> {
    return new Set([
      ...this.outputBuffer.topicIds(),
      ...this.inbox.topicIds(),
      ...(this.machine.topics?.topicIds?.() ?? []),
    ])
  }
}

function replyOnly<Reply>(requestId: number, reply: Reply) {
  return { events: [], replies: [{ requestId, reply }], timers: [] }
}

function withInternalEvent<Command, Event, Reply>(
  decision: AdapterDecision<Command, Event, Reply>,
  internal: InternalEvent | null,
): AdapterDecision<Command, Event, Reply> {
  return internal === null
    ? decision
    : { ...decision, events: [...decision.events, { internal, event: null }] }
}
