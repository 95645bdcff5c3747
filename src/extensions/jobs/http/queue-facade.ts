import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { JobCommand, JobQuery, JobReply, JobReport, TakeRequest } from '../state/job-commands.ts'
import { queueNotFound } from '../state/job-rejections.ts'
import { jobProblem, jobsUnavailableProblem } from './problems.ts'
import { withReplyMemory } from './reply-memory.ts'

/** How long a job whose payload is unreadable stays delayed. Another replica may repair it meanwhile. */
const UNREADABLE_DELAY_MS = 30_000
/** How often one request takes other jobs after it got only unreadable ones. */
const RETAKES_MAX = 100
const TAKE_ID_BYTES = 12

/** The port of the service that hosts the queues. It has more kinds of replies than `JobReply`. */
type Port = RoutePort<JobCommand, unknown, JobQuery>
type ReplyOf<Kind> = Extract<JobReply, { readonly kind: Kind }>

/**
 * The interface through which HTTP handlers reach the job queues in their state machine. Each method
 * resolves to a reply of the `expected` kind, or ends the HTTP request with an error.
 */
export class QueueFacade {
  readonly port: Port
  /** The routing key of the state machine that holds all queues. */
  readonly #key: string
  #takeIdPrefix: string | undefined
  #takeCount = 0

  constructor(port: Port, key: string) {
    this.port = port
    this.#key = key
  }

  async submit<Kind extends JobReply['kind']>(
    command: JobCommand,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    // A command for a missing queue must not create the service's topic.
    if (command.kind !== 'put-queue' && (await this.port.isUnused()))
      return expectReply(emptyReply(command), expected)
    const send = () => this.port.submit(this.#key, command, request)
    return expectReply(await withReplyMemory(command, request, send), expected)
  }

  /**
   * Submits a poll that leases jobs. Jobs whose payloads are unreadable are left out and delayed, so that they
   * use no attempt and do not block the queue.
   */
  async take(
    poll: Extract<JobCommand, { kind: 'poll' }> & { readonly take: TakeRequest },
    request: HttpRequest,
  ): Promise<ReplyOf<'polled'>> {
    const reply = await this.submit(poll, 'polled', request)
    let { jobs } = reply
    for (let count = 0; jobs.some(({ payload }) => payload.isUnreadable); count++) {
      const reports = jobs
        .filter(({ payload }) => payload.isUnreadable)
        .map(({ id, token }): JobReport => ({ id, token, action: 'release', delayMs: UNREADABLE_DELAY_MS }))
      jobs = jobs.filter(({ payload }) => !payload.isUnreadable)
      const take = jobs.length === 0 && count < RETAKES_MAX ? { ...poll.take, waitMs: 0 } : undefined
      const next = await this.submit({ ...poll, reports, take }, 'polled', request)
      if (take !== undefined) jobs = next.jobs
    }
    return { ...reply, jobs }
  }

  /** Returns a `TakeRequest.id` that is unique across brokers and restarts. */
  newTakeId(): string {
    const environment = this.port.environment ?? failWith(jobsUnavailableProblem({ rejected: 'loading' }))
    this.#takeIdPrefix ??= environment.randomBytes(TAKE_ID_BYTES).toString('base64url')
    return `${this.#takeIdPrefix} ${this.#takeCount++}`
  }

  /** Withdraws a worker's `take`. With the same principal, a forwarded command cannot overtake that `take`. */
  withdraw(queue: string, takeId: string, { principal }: HttpRequest): void {
    void this.port.submit(this.#key, { kind: 'withdraw', queue, takeId }, { principal })
  }

  async query<Kind extends JobReply['kind']>(
    query: JobQuery,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    if (await this.port.isUnused()) return expectReply(emptyReply(query), expected)
    const send = () => this.port.query(this.#key, query, request)
    return expectReply(await withReplyMemory(query, request, send), expected)
  }
}

/** Returns the reply of a service that has no queues. */
function emptyReply(request: JobCommand | JobQuery): JobReply {
  if (request.kind === 'list-queues') return { kind: 'queues', states: [], hasMore: false }
  return queueNotFound(request.queue)
}

function expectReply<Kind>(result: unknown, expected: Kind): ReplyOf<Kind> {
  const reply = result as JobReply | Rejected
  if (isRejected(reply)) failWith(jobsUnavailableProblem(reply))
  if (reply.kind === 'version-conflict') failWith(preconditionFailedResponse(reply.error))
  if (reply.kind === 'job-rejected') failWith(jobProblem(reply.reason, reply.detail))
  if (reply.kind !== expected)
    throw new TypeError(`the job queues replied with ${reply.kind}, not ${expected}`)
  return reply as ReplyOf<Kind>
}
