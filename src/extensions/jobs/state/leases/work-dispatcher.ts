import { groupBy, sumBy } from '../../../../base/collections.ts'
import {
  replyWith,
  type ServiceContext,
  timerOnly,
} from '../../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { DispatchCommand } from '../../../scheduler/state/commands.ts'
import { isRunId } from '../../../scheduler/state/runs/run-store.ts'
import type { SchedulerDecision, Steps } from '../../../scheduler/state/state-transition-result.ts'
import type { JobCommand, JobReport, LeasedJob, ReportStatus } from '../job-commands.ts'
import { jobRejection, queueNotFound } from '../job-queues.ts'
import type { QueueMaintenance } from '../queue-maintenance.ts'
import type { LeaseIndex } from './lease-index.ts'
import type { Waiter, WaitingWorkers } from './waiting-workers.ts'
import { Allowance, type WorkSource } from './work-source.ts'

/**
 * A command continues in a timer after this much work, counted in jobs. That bounds its time and the size of
 * its events. A schedule run counts as many jobs, because it writes records that can be large.
 */
const STEP_COST_MAX = 500
const RUN_COST = 50
const WAITER_COST = 10

type WorkerCommand = Extract<JobCommand, { kind: 'poll' | 'withdraw' }>

interface WorkDispatcherParts {
  readonly runs: WorkSource
  readonly jobs: WorkSource
  readonly maintenance: QueueMaintenance
  readonly waiting: WaitingWorkers
  readonly index: LeaseIndex
}

/** Connects workers with jobs and schedule runs. Runs are leased first, so a backlog cannot delay a schedule. */
export class WorkDispatcher {
  readonly #runs: WorkSource
  readonly #jobs: WorkSource
  readonly #maintenance: QueueMaintenance
  readonly #waiting: WaitingWorkers
  readonly #index: LeaseIndex

  constructor({ runs, jobs, maintenance, waiting, index }: WorkDispatcherParts) {
    this.#runs = runs
    this.#jobs = jobs
    this.#maintenance = maintenance
    this.#waiting = waiting
    this.#index = index
  }

  *decide(command: DispatchCommand | WorkerCommand, requestId: number, context: ServiceContext): Steps {
    switch (command.kind) {
      case 'poll':
        return yield* this.#poll({ poll: command, requestId, user: context.principal, statuses: [] }, context)
      case 'continue-poll':
        return yield* this.#poll(command, context)
      case 'withdraw':
        yield* this.#withdraw(command.queue, command.takeId, context)
        return yield replyWith(requestId, { kind: 'polled', statuses: [], jobs: [] })
      case 'wait-timeout':
        return yield* this.#endWait(this.#waiting.get(command.queue, command.request))
      case 'expire':
        yield this.#sourceOf(command.id).expire(command.queue, command.id, command.token, context)
        return yield* this.offer(command.queue, context)
      case 'offer':
        return yield* this.offer(command.queue, context)
      case 'sweep':
        this.#maintenance.onSweepTimer(command.queue)
        return yield* this.offer(command.queue, context)
      case 'recover':
        yield this.#maintenance.recover(command.queue, command.after, context)
        return yield* this.offer(command.queue, context)
    }
  }

  /** Leases available work to a queue's waiting workers, in arrival order. Call it after each change. */
  *offer(queue: string, context: ServiceContext): Steps {
    yield* this.#maintenance.sweep(queue, context)
    let cost = 0
    for (const waiter of this.#waiting.of(queue)) {
      if (cost >= STEP_COST_MAX) return yield { events: [], timers: this.#waiting.offerTimers(queue) }
      const leased = yield* this.#lease(waiter, context)
      if (leased.length === 0) return
      yield this.#reply(waiter, leased)
      cost += WAITER_COST + sumBy(leased, costOf)
    }
  }

  *#poll(
    progress: Omit<Extract<DispatchCommand, { kind: 'continue-poll' }>, 'kind'>,
    context: ServiceContext,
  ): Steps {
    const { poll, requestId, user } = progress
    const { queue, reports, take } = poll
    let cost = 0
    const slice = reports.slice(progress.statuses.length).filter((report) => {
      cost += costOf(report)
      return cost <= STEP_COST_MAX
    })
    const statuses = [...progress.statuses, ...(yield* this.#report(queue, slice, context))]
    yield* this.offer(queue, context)
    if (statuses.length < reports.length) {
      const command = { ...progress, kind: 'continue-poll', statuses } as const
      return yield timerOnly({
        key: `poll ${requestId}`,
        delayMs: END_OF_ITERATION,
        queue: `polls ${user}`,
        command,
      })
    }
    // A run keeps its lease if its schedule gets another target, so a report can succeed without a queue.
    const exists = this.#jobs.hasQueue(queue) || this.#runs.hasQueue(queue)
    if (!exists && statuses.every((status) => status === 'lease-lost'))
      return yield replyWith(requestId, queueNotFound(queue))
    if (take === undefined) return yield replyWith(requestId, { kind: 'polled', statuses, jobs: [] })
    const request = take.retryId === undefined ? take.id : JSON.stringify([queue, user, take.retryId])
    yield* this.#take({ queue, take, requestId, request, statuses }, context)
  }

  *#take(waiter: Waiter, context: ServiceContext): Steps {
    const { queue, take, request, requestId } = waiter
    // A retry replaces the attempt that its client has abandoned.
    yield* this.#endWait(this.#waiting.get(queue, request))
    const repeated = take.retryId === undefined ? [] : yield* this.#repeat(waiter, context)
    const leased = repeated.length > 0 ? repeated : yield* this.#lease(waiter, context)
    if (leased.length > 0 || take.waitMs === 0) return yield this.#reply(waiter, leased)
    const command = { kind: 'wait-timeout', queue, request } as const
    if (this.#waiting.add(waiter))
      return yield timerOnly({ key: `wait ${request}`, delayMs: take.waitMs, command })
    const detail = `too many workers are waiting for jobs in queue ${queue}: try again later`
    yield replyWith(requestId, jobRejection('too-many-workers', detail))
  }

  *#lease({ queue, take, request }: Waiter, context: ServiceContext): Steps<LeasedJob[]> {
    const lease = { token: this.#index.lastToken + 1, owner: take.owner, leaseMs: take.leaseMs, request }
    const allowance = new Allowance(take.countMax)
    const leased: LeasedJob[] = []
    for (const source of [this.#runs, this.#jobs])
      if (source.hasWork(queue)) leased.push(...(yield* source.lease(queue, lease, allowance, context)))
    if (leased.length > 0) this.#index.allowWithdrawal(request, take.id)
    return leased
  }

  /** Renews and returns the leases that an earlier attempt at the same request took. */
  *#repeat({ queue, request }: Waiter, context: ServiceContext): Steps<LeasedJob[]> {
    const leased = this.#index
      .idsOf(request)
      .flatMap((id) => this.#sourceOf(id).describe(queue, id, context) ?? [])
    const renewals = leased.map(({ id, token }): JobReport => ({ id, token, action: 'renew' }))
    yield* this.#report(queue, renewals, context)
    return leased
  }

  *#withdraw(queue: string, takeId: string, context: ServiceContext): Steps {
    yield* this.#endWait([...this.#waiting.of(queue)].find(({ take }) => take.id === takeId))
    const releases = this.#index
      .withdrawableBy(takeId)
      .map(([id, token]): JobReport => ({ id, token, action: 'release' }))
    yield* this.#report(queue, releases, context)
    yield* this.offer(queue, context)
  }

  *#report(queue: string, reports: readonly JobReport[], context: ServiceContext): Steps<ReportStatus[]> {
    const statuses: ReportStatus[] = []
    for (const [source, indexes] of groupBy(reports.keys(), (index) => this.#sourceOf(reports[index]!.id))) {
      const own = indexes.map((index) => reports[index]!)
      for (const [at, status] of (yield* source.report(queue, own, context)).entries())
        statuses[indexes[at]!] = status
    }
    return statuses
  }

  *#endWait(waiter: Waiter | undefined): Steps {
    if (waiter !== undefined) yield this.#reply(waiter, [])
  }

  #reply(waiter: Waiter, jobs: readonly LeasedJob[]): SchedulerDecision {
    const { statuses, requestId, request } = waiter
    this.#waiting.remove(waiter)
    return {
      events: [],
      replies: [{ requestId, reply: { kind: 'polled', statuses, jobs } }],
      timers: [{ key: `wait ${request}`, delayMs: null }],
    }
  }

  #sourceOf(id: string): WorkSource {
    return isRunId(id) ? this.#runs : this.#jobs
  }
}

function costOf({ id }: { readonly id: string }): number {
  return isRunId(id) ? RUN_COST : 1
}
