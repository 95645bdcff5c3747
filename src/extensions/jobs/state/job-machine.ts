import { RUN_MESSAGES_TOPIC } from '../../../model/formats/runs-topic.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import { routeOrCreateTopic } from '../../../state-machine/service/outbox/placeholder-routes.ts'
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
  type OutboxCapability,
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
import type { RunOffer, RunRecall } from '../run-messages.ts'
import type { DispatchCommand, JobCommand, JobQuery, JobReply, QueueLookup } from './job-commands.ts'
import { queueDenialReason, queueOfDeadLetter } from './job-dead-letters.ts'
import { chainSteps, type JobDecision, type JobEvent, type Steps } from './job-decision.ts'
import { JobLeases } from './job-leases.ts'
import { JobQueues } from './job-queues.ts'
import { LeaseIndex } from './leases/lease-index.ts'
import { WaitingWorkers } from './leases/waiting-workers.ts'
import { WorkDispatcher } from './leases/work-dispatcher.ts'
import { QueueMaintenance } from './queue-maintenance.ts'
import { QueueMonitor } from './queue-monitor.ts'
import { QueueStore } from './queue-store.ts'
import { OfferedRuns } from './runs/offered-runs.ts'
import { RunLeases } from './runs/run-leases.ts'
import { rerouteDeadLetter } from './topic-effects.ts'

type Command = JobCommand | DispatchCommand

/** The state machine for the job queues of one partition. Every command and timer concerns one queue. */
export class JobMachine implements ServiceMachine<Command, JobEvent, JobReply, JobQuery | QueueLookup> {
  readonly timers: TimerCapability<Command, JobEvent, JobReply> = this
  readonly values: ValueCapability
  readonly input: InputCapability<JobEvent, Command> = this
  readonly outbox: OutboxCapability<Command, JobEvent, JobReply> = this
  readonly status: StatusCapability = this
  readonly #store: QueueStore
  readonly #offered: OfferedRuns
  readonly #runs: RunLeases
  readonly #waiting: WaitingWorkers
  readonly #wallTimers: NamedTimers
  readonly #maintenance: QueueMaintenance
  readonly #monitor: QueueMonitor
  readonly #queues: JobQueues
  readonly #dispatcher: WorkDispatcher

  constructor(
    timerQueue: TimerQueue,
    tokenFloor = 0,
    memory = unlimitedMemory(),
    shard: Shard = { partition: 0, partitionCount: 1 },
  ) {
    const index = new LeaseIndex(tokenFloor)
    this.#store = new QueueStore(memory, index, shard)
    this.values = this.#store
    this.#offered = new OfferedRuns(index)
    this.#runs = new RunLeases(this.#offered, this.#store, index)
    this.#waiting = new WaitingWorkers(memory.state.limits.userPercent)
    this.#wallTimers = new NamedTimers(timerQueue)
    this.#maintenance = new QueueMaintenance(this.#store, this.#wallTimers, index, this.#runs)
    this.#monitor = new QueueMonitor(this.#store, this.#runs, this.#waiting, shard.partitionCount)
    this.#queues = new JobQueues(this.#store, this.#maintenance, this.#monitor)
    this.#dispatcher = new WorkDispatcher({
      runs: this.#runs,
      jobs: new JobLeases(this.#store, index),
      queues: this.#store,
      maintenance: this.#maintenance,
      waiting: this.#waiting,
      index,
    })
  }

  decide(command: Command, requestId: number, context: ServiceContext): JobDecision {
    return chainSteps(this.#decide(command, requestId, context))
  }

  *#decide(command: Command, requestId: number, context: ServiceContext): Steps {
    this.#maintenance.detectOutage((command.kind === 'continue-poll' ? command.poll : command).queue, context)
    switch (command.kind) {
      case 'poll':
        return yield* this.#dispatcher.poll(
          { poll: command, requestId, user: context.principal, statuses: [] },
          context,
        )
      case 'continue-poll':
        return yield* this.#dispatcher.poll(command, context)
      case 'wait-timeout':
        return yield* this.#dispatcher.endWait(command.queue, command.request)
      case 'withdraw':
        yield* this.#dispatcher.withdraw(command.queue, command.takeId, context)
        yield replyWith(requestId, { kind: 'polled', statuses: [], jobs: [] })
        break
      case 'expire':
        yield this.#dispatcher.expire(command, context)
        break
      case 'expire-receipts':
        return yield { events: [{ ...command, kind: 'receipts', added: null }] }
      case 'sweep':
        this.#maintenance.onSweepTimer(command.queue)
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
    yield* this.#dispatcher.offer(command.queue, context)
  }

  consumeDigest(digest: unknown, context: ServiceContext): InputDecision<JobEvent, Command> {
    return chainSteps(this.#receive(digest as readonly (RunOffer | RunRecall)[], context))
  }

  *#receive(messages: readonly (RunOffer | RunRecall)[], context: ServiceContext) {
    for (const message of messages) {
      const { timers = [], ...decision } = this.#runs.receive(message, context)
      yield { ...decision, timers: [...timers, ...this.#waiting.offerTimers(message.queue)] }
    }
  }

  /** The scheduler has reserved the memory of its offers, so one queue never blocks the messages for others. */
  isFull(): boolean {
    return false
  }

  query(query: JobQuery | QueueLookup, context: ServiceContext): JobReply {
    if (query.kind !== 'find-queues') return this.#queues.query(query, context)
    return { kind: 'queues-found', names: query.names.filter((name) => this.#store.get(name) !== undefined) }
  }

  resume(context: ServiceContext): JobDecision {
    return { events: [], timers: [...this.#runs.resume(context), ...this.#maintenance.resume(context)] }
  }

  apply(event: JobEvent): void {
    if ('queue' in event || event.kind === 'job-counters') this.#store.apply(event)
    else this.#offered.apply(event)
  }

  *checkpoint(): Generator<JobEvent, void, undefined> {
    yield* this.#store.checkpoint()
    yield* this.#offered.checkpoint()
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
    return rerouteDeadLetter(settings?.dead_letter, record, owner, context)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const { stored } of [...this.#store.from()]) yield [stored.name, queueDenialReason(stored, denialOf)]
  }

  samples(metric: string, time: ScrapeTime): Iterable<ServiceSample> {
    return this.#monitor.samples(metric, time)
  }
}
