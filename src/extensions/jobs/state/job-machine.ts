import { RUN_MESSAGES_TOPIC } from '../../../model/formats/service-records.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import { routeOrCreateTopic } from '../../../state-machine/service/output-buffer/placeholder-routes.ts'
import type { RowError } from '../../../state-machine/service/requests/relayed-rows.ts'
import {
  type DefinitionStatus,
  type DenialChecks,
  SERVICE_ACTOR,
} from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type InputCapability,
  type InputDecision,
  NO_CHANGE,
  type OutputCapability,
  type ReceiptCapability,
  type RowCapability,
  replyWith,
  type ServiceContext,
  type ServiceMachine,
  type Shard,
  type StatusCapability,
  type TimerCapability,
  type ValueCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ScrapeTime, ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import type { RunRequest } from '../run-messages.ts'
import { ENQUEUE_RECEIPTS } from './enqueue-receipts.ts'
import type { DispatchCommand, JobCommand, JobQuery, JobReply, NewJob, QueueLookup } from './job-commands.ts'
import { queueDenialReason, queueOfDeadLetter } from './job-dead-letters.ts'
import { chainSteps, type JobDecision, type Steps } from './job-decision.ts'
import { enqueueJobs } from './job-enqueue.ts'
import { JobQueues } from './job-queues.ts'
import { queueNotFound } from './job-rejections.ts'
import { HandlerLists } from './leases/handler-lists.ts'
import { LeaseIndex } from './leases/lease-index.ts'
import { WaitingWorkers } from './leases/waiting-workers.ts'
import {
  type Dispatcher,
  endWait,
  offerJobs,
  offerTimer,
  pollJobs,
  withdrawTake,
} from './leases/work-dispatcher.ts'
import { QueueMaintenance } from './queue-maintenance.ts'
import { QueueMonitor } from './queue-monitor.ts'
import { type QueueEvent, QueueStore } from './queue-store.ts'
import { receiveRunRequests } from './scheduled/run-requests.ts'

type Command = JobCommand | DispatchCommand

/** The state machine for the job queues of one partition. Every command and timer concerns one queue. */
export class JobMachine implements ServiceMachine<Command, QueueEvent, JobReply, JobQuery | QueueLookup> {
  readonly timers: TimerCapability<Command, QueueEvent, JobReply> = this
  readonly values: ValueCapability
  readonly receipts: ReceiptCapability<Command, JobReply> = {
    ...ENQUEUE_RECEIPTS,
    // A queue gets its hash key when it is created, so the callers' keys end with the queue's jobs.
    scopeOf: (command) => {
      const stored = this.#store.get(queueOf(command))?.stored
      return stored?.receiptScope ?? stored?.hashKey
    },
  }
  readonly input: InputCapability<QueueEvent, Command> = this
  readonly output: OutputCapability<Command, QueueEvent, JobReply> = this
  readonly status: StatusCapability = this
  readonly rows: RowCapability<Command, QueueEvent, JobReply> = this
  readonly #store: QueueStore
  readonly #wallTimers: NamedTimers
  readonly #maintenance: QueueMaintenance
  readonly #monitor: QueueMonitor
  readonly #queues: JobQueues
  readonly #dispatcher: Dispatcher

  constructor(
    timerQueue: TimerQueue,
    tokenFloor = 0,
    memory = unlimitedMemory(),
    shard: Shard = { partition: 0, partitionCount: 1 },
  ) {
    this.#store = new QueueStore(memory, new LeaseIndex(tokenFloor), shard)
    this.values = this.#store
    const waiting = new WaitingWorkers(memory.state.limits.userPercent)
    this.#wallTimers = new NamedTimers(timerQueue)
    this.#maintenance = new QueueMaintenance(this.#store, this.#wallTimers)
    this.#monitor = new QueueMonitor(this.#store, waiting, shard.partitionCount)
    this.#queues = new JobQueues(this.#store, this.#maintenance, this.#monitor)
    const handlerLists = new HandlerLists(memory.state)
    this.#dispatcher = { store: this.#store, maintenance: this.#maintenance, waiting, handlerLists }
  }

  decide(command: Command, requestId: number, context: ServiceContext): JobDecision {
    return chainSteps(this.#decide(command, requestId, context))
  }

  freesDiskSpace(command: Command): boolean {
    return command.kind === 'delete-queue' || ('action' in command && command.action === 'delete')
  }

  *#decide(command: Command, requestId: number, context: ServiceContext): Steps {
    this.#maintenance.detectOutage(queueOf(command), context)
    const dispatcher = this.#dispatcher
    switch (command.kind) {
      case 'enqueue':
        yield this.#enqueue(command.queue, command.jobs, requestId, context)
        break
      case 'poll':
        return yield* pollJobs(
          dispatcher,
          { poll: command, requestId, user: context.principal, statuses: [] },
          context,
        )
      case 'continue-poll':
        return yield* pollJobs(dispatcher, command, context)
      case 'wait-timeout': {
        const waiter = dispatcher.waiting.get(command.queue, command.request)
        return yield waiter ? endWait(dispatcher, waiter) : NO_CHANGE
      }
      case 'withdraw':
        yield* withdrawTake(dispatcher, command.queue, command.takeId, context)
        yield replyWith(requestId, { kind: 'polled', statuses: [], jobs: [] })
        break
      case 'sweep':
        yield this.#maintenance.onSweepTimer(command.queue, context)
        break
      case 'recover':
        yield this.#maintenance.recover(command.queue, command.after, context)
        break
      case 'offer':
        break
      default:
        yield* this.#queues.decide(command, requestId, context)
    }
    // An idle worker's lease is committed together with the change that made the work available.
    yield* offerJobs(dispatcher, command.queue, context)
  }

  #enqueue(name: string, jobs: readonly NewJob[], requestId: number, context: ServiceContext): JobDecision {
    const queue = this.#store.get(name)
    if (queue === undefined) return replyWith(requestId, queueNotFound(name))
    return enqueueJobs(this.#store, queue, jobs, requestId, context)
  }

  consumeDigest(digest: unknown, context: ServiceContext): InputDecision<QueueEvent, Command> {
    return chainSteps(
      receiveRunRequests(this.#store, this.#monitor, digest as readonly RunRequest[], context),
    )
  }

  applyRow(
    { queue: name, job }: { queue: string; job: NewJob },
    context: ServiceContext,
  ): JobDecision | RowError {
    const decision = this.#enqueue(name, [job], -1, context)
    const { reply } = decision.replies![0]!
    if (reply.kind === 'job-rejected')
      return {
        error: reply.detail,
        isTemporary: !['invalid-dependency', 'bad-request'].includes(reply.reason),
      }
    // A spread of the decision would take a quarter of this method's time.
    return Object.assign(decision, { replies: [], timers: [offerTimer(name)] })
  }

  /** A full queue rejects the scheduler's jobs, so it never blocks the messages for other queues. */
  isFull(): boolean {
    return false
  }

  query(query: JobQuery | QueueLookup, context: ServiceContext): JobReply {
    if (query.kind === 'read-value') return { kind: 'value', value: context.readValue(query.key, true) }
    if (query.kind !== 'find-queues') return this.#queues.query(query, context)
    return { kind: 'queues-found', names: query.names.filter((name) => this.#store.get(name) !== undefined) }
  }

  resume(context: ServiceContext): JobDecision {
    return { events: [], timers: this.#maintenance.resume(context) }
  }

  apply(event: QueueEvent): void {
    this.#store.apply(event)
  }

  *checkpoint(): Generator<QueueEvent, void, undefined> {
    yield* this.#store.checkpoint()
  }

  timerName(timerId: number): string | undefined {
    return this.#wallTimers.nameOf(timerId)
  }

  due(timerId: number, context: ServiceContext): JobDecision {
    const queue = this.timerName(timerId)
    return queue === undefined ? NO_CHANGE : this.#maintenance.handleTimer(queue, timerId, context)
  }

  undeliverable({ records }: Effect, context: ServiceContext): JobDecision {
    const record = records[0]!
    const queue = queueOfDeadLetter(record)
    if (queue === undefined) return routeOrCreateTopic(RUN_MESSAGES_TOPIC, record, SERVICE_ACTOR, context)
    const { settings, owner } = this.#store.get(queue)?.stored ?? {}
    // A dead letter is discarded only if a client has deleted its queue, or removed `dead_letter`.
    const topic = settings?.dead_letter
    return topic === undefined ? NO_CHANGE : routeOrCreateTopic(topic, record, owner, context)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const { stored } of [...this.#store.from()]) yield [stored.name, queueDenialReason(stored, denialOf)]
  }

  *deadLetterTopics() {
    for (const {
      stored: { settings, owner },
    } of this.#store.from())
      if (settings.dead_letter !== undefined) yield { name: settings.dead_letter, owner }
  }

  healthWarnings() {
    return this.#monitor.healthWarnings()
  }

  samples(metric: string, time: ScrapeTime): Iterable<ServiceSample> {
    return this.#monitor.samples(metric, time)
  }
}

function queueOf(command: Command): string {
  return (command.kind === 'continue-poll' ? command.poll : command).queue
}
