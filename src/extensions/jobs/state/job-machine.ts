import type { DefinitionStatus, DenialOf } from '../../../state-machine/service/service-access.ts'
import {
  type EffectRecord,
  replyWith,
  type ServiceContext,
} from '../../../state-machine/service/service-machine.ts'
import type { ScrapeTime, ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import type { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { DispatchCommand, JobCommand, JobQuery, JobReply } from './job-commands.ts'
import { queueDenialReason, queueOfDeadLetter } from './job-dead-letters.ts'
import type { JobDecision, Steps } from './job-decision.ts'
import { JobLeases } from './job-leases.ts'
import { JobQueues } from './job-queues.ts'
import type { LeaseIndex } from './leases/lease-index.ts'
import type { WaitingWorkers } from './leases/waiting-workers.ts'
import { WorkDispatcher } from './leases/work-dispatcher.ts'
import type { WorkSource } from './leases/work-source.ts'
import { QueueMaintenance } from './queue-maintenance.ts'
import { QueueMonitor } from './queue-monitor.ts'
import type { QueueStore } from './queue-store.ts'
import { rerouteDeadLetter } from './topic-effects.ts'

/** The state that the job queues share with the schedule runs in the same partition. */
interface SharedState<RunEvent> {
  readonly queues: QueueStore
  readonly runs: WorkSource<RunEvent>
  readonly timers: NamedTimers
  readonly index: LeaseIndex
  readonly waiting: WaitingWorkers
}

/**
 * The job queues of one partition, as a part of the state machine that hosts them. Every command and timer
 * concerns one queue. `RunEvent` is the type of the events with which the host changes its schedule runs.
 */
export class JobMachine<RunEvent> {
  readonly maintenance: QueueMaintenance
  readonly #store: QueueStore
  readonly #monitor: QueueMonitor
  readonly #queues: JobQueues
  readonly #dispatcher: WorkDispatcher<RunEvent>

  constructor(shared: SharedState<RunEvent>) {
    const { queues, runs, timers, index, waiting } = shared
    this.#store = queues
    this.maintenance = new QueueMaintenance(queues, timers, index, runs)
    this.#monitor = new QueueMonitor(queues, runs, waiting)
    this.#queues = new JobQueues(queues, this.maintenance, this.#monitor)
    const jobs = new JobLeases(queues, index)
    this.#dispatcher = new WorkDispatcher({ ...shared, jobs, maintenance: this.maintenance })
  }

  *decide(
    command: JobCommand | DispatchCommand,
    requestId: number,
    context: ServiceContext,
  ): Steps<void, RunEvent> {
    this.maintenance.detectOutage((command.kind === 'continue-poll' ? command.poll : command).queue, context)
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
        this.maintenance.onSweepTimer(command.queue)
        break
      case 'recover':
        yield this.maintenance.recover(command.queue, command.after, context)
        break
      case 'offer':
        break
      default:
        yield* this.#queues.decide(command, requestId, context)
    }
    // An idle worker's lease is committed together with the change that made the work available.
    yield* this.#dispatcher.offer(command.queue, context)
  }

  query(query: JobQuery, context: ServiceContext): JobReply {
    return this.#queues.query(query, context)
  }

  /** Reroutes a job's dead letter whose topic was deleted. Returns null for any other record. */
  undeliverable(record: EffectRecord, context: ServiceContext): JobDecision | null {
    const queue = queueOfDeadLetter(record)
    if (queue === undefined) return null
    const { settings, owner } = this.#store.get(queue)?.stored ?? {}
    return rerouteDeadLetter(settings?.dead_letter, record, owner, context)
  }

  *statuses(denialOf: DenialOf): Iterable<DefinitionStatus> {
    for (const { stored } of [...this.#store.from()])
      yield [`queue ${stored.name}`, queueDenialReason(stored, denialOf)]
  }

  samples(metric: string, time: ScrapeTime): Iterable<ServiceSample> {
    return this.#monitor.samples(metric, time)
  }
}
