import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Mutable } from '../../../base/mutable.ts'
import { sleep } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ProblemError } from '../../../endpoint/http-problem.ts'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import type { Fence, LockTokenLookup } from '../../../model/broker/fencing-token.ts'
import type { Isolation } from '../../../model/broker/isolation.ts'
import type { InternalTopic } from '../../internal-topic.ts'
import { MachineHost } from '../../machine-host.ts'
import type { Route } from '../../partition-of-key.ts'
import { isRejected, type Rejected } from '../../pending-requests.ts'
import type { EventCodec } from '../../state-machine.ts'
import type { AdapterCommand } from '../adapter/adapter-command.ts'
import { adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { InputClient } from '../input/input-client.ts'
import { MemoryBudget, type MemoryConfig } from '../memory-budget.ts'
import {
  fenceProblem,
  isFenceRejection,
  type ResolvedFence,
  tokenNeverIssuedProblem,
} from '../requests/fencing-token-store.ts'
import { idempotencyProblem, isIdempotencyRejection } from '../requests/idempotency-store.ts'
import type { RelayCommand, RelayPort } from '../requests/relayed-rows.ts'
import type { ServiceMetric } from '../status/service-metric.ts'
import { ServiceStatus } from '../status/service-status.ts'
import {
  DELETION_RETRY_MS,
  ServiceInstance,
  type ServiceInstanceOptions,
  type ServicePartitions,
} from './service-instance.ts'

/** The code of a built-in service, and the broker components with which `ServiceRouter` runs it. */
export interface ServiceRouterOptions<Command, Event, Reply, Query>
  extends ServiceInstanceOptions<Command, Event, Reply, Query> {
  /** The name of the service in log messages. */
  readonly name: string
  readonly topic: InternalTopic
  /** Returns the number of partitions with which `topic` will be created, if it does not exist yet. */
  readonly plannedPartitionCount?: () => number
  readonly codec: EventCodec<Event>
  readonly metrics?: readonly ServiceMetric[]
  /**
   * Returns the command that cancels a forwarded command if the forwarding broker disconnects, or null if
   * there is nothing to cancel.
   */
  readonly cancellationOf?: ((command: Command) => Command | null) | undefined
  /** Returns whether `forwardedCount` ignores a command. */
  readonly isBackground?: (command: Command) => boolean
  /** Looks up a lock's valid fencing tokens. Omitted if there is no lock service. */
  readonly lockTokensOf?: LockTokenLookup
  /** The service's memory budget. Default: unlimited. */
  readonly budget?: MemoryBudget
  /** Each user's share of a partition's pending requests. Default: 100. */
  readonly userPercent?: MemoryConfig['userPercent']
  readonly isolation?: Isolation
}

/**
 * How long a request waits for a new topic and its first leader. This exceeds topic creation time on a busy
 * broker, and the second or two before new replicas hold an election.
 */
const FIRST_LEADER_TIMEOUT_MS = 5_000
const LEADER_POLL_MS = 20

/**
 * A built-in service on one broker. It takes clients' commands and queries to the state machine that owns
 * their key, and creates the service's topic on first use.
 */
export class ServiceRouter<Command, Event, Reply, Query = never> {
  readonly budget: MemoryBudget
  readonly partitions: ServicePartitions<Command, Event, Reply, Query>
  readonly input: InputClient
  readonly status: ServiceStatus
  /** The number of commands and queries so far whose partition this broker did not lead. */
  forwardedCount = 0
  readonly #options: ServiceRouterOptions<Command, Event, Reply, Query>
  /**
   * The inputs on which each partition's state machine has thrown repeatedly (poison pills), by partition of
   * the service's topic.
   */
  readonly #poisonPills = new Map<number, PoisonPills>()
  #isClosed = false

  constructor(options: ServiceRouterOptions<Command, Event, Reply, Query>) {
    this.#options = options
    this.budget = options.budget ?? new MemoryBudget()
    this.partitions = new MachineHost({
      ...options,
      codec: adapterCodec(options.codec),
      cancellationOf: (request) => {
        // Do not cancel a command with an Idempotency-Key: the client will retry to get the reply.
        if (request.kind !== 'command' || request.idempotency !== undefined) return null
        const command = options.cancellationOf?.(request.command) ?? null
        // Only the same user may release what the command has acquired, even if its fence is now stale.
        const { fence: _, ...unfenced } = request
        return command === null ? null : { ...unfenced, command }
      },
      createMachine: (_epoch, processor, partition, log) => {
        const poisonPills = getOrCreate(
          this.#poisonPills,
          partition,
          () => new PoisonPills(options.logger, partition),
        )
        const memory = this.budget.open(log, partition)
        const { partitionCount } = this
        return new ServiceInstance(options, {
          partition,
          partitionCount,
          log,
          processor,
          memory,
          receiptMemory: this.budget.receipts,
          poisonPills,
        })
      },
    })
    this.input = new InputClient(this.partitions as ServicePartitions)
    this.status = new ServiceStatus(this.partitions as ServicePartitions, options)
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
    key: Route,
    command: Command,
    idempotency?: IdempotencyKey,
    fence?: Fence,
    principal?: string,
  ): Promise<Reply | Rejected> {
    if (
      this.#options.topic.partitionCount() === null &&
      !(await this.partitions.ensureTopic(FIRST_LEADER_TIMEOUT_MS))
    )
      return { rejected: 'loading' }
    const leaderless = this.#leaderlessPartitionOf(key)
    if (leaderless !== null) await this.#waitForLeader(leaderless)
    // Absent fields are not forwarded, but undefined ones would be.
    const adapterCommand: Mutable<AdapterCommand<Command>> = { kind: 'command', command }
    if (principal !== undefined) adapterCommand.principal = principal
    if (idempotency !== undefined)
      adapterCommand.idempotency = { ...idempotency, key: `${idempotency.key}\n${key}` }
    if (fence !== undefined) adapterCommand.fence = await this.#resolveFence(fence)
    if (!this.#options.isBackground?.(command)) this.#countIfForwarded(key)
    const reply = await this.partitions.submit(key, adapterCommand, null, queueOf(key, principal))
    if (isIdempotencyRejection(reply)) throw new ProblemError(idempotencyProblem(reply))
    if (fence !== undefined && isFenceRejection(reply)) throw new ProblemError(fenceProblem(reply))
    return reply as Reply | Rejected
  }

  /** Applies rows of an application's outbox table in a partition, or closes their batch. */
  async relay(partition: number, command: RelayCommand): ReturnType<RelayPort['relay']> {
    if (this.#options.topic.partitionCount() === null)
      await this.partitions.ensureTopic(FIRST_LEADER_TIMEOUT_MS)
    if (this.#leaderlessPartitionOf(partition) !== null) await this.#waitForLeader(partition)
    const reply = this.partitions.submit(partition, command, null, queueOf(partition, command.principal))
    return reply as ReturnType<RelayPort['relay']>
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
  #leaderlessPartitionOf(key: Route): number | null {
    const partition = this.partitions.partitionOf(key)
    return partition !== null && this.#options.topic.isLeaderPending?.(partition) === true ? partition : null
  }

  /**
   * Waits until a partition's state machine is serving, for at most FIRST_LEADER_TIMEOUT_MS. An isolated broker does
   * not wait: its metadata still names it as the leader of partitions that other brokers have taken over.
   */
  async #waitForLeader(partition: number): Promise<void> {
    const { environment, isolation } = this.#options
    const deadlineMs = environment.monotonicMs() + FIRST_LEADER_TIMEOUT_MS
    while (isRejected(await this.partitions.queryPartition(partition, { kind: 'ping' }))) {
      if (this.#isClosed || isolation?.isIsolated || environment.monotonicMs() >= deadlineMs) return
      await sleep(environment, LEADER_POLL_MS)
    }
  }

  /** Runs a linearizable read on the state machine that owns `key`. */
  async query(key: Route, query: Query, principal?: string): Promise<Reply | Rejected> {
    const leaderless = this.#leaderlessPartitionOf(key)
    if (leaderless !== null) await this.#waitForLeader(leaderless)
    const request = { kind: 'query', query, ...(principal === undefined ? {} : { principal }) } as const
    this.#countIfForwarded(key)
    return (await this.partitions.query(key, request, queueOf(key, principal))) as Reply | Rejected
  }

  #countIfForwarded(key: Route): void {
    const partition = this.partitions.partitionOf(key)
    if (partition !== null && !this.partitions.isLeaderFor(partition)) this.forwardedCount++
  }

  close(): void {
    this.#isClosed = true
    this.partitions.close()
  }

  /** Returns true if this broker leads the partition that owns `key`. */
  isLeaderFor(key: Route): boolean {
    return this.partitions.isLeaderFor(key)
  }

  /** The number of partitions, which is fixed when the cluster is created. */
  get partitionCount(): number {
    return this.#options.topic.partitionCount() ?? this.#options.plannedPartitionCount?.() ?? 1
  }

  get environment(): Environment {
    return this.#options.environment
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

  /**
   * Notifies every state machine on this broker that a topic was deleted. Waits for the metadata read barrier
   * first: the machines redirect pending records by topic name, and stale metadata may show the deletion but
   * not yet the re-creation (ADR 36).
   */
  async topicDeleted(topicId: Uuid): Promise<void> {
    const { environment, isDeleted } = this.#options
    const isConfirmed = (await isDeleted(topicId)) !== null
    if (isConfirmed && !isRejected(await this.partitions.submitToAll({ kind: 'topic-deleted', topicId })))
      return
    // A machine that loads later checks its topics itself.
    if (isConfirmed || [...this.partitions.partitions].length > 0)
      environment.setTimer(DELETION_RETRY_MS, () => this.topicDeleted(topicId))
  }
}

/**
 * Returns the name of the queue in which a forwarded request waits. There is one queue per user, or per key
 * for requests without a user.
 */
function queueOf(key: Route, principal: string | undefined): string {
  return principal === undefined ? `key ${key}` : `user ${principal}`
}
