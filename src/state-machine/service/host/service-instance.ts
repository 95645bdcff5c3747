import { calendarMs, type Environment } from '../../../base/environment.ts'
import type { HttpSender } from '../../../base/http-sender.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import { effectiveTerm, idFloorForTerm, timelineOf } from '../../../raft/model/unsafe-recovery-term-gap.ts'
import type { MachineHost } from '../../machine-host.ts'
import type { MachineLog } from '../../machine-log.ts'
import type { MachineInstance, ProcessorHandle } from '../../machine-supervisor.ts'
import { isRejected } from '../../pending-requests.ts'
import type { TimerListener, TimerQueueHandle } from '../../timers/timer-queue.ts'
import type {
  AdapterCommand,
  AdapterQuery,
  AdapterReply,
  OutgoingEffects,
} from '../adapter/adapter-command.ts'
import type { AdapterEvent } from '../adapter/adapter-event.ts'
import type { PoisonPills } from '../adapter/poison-pills.ts'
import { ServiceAdapter } from '../adapter/service-adapter.ts'
import type { CompactForm } from '../compact-form.ts'
import { authorizedLookups, authorizedTopics } from '../input/authorized-topics.ts'
import type { RecordLookups, SourceTopics } from '../input/source-topics.ts'
import type { PartitionMemory } from '../memory-budget.ts'
import { type EffectTargets, OutputSender } from '../output-buffer/output-sender.ts'
import type { ReceiptMemory } from '../requests/receipt-memory.ts'
import { ReceiptStore } from '../requests/receipt-store.ts'
import type { ServiceAccess } from '../service-access.ts'
import type { EffectRecord, EffectRouter, MachineFactory, ServiceMachine } from '../service-machine.ts'
import type { ServiceWorker, WorkerContext } from '../service-worker.ts'
import { createMissingTopics, TimerDispatcher } from '../timers/timer-dispatcher.ts'
import { ValueStore } from '../values/value-store.ts'
import { DEFAULT_SERVICE_SIZES, type ServiceSizes } from './service-size-limits.ts'

/** Opens a timer queue for each state machine instance. Implemented by `TimerService`. */
export interface TimerQueueFactory {
  open(listener: TimerListener): TimerQueueHandle
}

/** The code and the broker components that one partition of a service needs. */
export interface ServiceInstanceOptions<Command, Event, Reply, Query> {
  readonly createMachine: MachineFactory<ServiceMachine<Command, Event, Reply, Query>>
  startWorker?(
    machine: ServiceMachine<Command, Event, Reply, Query>,
    context: WorkerContext<Command, Reply>,
  ): ServiceWorker | undefined
  /** Returns the service's compact form, if it has one. */
  compactForm?(): CompactForm<Command, Reply> | undefined
  /**
   * Gives the service's background workers access to the topics that they read. Required, along with `sender`
   * and `keyring`, if the service has workers.
   */
  readonly sourceTopics?: SourceTopics
  readonly sender?: HttpSender
  readonly keyring?: Keyring
  /** See `ServicePort.featureLevel`. */
  readonly featureLevel?: () => number
  /** See `ServicePort.validateRecord`. */
  readonly validateRecord?: (topic: string, record: EffectRecord) => string | null
  /** See `WorkerContext.isErased`. */
  readonly isErased?: WorkerContext<never, never>['isErased']
  /** See `OutputBuffer.isErasedCopy`. */
  readonly isErasedCopy?: ((record: EffectRecord) => boolean) | undefined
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
  /** Returns the Raft term at which a restore started the cluster. Default: 0. */
  restoredTerm?(): number
  readonly timerService: TimerQueueFactory
  /** Reads input records by offset. Required if the service's state machines re-read records. */
  readonly lookups?: RecordLookups
  readonly environment: Environment
  readonly logger: Logger
  /**
   * The maximum batch size of the service's topic. The events of one command or digest must fit in a batch.
   * The events of one timer or undeliverable record must fit in half a batch.
   */
  readonly batchBytesMax: number
  readonly sizes?: ServiceSizes
}

/** Runs a `ServiceInstance` for each partition that this broker leads, and routes requests to the leaders. */
export type ServicePartitions<
  Command = unknown,
  Event = unknown,
  Reply = unknown,
  Query = unknown,
> = MachineHost<
  AdapterCommand<Command>,
  AdapterEvent<Event>,
  Reply | AdapterReply,
  OutgoingEffects,
  ServiceAdapter<Command, Event, Reply, Query>,
  AdapterQuery<Query>
>

interface PartitionResources<Command> {
  readonly partition: number
  readonly partitionCount: number
  readonly log: MachineLog
  readonly processor: ProcessorHandle<AdapterCommand<Command>, unknown>
  readonly memory: PartitionMemory
  readonly receiptMemory: ReceiptMemory
  readonly poisonPills: PoisonPills
}

/** The delay before a timer fires again after the state machine rejected it. */
const TIMER_RETRY_MS = 100
/** The delay before retrying a topic deletion notice that was rejected or could not be confirmed. */
export const DELETION_RETRY_MS = 5_000
const VALUE_CACHE_BYTES = 4 * 1024 * 1024

/**
 * One load of a service partition: the state machine with the timers, value store, output sender and worker
 * that perform its I/O. All of them stop when the machine is unloaded.
 */
export class ServiceInstance<Command, Event, Reply, Query>
  implements MachineInstance<ServiceAdapter<Command, Event, Reply, Query>, OutgoingEffects>
{
  readonly machine: ServiceAdapter<Command, Event, Reply, Query>
  readonly #options: ServiceInstanceOptions<Command, Event, Reply, Query>
  readonly #processor: PartitionResources<Command>['processor']
  readonly #log: MachineLog
  readonly #timerQueue: TimerQueueHandle
  readonly #dispatcher: TimerDispatcher
  readonly #sender: OutputSender
  readonly #values: ValueStore | null = null
  readonly #receipts: ReceiptStore<Reply> | null = null
  #worker: ServiceWorker | undefined
  #isClosed = false

  constructor(
    options: ServiceInstanceOptions<Command, Event, Reply, Query>,
    {
      partition,
      partitionCount,
      log,
      processor,
      memory,
      receiptMemory,
      poisonPills,
    }: PartitionResources<Command>,
  ) {
    const { access, batchBytesMax, createMachine, environment, lookups, routeOf, sizes } = options
    this.#options = options
    this.#processor = processor
    this.#log = log
    this.#timerQueue = options.timerService.open({
      onDue: (ids) =>
        !(log.isLowOnSpace && machine.timers?.waitsForDiskSpace) && this.#dispatcher.dispatch(ids),
      onLost: () => processor.restart(),
    })
    const restoredTerm = options.restoredTerm?.() ?? 0
    // Each token takes at least one record, so this also exceeds the tokens in records that were lost.
    const tokenFloor = idFloorForTerm(effectiveTerm(log.leaderEpoch, restoredTerm)) + log.endOffset
    const timeline = timelineOf(log.leaderEpoch, restoredTerm)
    const machine = createMachine(this.#timerQueue, tokenFloor, memory, timeline, {
      partition,
      partitionCount,
    })
    const reschedule = (id: number, delayMs = TIMER_RETRY_MS) =>
      this.#timerQueue.add(calendarMs(environment) + delayMs, id)
    if (machine.values !== undefined)
      this.#values = new ValueStore({
        log,
        storedBytes: () => this.machine.storedValueBytes ?? 0,
        environment,
        cacheBytes: sizes?.valueCacheBytes ?? VALUE_CACHE_BYTES,
        offsetOf: machine.values.valueOffset.bind(machine.values),
        reschedule,
        write: (values) => this.#trySubmit({ kind: 'relocate', values }),
        fire: (id) => this.#dispatcher.dispatch([id]),
      })
    if (machine.receipts !== undefined)
      this.#receipts = new ReceiptStore(machine.receipts, receiptMemory, memory.state, environment)
    this.machine = new ServiceAdapter(
      machine,
      routeOf,
      poisonPills,
      batchBytesMax,
      sizes,
      memory,
      access,
      this.#values,
      this.#receipts,
      timeline,
      options.compactForm?.(),
    )
    this.machine.outputBuffer.isErasedCopy = options.isErasedCopy
    if (options.isLossAccepted?.(partition, log.startOffset))
      this.machine.logStart.acceptLossBefore(log.startOffset)
    this.#dispatcher = new TimerDispatcher({
      adapter: this.machine,
      lookups,
      access,
      submit: this.#trySubmit,
      reschedule,
      environment,
    })
    this.#sender = this.#createSender()
  }

  readonly onEffect = (effects: OutgoingEffects): void => this.#sender.onCommitted(effects)

  onLoaded(): void {
    this.#receipts?.scheduleExpiry(0)
    // The service is reloaded when the fence is removed.
    if (this.#log.isWriteFenced) return
    this.#timerQueue.start()
    for (const topicId of this.machine.topicIds()) void this.#removeTopicIfDeleted(topicId)
    this.#worker = this.#startWorker()
  }

  close(): void {
    this.#isClosed = true
    this.#receipts?.close()
    this.#worker?.close()
    this.#timerQueue.close()
    this.#dispatcher.close()
    this.#sender.close()
    this.#values?.close()
  }

  /** Submits a command and resolves to whether it was committed. */
  readonly #trySubmit = (command: AdapterCommand<Command>): Promise<boolean> =>
    this.#processor.submit(command).then((reply) => !isRejected(reply))

  #createSender(): OutputSender {
    const { targets, environment, logger, access, lookups, sizes = DEFAULT_SERVICE_SIZES } = this.#options
    return new OutputSender({
      outputBuffer: this.machine.outputBuffer,
      targets,
      environment,
      logger,
      batchBytesMax: sizes.effectBatchBytesMax,
      submit: (command) => {
        const committed = this.#trySubmit(command)
        if (command.kind === 'topic-deleted') createMissingTopics(this.machine, lookups, access)
        return committed
      },
    })
  }

  /** Notifies the state machine if one of its topics was deleted while the partition had no leader. */
  async #removeTopicIfDeleted(topicId: Uuid): Promise<void> {
    const isDeleted = await this.#options.isDeleted(topicId)
    if (isDeleted === true) await this.#processor.submit({ kind: 'topic-deleted', topicId })
    else if (isDeleted === null && !this.#isClosed)
      this.#options.environment.setTimer(DELETION_RETRY_MS, () => void this.#removeTopicIfDeleted(topicId))
  }

  /** Starts the background worker of a loaded state machine, if the service defines one. */
  #startWorker(): ServiceWorker | undefined {
    const { machine, quotas } = this.machine
    const { access, startWorker, environment, logger, lookups, sender, sourceTopics } = this.#options
    return startWorker?.(machine, {
      submit: (command) => {
        let decided: unknown
        const committed = this.#processor.submit({
          kind: 'command',
          command,
          onDecided: (reply) => (decided = reply),
        })
        return { decided: decided as Reply | undefined, committed }
      },
      saturatedTopics: () => quotas.saturatedTopics(),
      isOutputFull: (user) => quotas.isUserFull(user),
      isErased: this.#options.isErased,
      sourceTopics: authorizedTopics(sourceTopics!, access),
      lookups: authorizedLookups(lookups!, access),
      access,
      sender: sender!,
      keyring: this.#options.keyring!,
      environment,
      logger,
    })
  }
}
