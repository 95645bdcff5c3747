import { compareStrings } from '../../../base/page-collector.ts'
import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import type { Route } from '../../../state-machine/partition-of-key.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { ItemPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import type {
  JobCommand,
  JobQuery,
  JobReply,
  JobReport,
  LeasedJob,
  QueueState,
  TakeRequest,
} from '../state/job-commands.ts'
import { queueNotFound } from '../state/job-rejections.ts'
import type { JobValue } from '../state/job-values.ts'
import { jobProblem, jobsUnavailableProblem } from './problems.ts'
import { withReplyMemory } from './reply-memory.ts'

/** How long a job whose payload is unreadable stays delayed. Another replica may repair it meanwhile. */
const UNREADABLE_DELAY_MS = 30_000
/** How often one request takes other jobs after it got only unreadable ones. */
const RETAKES_MAX = 100
const TAKE_ID_BYTES = 12

type Port = RoutePort<JobCommand, JobReply, JobQuery>
type Take = Extract<JobCommand, { kind: 'poll' }> & { readonly take: TakeRequest }
type ReplyOf<Kind> = Extract<JobReply, { readonly kind: Kind }>

/**
 * The interface through which HTTP handlers reach the job queues in their partitions. Each method
 * resolves to a reply of the `expected` kind, or ends the HTTP request with an error.
 */
export class QueueFacade {
  readonly port: Port
  #takeIdPrefix: string | undefined
  #takeCount = 0

  constructor(port: Port) {
    this.port = port
  }

  async submit<Kind extends JobReply['kind']>(
    command: JobCommand,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    // A command for a missing queue must not create the service's topic.
    if (command.kind !== 'put-queue' && (await this.port.isUnused()))
      return expectReply(queueNotFound(command.queue), expected)
    const send = () => this.port.submit(command.queue, command, request)
    return expectReply(await withReplyMemory(command, request, send), expected)
  }

  /**
   * Submits a poll that leases jobs. Jobs whose payloads are unreadable are left out and delayed, so that they
   * use no attempt and do not block the queue.
   */
  async take(poll: Take, request: HttpRequest): Promise<ReplyOf<'polled'>> {
    const reply = await this.submit(poll, 'polled', request)
    let jobs = await this.#withPayloads(poll, reply.jobs, request)
    for (let count = 0; jobs.some(({ payload }) => payload.isUnreadable); count++) {
      const reports = jobs
        .filter(({ payload }) => payload.isUnreadable)
        .map(
          ({ id, token }): JobReport => ({
            id,
            token,
            action: 'release',
            delayMs: UNREADABLE_DELAY_MS,
            isSafeToRepeat: true,
          }),
        )
      jobs = jobs.filter(({ payload }) => !payload.isUnreadable)
      const take = jobs.length === 0 && count < RETAKES_MAX ? { ...poll.take, waitMs: 0 } : undefined
      const next = await this.submit({ ...poll, reports, take }, 'polled', request)
      if (take !== undefined) jobs = await this.#withPayloads(poll, next.jobs, request)
    }
    return { ...reply, jobs }
  }

  /** Reads the large payloads of leased jobs. If that fails, the jobs return to the queue without using an attempt. */
  async #withPayloads({ queue, take }: Take, jobs: readonly LeasedJob[], request: HttpRequest) {
    if (!jobs.some(({ payload }) => payload.large)) return jobs
    try {
      const loaded: LeasedJob[] = []
      for (const job of jobs) loaded.push({ ...job, payload: await this.load(queue, job.payload, request) })
      // A job without a payload has been deleted meanwhile.
      return loaded.filter(({ payload }) => payload.text !== null || payload.isUnreadable)
    } catch (error) {
      this.withdraw(queue, take.id, request)
      throw error
    }
  }

  /** Reads a value that a reply has left out because it is large, once the response has memory for it. */
  async load<Value extends JobValue | undefined>(
    queue: string,
    value: Value,
    request: HttpRequest,
  ): Promise<Value | JobValue> {
    if (value?.large === undefined) return value
    await request.reserveResponse?.(value.large.bytes)
    return (await this.query({ kind: 'read-value', queue, key: value.large.key }, 'value', request)).value
  }

  /** Returns a `TakeRequest.id` that is unique across brokers and restarts. */
  newTakeId(): string {
    const environment = this.port.environment ?? failWith(jobsUnavailableProblem({ rejected: 'loading' }))
    this.#takeIdPrefix ??= environment.randomBytes(TAKE_ID_BYTES).toString('base64url')
    return `${this.#takeIdPrefix} ${this.#takeCount++}`
  }

  /** Withdraws a worker's `take`. With the same principal, a forwarded command cannot overtake that `take`. */
  withdraw(queue: string, takeId: string, { principal }: HttpRequest): void {
    void this.port.submit(queue, { kind: 'withdraw', queue, takeId }, { principal })
  }

  async query<Kind extends JobReply['kind']>(
    query: Extract<JobQuery, { queue: string }>,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    if (await this.port.isUnused()) return expectReply(queueNotFound(query.queue), expected)
    return expectReply(await this.#query(query.queue, query, request), expected)
  }

  /** Merges the pages of all partitions. It fails if one is unavailable, so a list never silently lacks queues. */
  async list(
    query: Extract<JobQuery, { kind: 'list-queues' }>,
    request: HttpRequest,
  ): Promise<ItemPage<QueueState>> {
    if (await this.port.isUnused()) return { items: [], next: null }
    const replies = await Promise.all(
      this.port.allPartitions.map((partition) => this.#query(partition, query, request)),
    )
    const pages = replies.map((reply) => expectReply(reply, 'queues' as const))
    const states = pages.flatMap((page) => page.states).sort((a, b) => compareStrings(a.name, b.name))
    const items = states.slice(0, query.page.limit)
    const hasMore = states.length > items.length || pages.some((page) => page.hasMore)
    return { items, next: hasMore ? items.at(-1)!.name : null }
  }

  #query(route: Route, query: JobQuery, request: HttpRequest): Promise<JobReply | Rejected> {
    return withReplyMemory(query, request, () => this.port.query(route, query, request))
  }
}

function expectReply<Kind>(reply: JobReply | Rejected, expected: Kind): ReplyOf<Kind> {
  if (isRejected(reply)) failWith(jobsUnavailableProblem(reply))
  if (reply.kind === 'version-conflict') failWith(preconditionFailedResponse(reply.error))
  if (reply.kind === 'job-rejected') failWith(jobProblem(reply.reason, reply.detail))
  if (reply.kind !== expected)
    throw new TypeError(`the job queues replied with ${reply.kind}, not ${expected}`)
  return reply as ReplyOf<Kind>
}
