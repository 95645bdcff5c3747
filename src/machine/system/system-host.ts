import type { Environment } from '../../base/environment.ts'
import type { Fence, TokensOf } from '../../base/fence.ts'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import type { Keyring } from '../../base/keyring.ts'
import type { Logger } from '../../base/logger.ts'
import { leastNumberIn } from '../../base/skipped-terms.ts'
import type { Uuid } from '../../base/uuid.ts'
import { isRefused, type OverloadCounts, type Refused } from '../answers.ts'
import { MachineHost } from '../host.ts'
import type { InternalTopic } from '../internal-topic.ts'
import type { InstanceRuntime, MachineInstance } from '../leadership.ts'
import type { EventCodec, Refusal } from '../machine.ts'
import type { MachineLog } from '../machine-log.ts'
import type { AgendaOwner, OpenAgenda } from '../moments/agenda.ts'
import type { Caller } from '../runtime.ts'
import { DueMoments, makeMissingTopics } from './due-moments.ts'
import { fenceProblem, neverGivenProblem } from './fence-problem.ts'
import { guardedLookups, guardedTopics } from './guarded-topics.ts'
import type { SourceLimit, SourcePosition, SourceSlice } from './inbox.ts'
import { isKeyRefusal, keyProblem } from './key-problem.ts'
import { MachineShell } from './machine-shell.ts'
import { MemoryBudget, type MemoryUsage } from './memory-budget.ts'
import type { OutgoingEffects } from './outcome.ts'
import { type ShellEvent, shellCodec } from './own-event.ts'
import { PoisonPills } from './poison-pills.ts'
import type { RecordLookups } from './record-lookups.ts'
import { isFenceRefusal, type KnownFence } from './seen-tokens.ts'
import { type EffectTargets, Sender } from './sender.ts'
import type { DefinitionStatus, ServiceAccess } from './service-access.ts'
import type {
  LimitsReply,
  NeededReply,
  PositionReply,
  ShellCommand,
  ShellQuery,
  ShellReply,
  SourceStart,
} from './shell-command.ts'
import type { SourceTakers, Taken } from './source-reader.ts'
import type { SourceTopics } from './source-topics.ts'
import type { BeginSystem, PartitionId, RouteOf, SystemMachine } from './system-machine.ts'
import type { SystemMetric, SystemSample } from './system-metric.ts'
import { SYSTEM_SIZES, type SystemSizes } from './system-sizes.ts'
import type { SystemWorker, WorkerSurroundings } from './system-worker.ts'

/** The keeper of agendas: MomentService. */
export interface Agendas {
  open(owner: AgendaOwner): OpenAgenda
}

/** The parts of a system, and what it finds around it. */
interface SystemHostOptions<Command, Event, Reply, Query> {
  /** The name of the system in lines of the log. */
  readonly name: string
  readonly topic: InternalTopic
  readonly codec: EventCodec<Event>
  readonly begin: BeginSystem<Command, Event, Reply, Query>
  readonly metrics?: readonly SystemMetric[]
  /** See SystemDescription. */
  readonly withdrawalOf?: ((command: Command) => Command | null) | undefined
  readonly beginWorker?:
    | ((
        machine: SystemMachine<Command, Event, Reply, Query>,
        around: WorkerSurroundings<Command, Reply>,
      ) => SystemWorker)
    | undefined
  /** These must be there where there are workers. */
  readonly sourceTopics?: SourceTopics
  readonly sender?: HttpSender
  readonly keyring?: Keyring
  readonly routeOf: RouteOf
  readonly access: ServiceAccess
  readonly targets: EffectTargets
  /** Resolves to whether a topic has been deleted, or to null if that cannot be confirmed now. See `ReadBarrier.isAbsent`. */
  isDeleted(topicId: Uuid): Promise<boolean | null>
  /** Whether the operator has accepted that a partition's records before `startOffset` are lost. Default: never. */
  isLossAccepted?(partition: number, startOffset: number): boolean
  readonly agendas: Agendas
  /** Must be there where machines ask for records again. */
  readonly lookups?: RecordLookups
  /** Not said: there are no locks. */
  readonly tokensOf?: TokensOf
  readonly environment: Environment
  readonly logger: Logger
  /**
   * Largest batch of the topic. What comes of one command has to fit in; what comes of one record of a source, of one moment or of
   * one record that is handed back, in half of it.
   */
  readonly batchBytesMax: number
  readonly commitTimeoutMs?: number
  readonly sizes?: SystemSizes
  /** Default: unlimited. */
  readonly budget?: MemoryBudget
}

/** The time after which moments are told again that the machine could not take. */
const DUE_AGAIN_MS = 100
/** The time after which a deletion is told again to machines of which one has refused to hear of it. */
const TELL_AGAIN_MS = 5_000

/** Longer than a busy broker needs to make a topic. Replicas that know nobody vote after a second or two. */
const FIRST_LEADER_MS_MAX = 5_000
const LOOK_AGAIN_MS = 20

type Shell<Command, Event, Reply, Query> = MachineShell<Command, Event, Reply, Query>

/** The host of a system on the log: one machine in its shell for each led partition, and who works for them. */
export class SystemHost<Command, Event, Reply, Query = never> implements SourceTakers {
  readonly budget: MemoryBudget
  readonly #host: MachineHost<
    ShellCommand<Command>,
    ShellEvent<Event>,
    Reply | ShellReply,
    OutgoingEffects,
    Shell<Command, Event, Reply, Query>,
    ShellQuery<Query>
  >
  readonly #options: SystemHostOptions<Command, Event, Reply, Query>
  /** By partition of the system's topic. */
  readonly #pills = new Map<number, PoisonPills>()
  readonly #partitionOf = new WeakMap<object, number>()
  #isClosed = false

  constructor(options: SystemHostOptions<Command, Event, Reply, Query>) {
    this.#options = options
    this.budget = options.budget ?? new MemoryBudget()
    this.#host = new MachineHost({
      ...options,
      codec: shellCodec(options.codec),
      withdrawalOf: (asked) => {
        // Whoever has an Idempotency-Key comes back for the answer.
        if (asked.kind !== 'command' || asked.asked !== undefined) return null
        const command = options.withdrawalOf?.(asked.command) ?? null
        return command === null ? null : { kind: 'command', command }
      },
      begin: (_epoch, runtime, partition, log) => this.#begin(partition, log, runtime),
    })
  }

  #pillsOf(partition: number): PoisonPills {
    const known = this.#pills.get(partition) ?? new PoisonPills(this.#options.logger, partition)
    this.#pills.set(partition, known)
    return known
  }

  #begin(
    partition: number,
    log: MachineLog,
    runtime: InstanceRuntime<ShellCommand<Command>, Reply | ShellReply>,
  ): MachineInstance<Shell<Command, Event, Reply, Query>, OutgoingEffects> {
    const { agendas, batchBytesMax, begin, environment, logger, routeOf, targets } = this.#options
    const { access, lookups, sizes = SYSTEM_SIZES } = this.#options
    const submit = (command: ShellCommand<Command>) => runtime.submit(command)
    const isDone = (command: ShellCommand<Command>) => submit(command).then((reply) => !isRefused(reply))
    const agenda: OpenAgenda = agendas.open({
      onDue: (ids) => moments.tell(ids),
      onLost: () => runtime.restart(),
    })
    const memory = this.budget.open()
    // Each token takes at least one record, so this also exceeds the tokens in records that were lost.
    const machine = begin(agenda, leastNumberIn(log.leaderEpoch) + log.endOffset, memory)
    let worker: SystemWorker | undefined
    const shell: Shell<Command, Event, Reply, Query> = new MachineShell(
      machine,
      routeOf,
      this.#pillsOf(partition),
      batchBytesMax,
      sizes,
      memory,
      access,
    )
    this.#partitionOf.set(shell, partition)
    if (this.#options.isLossAccepted?.(partition, log.startOffset))
      shell.logStart.acceptLossBefore(log.startOffset)
    const moments = new DueMoments({
      shell,
      lookups,
      access,
      submit: (command) => isDone(command),
      again: (id, afterMs = DUE_AGAIN_MS) => agenda.add(environment.wallMs() + afterMs, id),
      environment,
    })
    const sender = new Sender({
      outbox: shell.outbox,
      targets,
      environment,
      logger,
      batchBytesMax: sizes.effectBatchBytesMax,
      reports: {
        producer: (producerId) => isDone({ kind: 'producer', producerId }),
        answered: (target, sequence) => isDone({ kind: 'answered', target, sequence }),
        forgotten: (target, sequence) => isDone({ kind: 'forgotten', target, sequence }),
        gone: ({ topicId }) => {
          const isTaken = isDone({ kind: 'topic-gone', topicId })
          makeMissingTopics(shell, lookups, access)
          return isTaken
        },
      },
    })
    return {
      machine: shell,
      onEffect: (effects) => sender.committed(effects),
      serves: () => {
        agenda.start()
        for (const topicId of shell.topicIds()) void this.#forgetIfDeleted(topicId, shell, submit)
        worker = this.#beginWorker(machine, shell, runtime)
      },
      close: () => {
        worker?.close()
        agenda.close()
        moments.close()
        sender.close()
      },
    }
  }

  /** Makes a newly loaded machine forget a topic that was deleted while no leader was serving it. */
  async #forgetIfDeleted(
    topicId: Uuid,
    shell: Shell<Command, Event, Reply, Query>,
    submit: (command: ShellCommand<Command>) => Promise<unknown>,
  ): Promise<void> {
    const { environment, isDeleted } = this.#options
    const verdict = await isDeleted(topicId)
    if (verdict === true) await submit({ kind: 'topic-gone', topicId })
    else if (verdict === null && [...this.machines()].includes(shell))
      environment.setTimer(TELL_AGAIN_MS, () => void this.#forgetIfDeleted(topicId, shell, submit))
  }

  /** Begins the worker of a machine that serves, where the system has any. */
  #beginWorker(
    machine: SystemMachine<Command, Event, Reply, Query>,
    { shares }: Shell<Command, Event, Reply, Query>,
    runtime: InstanceRuntime<ShellCommand<Command>, Reply | ShellReply>,
  ): SystemWorker | undefined {
    const { access, beginWorker, environment, logger, lookups, sender, sourceTopics } = this.#options
    return beginWorker?.(machine, {
      submit: (command) => runtime.submit({ kind: 'command', command }) as Promise<Reply | Refused>,
      saturatedTopics: () => shares.saturatedTopics(),
      isOutboxFull: (user) => shares.isUserFull(user),
      sourceTopics: guardedTopics(sourceTopics!, access),
      lookups: guardedLookups(lookups!, access),
      access,
      sender: sender!,
      keyring: this.#options.keyring!,
      environment,
      logger,
    })
  }

  /**
   * Has a command decided by the machine that answers for `key`. The first one makes the topic. `asked`: it is decided once, however often
   * it comes, also where its client goes meanwhile. Whatever `key` names has Idempotency-Keys of its own.
   * `fence`: it is not decided where another may have been given the lock by then, or has had something decided under it here.
   * @throws ProblemError where the Idempotency-Key or the fence keeps it from being decided
   */
  async submit(
    key: string,
    command: Command,
    caller: Caller<Command> | null = null,
    asked?: IdempotencyKey,
    fence?: Fence,
    principal?: string,
  ): Promise<Reply | Refused> {
    if (this.#options.topic.partitionCount() === null && !(await this.#host.ensureTopic(FIRST_LEADER_MS_MAX)))
      return { refused: 'loading' }
    const unled = this.#unledOf(key)
    if (unled !== null) await this.#untilLed(unled)
    const own = asked === undefined ? {} : { asked: { ...asked, key: `${asked.key}\n${key}` } }
    const wrapped = caller === null || asked !== undefined ? null : shellCaller(caller)
    const under = fence === undefined ? {} : { fence: await this.#known(fence) }
    const by = principal === undefined ? {} : { principal }
    const sent = { kind: 'command', command, ...by, ...own, ...under } as const
    const reply = await this.#host.submit(key, sent, wrapped, queueOf(key, principal))
    if (isKeyRefusal(reply)) throw new ProblemError(keyProblem(reply))
    if (fence !== undefined && isFenceRefusal(reply)) throw new ProblemError(fenceProblem(reply))
    return reply as Reply | Refused
  }

  /** A token that nobody was given goes no further: the machine keeps the largest that it sees, and would refuse all smaller ones. */
  async #known(fence: Fence): Promise<KnownFence> {
    const tokens = (await this.#options.tokensOf?.(fence.lock)) ?? null
    if (tokens !== null && fence.token > tokens.newest) throw new ProblemError(neverGivenProblem(fence))
    return { ...fence, floor: tokens?.oldest ?? null }
  }

  /** The partition whose machine answers for `key`, where nobody leads it yet. */
  #unledOf(key: string): number | null {
    const partition = this.#host.partitionOf(key)
    return partition !== null && this.#options.topic.isUnled?.(partition) === true ? partition : null
  }

  /** Waits for the leader of a partition that has none yet, but not longer than some seconds. */
  async #untilLed(partition: number): Promise<void> {
    const { environment } = this.#options
    const endMs = environment.monotonicMs() + FIRST_LEADER_MS_MAX
    while (isRefused(await this.#host.queryTo(partition, { kind: 'anybody' }))) {
      if (this.#isClosed || environment.monotonicMs() >= endMs) return
      await new Promise<void>((resolve) => environment.setTimer(LOOK_AGAIN_MS, resolve))
    }
  }

  /** Has a question answered by the machine that answers for `key`, from what is committed. */
  async query(key: string, query: Query, principal?: string): Promise<Reply | Refused> {
    const unled = this.#unledOf(key)
    if (unled !== null) await this.#untilLed(unled)
    return (await this.#host.query(key, { kind: 'query', query }, queueOf(key, principal))) as Reply | Refused
  }

  /** See MachineHost.lead. */
  lead(partition: number, log: MachineLog): Promise<void> {
    return this.#host.lead(partition, log)
  }

  /** See MachineHost.truncatedLogs. */
  truncatedLogs(): readonly { readonly partition: number; readonly log: MachineLog }[] {
    return this.#host.truncatedLogs()
  }

  /** See MachineHost.resign. */
  resign(partition: number): void {
    this.#host.resign(partition)
  }

  /** See MachineHost.answer. */
  answer(
    partition: number,
    request: unknown,
    connection: Pick<Caller<Command>, 'onClose'>,
  ): Promise<unknown> {
    return this.#host.answer(partition, request, connection)
  }

  close(): void {
    this.#isClosed = true
    this.#host.close()
  }

  /** See MachineHost. */
  refusals(): Iterable<Refusal | null> {
    return this.#host.refusals()
  }

  get overloads(): OverloadCounts {
    return this.#host.overloads
  }

  /** The machines that are led here, to be looked at within the turn. */
  machines(): Iterable<MachineShell<Command, Event, Reply, Query>> {
    return this.#host.machines()
  }

  get metrics(): readonly SystemMetric[] {
    return this.#options.metrics ?? []
  }

  /** The values of one of these metrics, in all machines that are led here. */
  *samples(metric: string): Iterable<SystemSample> {
    for (const machine of this.machines()) yield* machine.samples(metric)
  }

  /** The memory pools of the partitions that are led here. */
  *memoryUsage(): Iterable<MemoryUsage> {
    for (const shell of this.machines())
      for (const [pool, { usedBytes, limits }] of Object.entries(shell.memory)) {
        const capacityBytes = limits.capacityBytes()
        if (capacityBytes > 0)
          yield { partition: this.#partitionOf.get(shell)!, pool, usedBytes, capacityBytes }
      }
  }

  /** See `SystemNow.isBlocked`. */
  blockedTargetCount(): number {
    const nowMs = this.environment.monotonicMs()
    return [...this.machines()].reduce((count, { shares }) => count + shares.blockedCount(nowMs), 0)
  }

  /** The definitions of all machines that are led here. See SystemMachine.statuses. */
  *statuses(): Iterable<DefinitionStatus> {
    for (const machine of [...this.machines()])
      yield* machine.statuses(this.#options.access, this.#partitionOf.get(machine)!)
  }

  /** Partition whose machine answers for `key`; null while the topic is not there. */
  partitionOf(key: string): number | null {
    return this.#host.partitionOf(key)
  }

  /** See MachineHost.leads. */
  leads(key: string): boolean {
    return this.#host.leads(key)
  }

  get environment(): Environment {
    return this.#options.environment
  }

  get partitionCount(): number {
    return this.#options.topic.partitionCount() ?? 0
  }

  /** See SystemPort.isUnused. */
  async isUnused(): Promise<boolean> {
    const { topic } = this.#options
    return (
      topic.partitionCount() === null &&
      (await topic.catchUp?.()) !== false &&
      topic.partitionCount() === null
    )
  }

  async positionOf(partition: number, source: PartitionId): Promise<SourcePosition | null | Refused> {
    const reply = await this.#host.queryTo(partition, { kind: 'position', source })
    return isRefused(reply) ? reply : (reply as PositionReply).position
  }

  async take(partition: number, slice: SourceSlice): Promise<Taken | Refused> {
    const reply = await this.#host.submitTo(partition, { kind: 'take', slice })
    if (isRefused(reply)) return reply
    const { position, isTooCoarse } = reply as PositionReply
    return isTooCoarse === true ? 'too-coarse' : position
  }

  /** Stores how far a source must be read. Resolves to whether that is committed. */
  async storeLimit(limit: SourceLimit): Promise<boolean> {
    const machine = limit.source.partition % this.partitionCount
    return !isRefused(await this.#host.submitTo(machine, { kind: 'limit', ...limit }))
  }

  /** Resolves to whether a partition has no stored limit, or to null if its machine is unavailable. */
  async isDrained(source: PartitionId): Promise<boolean | null> {
    const reply = await this.#host.queryTo(source.partition % this.partitionCount, { kind: 'limits', source })
    return isRefused(reply) ? null : (reply as LimitsReply).limits.length === 0
  }

  /** Resolves to the limits of all sources that are not drained, or to null if a machine is unavailable. */
  async storedLimits(): Promise<readonly SourceLimit[] | null> {
    const replies = await this.limitsByMachine()
    return replies.includes(null) ? null : replies.flatMap((reply) => reply!.limits)
  }

  /** Resolves to the limits in each machine, with null for a machine that is unavailable. */
  async limitsByMachine(): Promise<readonly (LimitsReply | null)[]> {
    const queries = Array.from({ length: this.partitionCount }, (_, machine) =>
      this.#host.queryTo(machine, { kind: 'limits' }),
    )
    return (await Promise.all(queries)).map((reply) => (isRefused(reply) ? null : (reply as LimitsReply)))
  }

  /**
   * Tells the machine that answers for `key` where a source begins. Resolves to the first offset that it still needs; null: it can't say
   * now.
   */
  neededFrom(key: string, start: SourceStart): Promise<number | null> {
    return this.#neededFrom(this.#host.partitionOf(key), start)
  }

  /** The same for systems of which any machine may read it. */
  async neededByAny(start: SourceStart): Promise<number | null> {
    const asked = Array.from({ length: this.partitionCount }, (_, machine) =>
      this.#neededFrom(machine, start),
    )
    const answers = await Promise.all(asked)
    return answers.includes(null) ? null : Math.min(...(answers as number[]))
  }

  async #neededFrom(machine: number | null, start: SourceStart): Promise<number | null> {
    for (;;) {
      const reply = await this.#host.submitTo(machine, { kind: 'source-start', ...start })
      if (isRefused(reply)) return null
      const { neededFrom, isPartial = false } = reply as NeededReply
      if (!isPartial) return neededFrom
    }
  }

  /**
   * Makes every machine forget a deleted topic. It waits for the metadata read barrier: machines redirect their pending
   * records by topic name, and a lagging image may show the deletion but not yet the re-creation (ADR 36).
   */
  async topicDeleted(topicId: Uuid): Promise<void> {
    const { environment, isDeleted } = this.#options
    const isConfirmed = (await isDeleted(topicId)) !== null
    if (isConfirmed && !isRefused(await this.#host.submitToAll({ kind: 'topic-gone', topicId }))) return
    // A machine that loads later checks its topics itself.
    if (isConfirmed || [...this.machines()].length > 0)
      environment.setTimer(TELL_AGAIN_MS, () => this.topicDeleted(topicId))
  }
}

/** The queue in which a request waits if it is forwarded. Requests without a user share one queue per key. */
function queueOf(key: string, principal: string | undefined): string {
  return principal === undefined ? `key ${key}` : `user ${principal}`
}

function shellCaller<Command>({ client, onClose, gone }: Caller<Command>): Caller<ShellCommand<Command>> {
  return { client, onClose, gone: (ticket) => ({ kind: 'command', command: gone(ticket) }) }
}
