import {
  type InputDecision,
  NO_CHANGE,
  type ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import {
  type OfferKey,
  type OfferStatus,
  type RunOffer,
  type RunRecall,
  runMessageEffect,
} from '../../run-messages.ts'
import type { DispatchCommand, JobReport, JobTimer, LeasedJob, ReportStatus } from '../job-commands.ts'
import type { Steps } from '../job-decision.ts'
import { encodeValue } from '../job-values.ts'
import {
  cancelLeaseTimer,
  type ExpireCommand,
  type Interruption,
  SHORT_ERROR_LENGTH,
  truncateError,
} from '../leases/attempts.ts'
import { isHeldBy, type Lease, type LeaseIndex } from '../leases/lease-index.ts'
import type { Allowance, WorkSource } from '../leases/work-source.ts'
import type { QueueStore } from '../queue-store.ts'
import type { OfferedRuns, RunEvent } from './offered-runs.ts'

/** The maximum number of runs that one request leases. It bounds the size of their reports. */
const TAKE_RUNS_MAX = 20

type RunDecision = InputDecision<RunEvent, DispatchCommand>

/** Leases offered schedule runs to workers, and reports the start and end of each attempt to the scheduler. */
export class RunLeases implements WorkSource {
  readonly #runs: OfferedRuns
  readonly #queues: QueueStore
  readonly #index: LeaseIndex

  constructor(runs: OfferedRuns, queues: QueueStore, index: LeaseIndex) {
    this.#runs = runs
    this.#queues = queues
    this.#index = index
  }

  /** Handles a message from the scheduler. */
  receive(message: RunOffer | RunRecall, context: ServiceContext): RunDecision {
    const run = this.#runs.get(message.runId)
    const isHeld = run?.offer.offerId === message.offerId
    if (message.kind === 'offer')
      return isHeld ? NO_CHANGE : { events: [{ kind: 'run-offered', run: { offer: message } }] }
    const released = { kind: 'released', delayMs: 0 } as const
    // If the offer has ended, its report comes first and the scheduler ignores this one. Otherwise, it was lost.
    if (!isHeld) return { events: [], effects: [reportEffect(message, released, context)] }
    if (run.lease === undefined || message.lease === 'revoke') return endOffer(message, released, context)
    return message.lease === 'keep' ? NO_CHANGE : { events: [leasedEvent(message, run.lease, true)] }
  }

  leasesOf(queue: string): ReadonlyMap<string, Lease> {
    return this.#runs.leasesOf(queue)
  }

  retainsCompleted(): boolean {
    return false
  }

  hasWork(queue: string): boolean {
    return this.#runs.hasAvailable(queue)
  }

  *lease(queue: string, lease: Lease, allowance: Allowance, context: ServiceContext): Steps<LeasedJob[]> {
    const offers: RunOffer[] = []
    for (const offer of this.#runs.availableIn(queue)) {
      if (offers.length === TAKE_RUNS_MAX || !allowance.take(Buffer.byteLength(JSON.stringify(offer)))) break
      offers.push(offer)
    }
    yield {
      events: offers.map((offer) => leasedEvent(offer, lease, false)),
      effects: offers.map((offer) => reportEffect(offer, { kind: 'started', owner: lease.owner }, context)),
      timers: offers.map((offer) => this.#timer(offer, lease, context)),
    }
    return offers.map(({ runId }) => this.describe(queue, runId))
  }

  describe(queue: string, id: string): LeasedJob {
    const { offer, lease } = this.#runs.get(id)!
    const { attempt, schedule } = offer
    const payload = { text: encodeValue(null, offer.payload) }
    return { id, token: lease!.token, attempt, payload, timeoutMs: this.#timeoutMsOf(queue), schedule }
  }

  *report(
    queue: string,
    user: string | null,
    reports: readonly JobReport[],
    lossOf: (token: number) => Interruption,
    context: ServiceContext,
  ): Steps<ReportStatus[]> {
    const statuses: ReportStatus[] = []
    for (const report of reports) {
      const { offer, lease, isStopping = false } = this.#runs.get(report.id) ?? {}
      if (offer?.queue !== queue || lease === undefined || !isHeldBy(lease, user, report.token)) {
        statuses.push('lease-lost')
        continue
      }
      this.#index.confirm(lease.request)
      statuses.push(report.action === 'renew' && isStopping ? 'stopping' : 'ok')
      if (report.action !== 'renew') yield endOffer(offer, statusOf(report, lossOf), context)
      else {
        // The renewal is logged, so that a deposed leader cannot acknowledge it. A cancelled run ends with its
        // current lease.
        const timers = isStopping ? [] : [this.#timer(offer, lease, context)]
        yield { events: [leasedEvent(offer, lease, isStopping)], timers }
      }
    }
    return statuses
  }

  expire({ id, token }: ExpireCommand, cause: Interruption, context: ServiceContext): RunDecision {
    const run = this.#runs.get(id)
    return run?.lease?.token === token
      ? endOffer(run.offer, { kind: 'interrupted', cause }, context)
      : NO_CHANGE
  }

  /** Returns the timers that restart every lease with its full duration on a new leader. */
  resume(context: ServiceContext): JobTimer[] {
    return Array.from(this.#runs.leased(), ([offer, lease]) => this.#timer(offer, lease, context))
  }

  #timeoutMsOf(queue: string): number | undefined {
    return this.#queues.get(queue)?.stored.settings.timeout_ms
  }

  #timer({ queue, runId }: RunOffer, lease: Lease, { monotonicMs }: ServiceContext): JobTimer {
    return this.#index.timer(queue, runId, lease, this.#timeoutMsOf(queue), monotonicMs)
  }
}

/** Converts a worker's report that ends an attempt. */
function statusOf(report: JobReport, lossOf: (token: number) => Interruption): OfferStatus {
  const { action, token, error = '', errorCause, isRetryable = true, delayMs = 0 } = report
  if (action === 'complete') return { kind: 'completed' }
  if (action === 'release') return { kind: 'released', delayMs }
  if (action === 'abandon') return { kind: 'interrupted', cause: lossOf(token) }
  return {
    kind: 'failed',
    error: truncateError(errorCause ? `${error}\ncaused by: ${errorCause}` : error),
    isRetryable,
  }
}

function endOffer(offer: OfferKey, status: OfferStatus, context: ServiceContext): RunDecision {
  let effect = reportEffect(offer, status, context)
  // A report cannot be postponed, so a full outbox gets a shorter one.
  if (status.kind === 'failed' && context.isBlocked(effect.target))
    effect = reportEffect(
      offer,
      { ...status, error: truncateError(status.error, SHORT_ERROR_LENGTH) },
      context,
    )
  const id = offer.runId
  return { events: [{ kind: 'run-returned', id }], effects: [effect], timers: [cancelLeaseTimer(id)] }
}

function reportEffect({ runId, offerId }: OfferKey, status: OfferStatus, context: ServiceContext) {
  return runMessageEffect({ runId, offerId, ...status }, context)
}

function leasedEvent({ runId }: OfferKey, lease: Lease, isStopping: boolean): RunEvent {
  return { kind: 'run-leased', id: runId, lease, isStopping }
}
