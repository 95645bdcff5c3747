import { groupBy, sumBy } from '../../../../base/collections.ts'
import {
  replyWith,
  type ServiceContext,
  timerOnly,
} from '../../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { DispatchCommand, SchedulerReply, WorkCommand } from '../commands.ts'
import type { JobCommand, JobReport, LeasedJob, ReportStatus } from '../jobs/job-commands.ts'
import { jobRejection, queueNotFound } from '../jobs/job-queues.ts'
import type { QueueMaintenance } from '../jobs/queue-maintenance.ts'
import type { RunLeases } from '../runs/run-leases.ts'
import { isRunId } from '../runs/run-store.ts'
import type { SchedulerDecision, Steps } from '../state-transition-result.ts'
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

type Poll = Extract<JobCommand, { kind: 'poll' }>

interface WorkDispatcherParts {
  readonly runs: RunLeases
  readonly jobs: WorkSource
  readonly maintenance: QueueMaintenance
  readonly waiting: WaitingWorkers
  readonly index: LeaseIndex
}

/** Connects workers with jobs and schedule runs. Runs are leased first, so a backlog cannot delay a schedule. */
export class WorkDispatcher {
  readonly #runs: RunLeases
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

  *decide(command: WorkCommand | DispatchCommand | Poll, requestId: number, context: ServiceContext): Steps {
    switch (command.kind) {
      case 'poll':
        return yield* this.#poll({ poll: command, requestId, user: context.principal, statuses: [] }, context)
      case 'continue-poll':
        return yield* this.#poll(command, context)
      case 'take': {
        const { worker, id } = command.request
        const take = { ...command.request, countMax: 1, waitMs: command.waitMs }
        yield* this.offer(worker, context)
        return yield* this.#take({ worker, take, requestId, request: id, statuses: null }, context)
      }
      case 'withdraw':
        yield* this.#withdraw(command.worker, command.leaseRequestId, context)
        return yield replyWith(requestId, { kind: 'no-run' })
      case 'wait-timeout':
        return yield* this.#endWait(this.#waiting.get(command.worker, command.request))
      case 'expire':
        yield this.#sourceOf(command.id).expire(command.worker, command.id, command.token, context)
        return yield* this.offer(command.worker, context)
      case 'offer':
        return yield* this.offer(command.worker, context)
      case 'sweep':
        this.#maintenance.onSweepTimer(command.queue)
        return yield* this.offer(command.queue, context)
      case 'recover':
        yield this.#maintenance.recover(command.queue, command.after, context)
        return yield* this.offer(command.queue, context)
      default:
        yield this.#runs.decide(command, requestId, context)
    }
  }

  /** Leases available work to a queue's waiting workers, in arrival order. Call it after each change. */
  *offer(worker: string, context: ServiceContext): Steps {
    yield* this.#maintenance.sweep(worker, context)
    let cost = 0
    for (const waiter of this.#waiting.of(worker)) {
      if (cost >= STEP_COST_MAX) return yield { events: [], timers: this.#waiting.offerTimers(worker) }
      const leased = yield* this.#lease(waiter, context)
      if (leased.length > 0) {
        yield this.#reply(waiter, leased)
        cost += WAITER_COST + sumBy(leased, costOf)
      } else if (waiter.statuses !== null || !this.#jobs.hasWork(worker)) return
    }
  }

  *#poll(
    progress: Omit<Extract<DispatchCommand, { kind: 'continue-poll' }>, 'kind'>,
    context: ServiceContext,
  ): Steps {
    const { poll, requestId, user } = progress
    const { queue: worker, reports, take } = poll
    let cost = 0
    const slice = reports.slice(progress.statuses.length).filter((report) => {
      cost += costOf(report)
      return cost <= STEP_COST_MAX
    })
    const statuses = [...progress.statuses, ...(yield* this.#report(worker, slice, context))]
    yield* this.offer(worker, context)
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
    const exists = this.#jobs.hasQueue(worker) || this.#runs.hasQueue(worker)
    if (!exists && statuses.every((status) => status === 'lease-lost'))
      return yield replyWith(requestId, queueNotFound(worker))
    if (take === undefined) return yield replyWith(requestId, { kind: 'polled', statuses, jobs: [] })
    const request = take.retryId === undefined ? take.id : JSON.stringify([worker, user, take.retryId])
    yield* this.#take({ worker, take, requestId, request, statuses }, context)
  }

  *#take(waiter: Waiter, context: ServiceContext): Steps {
    const { worker, take, request, requestId } = waiter
    // A retry replaces the attempt that its client has abandoned.
    yield* this.#endWait(this.#waiting.get(worker, request))
    const repeated = take.retryId === undefined ? [] : yield* this.#repeat(waiter, context)
    const leased = repeated.length > 0 ? repeated : yield* this.#lease(waiter, context)
    if (leased.length > 0 || take.waitMs === 0) return yield this.#reply(waiter, leased)
    const command = { kind: 'wait-timeout', worker, request } as const
    if (this.#waiting.add(waiter))
      return yield timerOnly({ key: `wait ${request}`, delayMs: take.waitMs, command })
    const detail = `too many workers are waiting for jobs in queue ${worker}: try again later`
    yield replyWith(
      requestId,
      waiter.statuses === null ? { kind: 'too-many-workers' } : jobRejection('too-many-workers', detail),
    )
  }

  *#lease({ worker, take, request, statuses }: Waiter, context: ServiceContext): Steps<LeasedJob[]> {
    const lease = { token: this.#index.lastToken + 1, owner: take.owner, leaseMs: take.leaseMs, request }
    const allowance = new Allowance(take.countMax)
    const leased: LeasedJob[] = []
    for (const source of statuses === null ? [this.#runs] : [this.#runs, this.#jobs])
      if (source.hasWork(worker)) leased.push(...(yield* source.lease(worker, lease, allowance, context)))
    if (leased.length > 0) this.#index.allowWithdrawal(request, take.id)
    return leased
  }

  /** Renews and returns the leases that an earlier attempt at the same request took. */
  *#repeat({ worker, request }: Waiter, context: ServiceContext): Steps<LeasedJob[]> {
    const leased = this.#index
      .idsOf(request)
      .flatMap((id) => this.#sourceOf(id).describe(worker, id, context) ?? [])
    const renewals = leased.map(({ id, token }): JobReport => ({ id, token, action: 'renew' }))
    yield* this.#report(worker, renewals, context)
    return leased
  }

  *#withdraw(worker: string, takeId: string, context: ServiceContext): Steps {
    yield* this.#endWait([...this.#waiting.of(worker)].find(({ take }) => take.id === takeId))
    const releases = this.#index
      .withdrawableBy(takeId)
      .map(([id, token]): JobReport => ({ id, token, action: 'release' }))
    yield* this.#report(worker, releases, context)
    yield* this.offer(worker, context)
  }

  *#report(worker: string, reports: readonly JobReport[], context: ServiceContext): Steps<ReportStatus[]> {
    const statuses: ReportStatus[] = []
    for (const [source, indexes] of groupBy(reports.keys(), (index) => this.#sourceOf(reports[index]!.id))) {
      const own = indexes.map((index) => reports[index]!)
      for (const [at, status] of (yield* source.report(worker, own, context)).entries())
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
    const reply: SchedulerReply =
      statuses === null ? this.#runs.takeReply(jobs[0]?.id) : { kind: 'polled', statuses, jobs }
    return {
      events: [],
      replies: [{ requestId, reply }],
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
