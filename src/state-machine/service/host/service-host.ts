import type { Environment } from '../../../base/environment.ts'
import type { HttpSender } from '../../../base/http-sender.ts'
import type { Logger } from '../../../base/logger.ts'
import { sleep } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ProblemError } from '../../../endpoint/http-problem.ts'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import type { Fence, LockTokenLookup } from '../../../model/broker/fencing-token.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import { idFloorForTerm } from '../../../raft/model/unsafe-recovery-term-gap.ts'
import type { InternalTopic } from '../../internal-topic.ts'
import { MachineHost } from '../../machine-host.ts'
import type { MachineLog } from '../../machine-log.ts'
import type { Caller } from '../../machine-runtime.ts'
import type { InstanceRuntime, MachineInstance } from '../../machine-supervisor.ts'
import { isRejected, type OverloadCounts, type Rejected } from '../../pending-requests.ts'
import type { EventCodec, Rejection } from '../../state-machine.ts'
import type { TimerListener, TimerQueueHandle } from '../../timers/timer-queue.ts'
import { authorizedLookups, authorizedTopics } from '../input/authorized-topics.ts'
import type { SourceLimit, SourcePosition, SourceSlice } from '../input/inbox.ts'
import type { ConsumeResult, SourceConsumers } from '../input/source-reader.ts'
import type { RecordLookups, SourceTopics } from '../input/source-topics.ts'
import { MemoryBudget, type MemoryUsage } from '../memory-budget.ts'
import { type EffectTargets, OutboxSender } from '../outbox/outbox-sender.ts'
import {
  fenceProblem,
  isFenceRejection,
  type ResolvedFence,
  tokenNeverIssuedProblem,
} from '../requests/fencing-token-store.ts'
import { idempotencyProblem, isIdempotencyRejection } from '../requests/idempotency-store.ts'
import type { DefinitionStatus, ServiceAccess } from '../service-access.ts'
import type { EffectRouter, PartitionId, ServiceMachine, ServiceMachineFactory } from '../service-machine.ts'
import type { ServiceWorker, WorkerContext } from '../service-worker.ts'
import type { ServiceMetric, ServiceSample } from '../status/service-metric.ts'
import { createMissingTopics, TimerDispatcher } from '../timers/timer-dispatcher.ts'
import { ValueStore, type ValueStoreOptions } from '../values/value-store.ts'
import { PoisonPills } from '../wrapper/poison-pills.ts'
import { ServiceWrapper } from '../wrapper/service-wrapper.ts'
import type {
  LimitsReply,
  OutgoingEffects,
  PositionReply,
  RetentionReply,
  SourceStart,
  WrapperCommand,
  WrapperQuery,
  WrapperReply,
} from '../wrapper/wrapper-command.ts'
import { type WrapperEvent, wrapperCodec } from '../wrapper/wrapper-event.ts'
import { DEFAULT_SERVICE_SIZES, type ServiceSizes } from './service-size-limits.ts'

/** Opens a timer queue for each state machine instance. Implemented by `TimerService`. */
export interface TimerQueueFactory {
  open(listener: TimerListener): TimerQueueHandle
}

/** The code of a built-in service, and the broker components with which `ServiceHost` runs it. */
export interface ServiceHostOptions<Command, Event, Reply, Query> {
  /** The name of the service in log messages. */
  readonly name: string
  readonly topic: InternalTopic
  readonly codec: EventCodec<Event>
  readonly createMachine: ServiceMachineFactory<Command, Event, Reply, Query>
  readonly metrics?: readonly ServiceMetric[]
  /**
   * Returns the command that cancels a forwarded command if the forwarding broker disconnects, or null if
   * there is nothing to cancel.
   */
  readonly cancellationOf?: ((command: Command) => Command | null) | undefined
  startWorker?(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    context: WorkerContext<Command, Reply>,
  ): ServiceWorker | undefined
  /**
   * Gives the service's background workers access to the topics that they read. Required, along with `sender`
   * and `keyring`, if the service has workers.
   */
  readonly sourceTopics?: SourceTopics
  readonly sender?: HttpSender
  readonly keyring?: Keyring
  readonly routeOf: EffectRouter
  readonly access: ServiceAccess
  readonly targets: EffectTargets
  /**
   * Resolves to whether a topic has been deleted, or to null if that cannot be confirmed now. See
   * `ReadBarrier.isAbsent`.
   */
  isDeleted(topicId: Uuid): Promise<boolean | null>
  /**
   * Whether the operator has accepted that a partition's records before `startOffset` are lost. Default:
   * never.
   */
  isLossAccepted?(partition: number, startOffset: number): boolean
  readonly timerService: TimerQueueFactory
  /** Reads input records by offset. Required if the service's state machines re-read records. */
  readonly lookups?: RecordLookups
  /** Looks up a lock's valid fencing tokens. Omitted if there is no lock service. */
  readonly lockTokensOf?: LockTokenLookup
  readonly environment: Environment
  readonly logger: Logger
  /**
   * The maximum batch size of the service's topic. The events of one command or digest must fit in a batch.
   * The events of one timer or undeliverable record must fit in half a batch.
   */
  readonly batchBytesMax: number
  readonly commitTimeoutMs?: number
  readonly sizes?: ServiceSizes
  /** The service's memory budget. Default: unlimited. */
  readonly budget?: MemoryBudget
}

/** The delay before a timer fires again after the state machine rejected it. */
const TIMER_RETRY_MS = 100
/** The delay before retrying a topic deletion notice that was rejected or could not be confirmed. */
const DELETION_RETRY_MS = 5_000

/**
 * How long a request waits for a new topic and its first leader. This exceeds topic creation time on a busy
 * broker, and the second or two before new replicas hold an election.
 */
const FIRST_LEADER_TIMEOUT_MS = 5_000
const LEADER_POLL_MS = 20
const VALUE_CACHE_BYTES = 4 * 1024 * 1024

type Wrapper<Command, Event, Reply, Query> = ServiceWrapper<Command, Event, Reply, Query>

/**
 * Runs a built-in service on one broker. For each partition that the broker leads, the host runs the state
 * machine with its timers, outbox sender and worker.
 */
export class ServiceHost<Command, Event, Reply, Query = never> implements SourceConsumers {
  readonly budget: MemoryBudget
  readonly #host: MachineHost<
    WrapperCommand<Command>,
    WrapperEvent<Event>,
    Reply | WrapperReply,
    OutgoingEffects,
    Wrapper<Command, Event, Reply, Query>,
    WrapperQuery<Query>
  >
  readonly #options: ServiceHostOptions<Command, Event, Reply, Query>
  /**
   * The inputs on which each partition's state machine has thrown repeatedly (poison pills), by partition of
   * the service's topic.
   */
  readonly #poisonPills = new Map<number, PoisonPills>()
  readonly #partitionByWrapper = new WeakMap<object, number>()
  #isClosed = false

  constructor(options: ServiceHostOptions<Command, Event, Reply, Query>) {
    this.#options = options
    this.budget = options.budget ?? new MemoryBudget()
    this.#host = new MachineHost({
      ...options,
      codec: wrapperCodec(options.codec),
      cancellationOf: (request) => {
        // Do not cancel a command with an Idempotency-Key: the client will retry to get the reply.
        if (request.kind !== 'command' || request.idempotency !== undefined) return null
        const command = options.cancellationOf?.(request.command) ?? null
        return command === null ? null : { kind: 'command', command }
      },
      createMachine: (_epoch, runtime, partition, log) => this.#createInstance(partition, log, runtime),
    })
  }

  #poisonPillsOf(partition: number): PoisonPills {
    const poisonPills = this.#poisonPills.get(partition) ?? new PoisonPills(this.#options.logger, partition)
    this.#poisonPills.set(partition, poisonPills)
    return poisonPills
  }

  #createInstance(
    partition: number,
    log: MachineLog,
    runtime: InstanceRuntime<WrapperCommand<Command>, Reply | WrapperReply>,
  ): MachineInstance<Wrapper<Command, Event, Reply, Query>, OutgoingEffects> {
    const { timerService, batchBytesMax, createMachine, environment, routeOf } = this.#options
    const { access, lookups, sizes = DEFAULT_SERVICE_SIZES } = this.#options
    const submit = (command: WrapperCommand<Command>) => runtime.submit(command)
    const trySubmit = (command: WrapperCommand<Command>) =>
      submit(command).then((reply) => !isRejected(reply))
    const timerQueue: TimerQueueHandle = timerService.open({
      onDue: (ids) => dispatcher.dispatch(ids),
      onLost: () => runtime.restart(),
    })
    const memory = this.budget.open(log)
    // Each token takes at least one record, so this also exceeds the tokens in records that were lost.
    const machine = createMachine(timerQueue, idFloorForTerm(log.leaderEpoch) + log.endOffset, memory)
    const reschedule = (id: number, delayMs = TIMER_RETRY_MS) =>
      timerQueue.add(environment.wallMs() + delayMs, id)
    const values = this.#createValueStore(machine, {
      log,
      disk: memory.disk,
      reschedule,
      write: (copies) => trySubmit({ kind: 'relocate', values: copies }),
      fire: (id): boolean => dispatcher.dispatch([id]),
    })
    let worker: ServiceWorker | undefined
    const wrapper: Wrapper<Command, Event, Reply, Query> = new ServiceWrapper(
      machine,
      routeOf,
      this.#poisonPillsOf(partition),
      batchBytesMax,
      sizes,
      memory,
      access,
      values,
    )
    this.#partitionByWrapper.set(wrapper, partition)
    if (this.#options.isLossAccepted?.(partition, log.startOffset))
      wrapper.logStart.acceptLossBefore(log.startOffset)
    const dispatcher = new TimerDispatcher({
      wrapper,
      lookups,
      access,
      submit: trySubmit,
      reschedule,
      environment,
    })
    const sender = this.#createSender(wrapper, trySubmit)
    return {
      machine: wrapper,
      onEffect: (effects) => sender.onCommitted(effects),
      onLoaded: () => {
        timerQueue.start()
        for (const topicId of wrapper.topicIds()) void this.#removeTopicIfDeleted(topicId, wrapper, submit)
        worker = this.#startWorker(machine, wrapper, runtime)
      },
      close: () => {
        worker?.close()
        timerQueue.close()
        dispatcher.close()
        sender.close()
        values?.close()
      },
    }
  }

  #createValueStore(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    options: Omit<ValueStoreOptions, 'environment' | 'cacheBytes' | 'offsetOf'>,
  ): ValueStore | null {
    if (machine.values === undefined) return null
    const { environment, sizes } = this.#options
    const cacheBytes = sizes?.valueCacheBytes ?? VALUE_CACHE_BYTES
    return new ValueStore({
      ...options,
      environment,
      cacheBytes,
      offsetOf: machine.values.valueOffset.bind(machine.values),
    })
  }

  #createSender(
    wrapper: Wrapper<Command, Event, Reply, Query>,
    trySubmit: (command: WrapperCommand<Command>) => Promise<boolean>,
  ): OutboxSender {
    const { targets, environment, logger, access, lookups, sizes = DEFAULT_SERVICE_SIZES } = this.#options
    return new OutboxSender({
      outbox: wrapper.outbox,
      targets,
      environment,
      logger,
      batchBytesMax: sizes.effectBatchBytesMax,
      callbacks: {
        onProducerId: (producerId) => trySubmit({ kind: 'producer', producerId }),
        onAcknowledged: (target, sequence) => trySubmit({ kind: 'acknowledged', target, sequence }),
        onProducerStateLost: (target, sequence) =>
          trySubmit({ kind: 'producer-state-lost', target, sequence }),
        onTopicDeleted: ({ topicId }) => {
          const committed = trySubmit({ kind: 'topic-deleted', topicId })
          createMissingTopics(wrapper, lookups, access)
          return committed
        },
      },
    })
  }

  /**
   * Notifies a newly loaded state machine if one of its topics was deleted while the partition had no leader.
   */
  async #removeTopicIfDeleted(
    topicId: Uuid,
    wrapper: Wrapper<Command, Event, Reply, Query>,
    submit: (command: WrapperCommand<Command>) => Promise<unknown>,
  ): Promise<void> {
    const { environment, isDeleted } = this.#options
    const isTopicDeleted = await isDeleted(topicId)
    if (isTopicDeleted === true) await submit({ kind: 'topic-deleted', topicId })
    else if (isTopicDeleted === null && [...this.machines()].includes(wrapper))
      environment.setTimer(DELETION_RETRY_MS, () => void this.#removeTopicIfDeleted(topicId, wrapper, submit))
  }

  /** Starts the background worker of a loaded state machine, if the service defines one. */
  #startWorker(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    { quotas }: Wrapper<Command, Event, Reply, Query>,
    runtime: InstanceRuntime<WrapperCommand<Command>, Reply | WrapperReply>,
  ): ServiceWorker | undefined {
    const { access, startWorker, environment, logger, lookups, sender, sourceTopics } = this.#options
    return startWorker?.(machine, {
      submit(command) {
        let decided: unknown
        const committed = runtime.submit({
          kind: 'command',
          command,
          onDecided: (reply) => (decided = reply),
        })
        return { decided: decided as Reply | undefined, committed }
      },
      saturatedTopics: () => quotas.saturatedTopics(),
      isOutboxFull: (user) => quotas.isUserFull(user),
      sourceTopics: authorizedTopics(sourceTopics!, access),
      lookups: authorizedLookups(lookups!, access),
      access,
      sender: sender!,
      keyring: this.#options.keyring!,
      environment,
      logger,
    })
  }

  /**
   * Submits a command to the state machine that owns `key`. The first command creates the service's topic.
   * @param idempotency Makes the command run only once, despite retries or a client disconnect. Idempotency
   * keys are scoped to `key`.
   * @param fence Rejects the command if the lock may have a newer holder, or if the partition has accepted a
   * newer token.
   * @throws ProblemError if the Idempotency-Key or the fencing token is rejected
   */
  async submit(
    key: string,
    command: Command,
    caller: Caller<Command> | null = null,
    idempotency?: IdempotencyKey,
    fence?: Fence,
    principal?: string,
  ): Promise<Reply | Rejected> {
    if (
      this.#options.topic.partitionCount() === null &&
      !(await this.#host.ensureTopic(FIRST_LEADER_TIMEOUT_MS))
    )
      return { rejected: 'loading' }
    const leaderless = this.#leaderlessPartitionOf(key)
    if (leaderless !== null) await this.#waitForLeader(leaderless)
    const idempotencyField =
      idempotency === undefined ? {} : { idempotency: { ...idempotency, key: `${idempotency.key}\n${key}` } }
    const wrappedCaller = caller === null || idempotency !== undefined ? null : wrapperCaller(caller)
    const fenceField = fence === undefined ? {} : { fence: await this.#resolveFence(fence) }
    const principalField = principal === undefined ? {} : { principal }
    const wrapperCommand = {
      kind: 'command',
      command,
      ...principalField,
      ...idempotencyField,
      ...fenceField,
    } as const
    const reply = await this.#host.submit(key, wrapperCommand, wrappedCaller, queueOf(key, principal))
    if (isIdempotencyRejection(reply)) throw new ProblemError(idempotencyProblem(reply))
    if (fence !== undefined && isFenceRejection(reply)) throw new ProblemError(fenceProblem(reply))
    return reply as Reply | Rejected
  }

  /**
   * Looks up the smallest valid token of a request's lock. Throws for a token that was never issued, because
   * the state machine would store it and then reject all valid tokens.
   */
  async #resolveFence(fence: Fence): Promise<ResolvedFence> {
    const tokens = (await this.#options.lockTokensOf?.(fence.lock)) ?? null
    if (tokens !== null && fence.token > tokens.newest) throw new ProblemError(tokenNeverIssuedProblem(fence))
    return { ...fence, floor: tokens?.oldest ?? null }
  }

  /**
   * Returns the partition that owns `key` if that partition is still waiting for its leader, or null
   * otherwise.
   */
  #leaderlessPartitionOf(key: string): number | null {
    const partition = this.#host.partitionOf(key)
    return partition !== null && this.#options.topic.isLeaderPending?.(partition) === true ? partition : null
  }

  /** Waits until a partition's state machine is serving, for at most FIRST_LEADER_TIMEOUT_MS. */
  async #waitForLeader(partition: number): Promise<void> {
    const { environment } = this.#options
    const deadlineMs = environment.monotonicMs() + FIRST_LEADER_TIMEOUT_MS
    while (isRejected(await this.#host.queryPartition(partition, { kind: 'ping' }))) {
      if (this.#isClosed || environment.monotonicMs() >= deadlineMs) return
      await sleep(environment, LEADER_POLL_MS)
    }
  }

  /** Runs a linearizable read on the state machine that owns `key`. */
  async query(key: string, query: Query, principal?: string): Promise<Reply | Rejected> {
    const leaderless = this.#leaderlessPartitionOf(key)
    if (leaderless !== null) await this.#waitForLeader(leaderless)
    return (await this.#host.query(key, { kind: 'query', query }, queueOf(key, principal))) as
      | Reply
      | Rejected
  }

  /** Loads and starts the state machine of a partition that this broker now leads. Load errors are logged. */
  lead(partition: number, log: MachineLog): Promise<void> {
    return this.#host.lead(partition, log)
  }

  /**
   * Returns the partitions that this broker leads but cannot serve because the start of their log is missing.
   */
  truncatedLogs(): readonly { readonly partition: number; readonly log: MachineLog }[] {
    return this.#host.truncatedLogs()
  }

  /** Unloads the state machine of a partition that this broker no longer leads. */
  resign(partition: number): void {
    this.#host.resign(partition)
  }

  /** Handles a request that another broker forwarded to this broker as the partition's leader. */
  handleForwarded(
    partition: number,
    request: unknown,
    connection: Pick<Caller<Command>, 'onClose'>,
  ): Promise<unknown> {
    return this.#host.handleForwarded(partition, request, connection)
  }

  close(): void {
    this.#isClosed = true
    this.#host.close()
  }

  /** Yields, for each partition that this broker leads, why it rejects requests, or null if it is serving. */
  rejections(): Iterable<Rejection | null> {
    return this.#host.rejections()
  }

  get overloads(): OverloadCounts {
    return this.#host.overloads
  }

  /**
   * Yields the state machines of the partitions that this broker leads. Use them only in the current event
   * loop iteration.
   */
  machines(): Iterable<ServiceWrapper<Command, Event, Reply, Query>> {
    return this.#host.machines()
  }

  /** Yields the service's own state machines in the partitions that this broker leads. Only read them. */
  *serviceMachines(): Iterable<unknown> {
    for (const wrapper of this.machines()) yield wrapper.serviceMachine
  }

  get metrics(): readonly ServiceMetric[] {
    return this.#options.metrics ?? []
  }

  /** Yields a metric's samples from all partitions that this broker leads. */
  *samples(metric: string): Iterable<ServiceSample> {
    for (const machine of this.machines()) yield* machine.samples(metric)
  }

  /** Yields the usage of each memory pool of the partitions that this broker leads. */
  *memoryUsage(): Iterable<MemoryUsage> {
    for (const wrapper of this.machines())
      for (const [pool, { usedBytes, limits }] of Object.entries(wrapper.memory)) {
        const capacityBytes = limits.capacityBytes()
        if (capacityBytes > 0 && pool !== 'disk')
          yield { partition: this.#partitionByWrapper.get(wrapper)!, pool, usedBytes, capacityBytes }
      }
  }

  /** Returns the number of target partitions that have stalled and filled their share of an outbox. */
  blockedTargetCount(): number {
    const nowMs = this.environment.monotonicMs()
    return [...this.machines()].reduce((count, { quotas }) => count + quotas.blockedCount(nowMs), 0)
  }

  /**
   * Yields the definitions (such as schedules or webhooks) in the partitions that this broker leads, each
   * with the reason why it is paused, if any.
   */
  *statuses(): Iterable<DefinitionStatus> {
    for (const machine of [...this.machines()])
      yield* machine.statuses(this.#options.access, this.#partitionByWrapper.get(machine)!)
  }

  /** Returns the partition that owns `key`, or null if the service's topic does not exist yet. */
  partitionOf(key: string): number | null {
    return this.#host.partitionOf(key)
  }

  /** Returns true if this broker leads the partition that owns `key`. */
  isLeaderFor(key: string): boolean {
    return this.#host.isLeaderFor(key)
  }

  get environment(): Environment {
    return this.#options.environment
  }

  get partitionCount(): number {
    return this.#options.topic.partitionCount() ?? 0
  }

  /**
   * Resolves to true if the service's topic is confirmed not to exist, which means that no broker has run a
   * command yet.
   */
  async isUnused(): Promise<boolean> {
    const { topic } = this.#options
    return (
      topic.partitionCount() === null &&
      (await topic.catchUp?.()) !== false &&
      topic.partitionCount() === null
    )
  }

  async positionOf(partition: number, source: PartitionId): Promise<SourcePosition | null | Rejected> {
    const reply = await this.#host.queryPartition(partition, { kind: 'position', source })
    return isRejected(reply) ? reply : (reply as PositionReply).position
  }

  async consume(partition: number, slice: SourceSlice): Promise<ConsumeResult | Rejected> {
    const reply = await this.#host.submitToPartition(partition, { kind: 'consume', slice })
    if (isRejected(reply)) return reply
    const { position, isTooCoarse } = reply as PositionReply
    return isTooCoarse === true ? 'too-coarse' : position
  }

  /**
   * Stores the offset up to which an input partition must be consumed. Resolves to whether the update is
   * committed.
   */
  async storeLimit(limit: SourceLimit): Promise<boolean> {
    const partition = limit.source.partition % this.partitionCount
    return !isRejected(await this.#host.submitToPartition(partition, { kind: 'limit', ...limit }))
  }

  /**
   * Resolves to true if the service has finished with an input partition (it has no stored `SourceLimit`), or
   * to null if the state machine is unavailable.
   */
  async isDrained(source: PartitionId): Promise<boolean | null> {
    const reply = await this.#host.queryPartition(source.partition % this.partitionCount, {
      kind: 'limits',
      source,
    })
    return isRejected(reply) ? null : (reply as LimitsReply).limits.length === 0
  }

  /**
   * Resolves to the read limits of all input partitions that are not drained, or to null if any state machine
   * is unavailable.
   */
  async storedLimits(): Promise<readonly SourceLimit[] | null> {
    const replies = await this.limitsByMachine()
    return replies.includes(null) ? null : replies.flatMap((reply) => reply!.limits)
  }

  /**
   * Resolves, for each state machine, to the offsets up to which it must consume its input partitions, or to
   * null for a machine that is unavailable.
   */
  async limitsByMachine(): Promise<readonly (LimitsReply | null)[]> {
    const queries = Array.from({ length: this.partitionCount }, (_, partition) =>
      this.#host.queryPartition(partition, { kind: 'limits' }),
    )
    return (await Promise.all(queries)).map((reply) => (isRejected(reply) ? null : (reply as LimitsReply)))
  }

  /**
   * Reports an input partition's log start offset to the state machine that owns `key`. Resolves to the first
   * offset that retention must preserve, or to null if the machine is unavailable.
   */
  neededFrom(key: string, start: SourceStart): Promise<number | null> {
    return this.#neededFrom(this.#host.partitionOf(key), start)
  }

  /**
   * Reports an input partition's log start offset to all state machines. Resolves to the lowest offset that
   * any of them needs, or to null if one is unavailable.
   */
  async neededByAny(start: SourceStart): Promise<number | null> {
    const requests = Array.from({ length: this.partitionCount }, (_, partition) =>
      this.#neededFrom(partition, start),
    )
    const offsets = await Promise.all(requests)
    return offsets.includes(null) ? null : Math.min(...(offsets as number[]))
  }

  async #neededFrom(partition: number | null, start: SourceStart): Promise<number | null> {
    for (;;) {
      const reply = await this.#host.submitToPartition(partition, { kind: 'source-start', ...start })
      if (isRejected(reply)) return null
      const { neededFrom, isPartial = false } = reply as RetentionReply
      if (!isPartial) return neededFrom
    }
  }

  /**
   * Notifies every state machine on this broker that a topic was deleted. Waits for the metadata read barrier
   * first: the machines redirect pending records by topic name, and stale metadata may show the deletion but
   * not yet the re-creation (ADR 36).
   */
  async topicDeleted(topicId: Uuid): Promise<void> {
    const { environment, isDeleted } = this.#options
    const isConfirmed = (await isDeleted(topicId)) !== null
    if (isConfirmed && !isRejected(await this.#host.submitToAll({ kind: 'topic-deleted', topicId }))) return
    // A machine that loads later checks its topics itself.
    if (isConfirmed || [...this.machines()].length > 0)
      environment.setTimer(DELETION_RETRY_MS, () => this.topicDeleted(topicId))
  }
}

/**
 * Returns the name of the queue in which a forwarded request waits. There is one queue per user, or per key
 * for requests without a user.
 */
function queueOf(key: string, principal: string | undefined): string {
  return principal === undefined ? `key ${key}` : `user ${principal}`
}

function wrapperCaller<Command>({
  client,
  onClose,
  disconnectCommand,
}: Caller<Command>): Caller<WrapperCommand<Command>> {
  return {
    client,
    onClose,
    disconnectCommand: (requestId) => ({ kind: 'command', command: disconnectCommand(requestId) }),
  }
}
