import { getOrCreate } from '../../../base/collections.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { MachineHost } from '../../machine-host.ts'
import { isRejected } from '../../pending-requests.ts'
import { adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { InputClient } from '../input/input-client.ts'
import { MemoryBudget, type MemoryConfig } from '../memory-budget.ts'
import type { LegacySessionCodec } from '../requests/legacy-sessions.ts'
import { type PortDependencies, ServicePort } from '../service-port.ts'
import type { ServiceMetric } from '../status/service-metric.ts'
import { ServiceStatus } from '../status/service-status.ts'
import {
  DELETION_RETRY_MS,
  ServiceInstance,
  type ServiceInstanceOptions,
  type ServicePartitions,
} from './service-instance.ts'

/** The code of a built-in service, and the broker components with which `ServiceHost` runs it. */
export interface ServiceHostOptions<Command, Event, Reply, Query>
  extends ServiceInstanceOptions<Command, Event, Reply, Query>,
    PortDependencies<Command, Reply> {
  /** The name of the service in log messages. */
  readonly name: string
  readonly codec: LegacySessionCodec<Event>
  readonly metrics?: readonly ServiceMetric[]
  /**
   * Returns the command that cancels a forwarded command if the forwarding broker disconnects, or null if
   * there is nothing to cancel.
   */
  readonly cancellationOf?: ((command: Command) => Command | null) | undefined
  /** Each user's share of a partition's pending requests. Default: 100. */
  readonly userPercent?: MemoryConfig['userPercent']
}

/** A built-in service on one broker: its state machines, their memory, input and status. Clients use `port`. */
export class ServiceHost<Command, Event, Reply, Query = never> {
  readonly budget: MemoryBudget
  readonly partitions: ServicePartitions<Command, Event, Reply, Query>
  readonly input: InputClient
  readonly status: ServiceStatus
  readonly port: ServicePort<Command, Reply, Query>
  readonly #options: ServiceHostOptions<Command, Event, Reply, Query>
  /**
   * The inputs on which each partition's state machine has thrown repeatedly (poison pills), by partition of
   * the service's topic.
   */
  readonly #poisonPills = new Map<number, PoisonPills>()

  constructor(
    options: ServiceHostOptions<Command, Event, Reply, Query>,
    port = new ServicePort<Command, Reply, Query>(),
  ) {
    this.port = port
    this.#options = options
    this.budget = options.budget ?? new MemoryBudget()
    this.partitions = new MachineHost({
      ...options,
      codec: adapterCodec(options.codec),
      unpackCommand(request) {
        const form = options.compactForm?.()
        return form && request.kind === 'command'
          ? { ...request, command: form.unpackCommand(request.command) }
          : request
      },
      packReply: (reply, { kind }) =>
        kind === 'command' ? options.compactForm?.()?.packReply(reply as Reply, port.featureLevel) : reply,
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
        const { partitionCount } = port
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
    port.attach(options, this.partitions as ServicePartitions<Command, unknown, Reply, Query>)
  }

  /** Unloads all state machines. */
  close(): void {
    this.partitions.close()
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
