import { compareStrings } from '../../../base/page-collector.ts'
import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith, recheckAccess } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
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
import { WITHHELD_JOBS_LEVEL } from '../state/leases/allowance.ts'
import { jobProblem, jobsUnavailableProblem } from './problems.ts'
import { withReplyMemory } from './reply-memory.ts'

/** How long a job whose payload is unreadable stays delayed. Another replica may repair it meanwhile. */
const UNREADABLE_DELAY_MS = 30_000
/** How often one request takes other jobs after it got only unreadable ones. */
const RETAKES_MAX = 100
/** How long at most a broker remembers that a queue's leader has withheld jobs. */
const WITHHELD_PERIOD_MS = 10_000

const withheldQueues = new WeakMap<QueuePort, { readonly names: Set<string>; readonly endMs: number }>()

/** The port through which the routes reach the job queues in their partitions. */
export type QueuePort = RoutePort<JobCommand, JobReply, JobQuery>
type Take = Extract<JobCommand, { kind: 'poll' }> & { readonly take: TakeRequest }
type ReplyOf<Kind> = Extract<JobReply, { readonly kind: Kind }>

/** Resolves to a command's reply of the `expected` kind, or ends the HTTP request with an error. */
export async function submitToQueue<Kind extends JobReply['kind']>(
  port: QueuePort,
  command: JobCommand,
  expected: Kind,
  request: HttpRequest,
): Promise<ReplyOf<Kind>> {
  // A command for a missing queue must not create the service's topic.
  if (command.kind !== 'put-queue' && (await port.isUnused()))
    return expectReply(queueNotFound(command.queue), expected)
  const send = () => port.submit(command.queue, command, request)
  return expectReply(await withReplyMemory(command, request, send), expected)
}

/** Like `submitToQueue`, for a query. */
export async function queryQueue<Kind extends JobReply['kind']>(
  port: QueuePort,
  query: Extract<JobQuery, { queue: string }>,
  expected: Kind,
  request: HttpRequest,
): Promise<ReplyOf<Kind>> {
  if (await port.isUnused()) return expectReply(queueNotFound(query.queue), expected)
  const send = () => port.query(query.queue, query, request)
  return expectReply(await withReplyMemory(query, request, send), expected)
}

/** Merges the pages of all partitions. It fails if one is unavailable, so a list never silently lacks queues. */
export async function queryAllQueues(
  port: QueuePort,
  query: Extract<JobQuery, { kind: 'list-queues' }>,
  request: HttpRequest,
): Promise<ItemPage<QueueState>> {
  if (await port.isUnused()) return { items: [], next: null }
  const replies = await Promise.all(
    port.allPartitions.map((partition) =>
      withReplyMemory(query, request, () => port.query(partition, query, request)),
    ),
  )
  const pages = replies.map((reply) => expectReply(reply, 'queues' as const))
  const states = pages.flatMap((page) => page.states).sort((a, b) => compareStrings(a.name, b.name))
  const items = states.slice(0, query.page.limit)
  const hasMore = states.length > items.length || pages.some((page) => page.hasMore)
  return { items, next: hasMore ? items.at(-1)!.name : null }
}

/** Reads a value that a reply has left out because it is large, once the response has memory for it. */
export async function loadValue<Value extends JobValue | undefined>(
  port: QueuePort,
  queue: string,
  value: Value,
  request: HttpRequest,
): Promise<Value | JobValue> {
  if (value?.large === undefined) return value
  await request.reserveResponse?.(value.large.bytes)
  return (await queryQueue(port, { kind: 'read-value', queue, key: value.large.key }, 'value', request)).value
}

/**
 * Submits a poll that leases jobs, and resolves when the jobs have their payloads. If the worker disconnects or loses
 * its permission meanwhile, the jobs return to the queue without using an attempt.
 */
export async function submitTake(
  port: QueuePort,
  poll: Take,
  request: HttpRequest,
): Promise<ReplyOf<'polled'>> {
  const { queue, take } = poll
  // With the same principal, a forwarded `withdraw` cannot overtake the take.
  const withdraw = () =>
    void port.submit(queue, { kind: 'withdraw', queue, takeId: take.id }, { principal: request.principal })
  const aborted = take.waitMs > 0 ? request.aborted : null
  let reply: ReplyOf<'polled'> | undefined
  aborted?.addEventListener('abort', withdraw)
  try {
    // An older leader would return any amount to a long poll, and withheld jobs cost a second commit. In these cases,
    // the wait starts only if no job is available. A worker that has disconnected never waits.
    const mustTryFirst =
      aborted !== null &&
      (aborted.aborted || port.featureLevel < WITHHELD_JOBS_LEVEL || withheldQueuesOf(port).has(queue))
    reply = await submitToQueue(port, mustTryFirst ? withoutWait(poll) : poll, 'polled', request)
    if (mustTryFirst && reply.jobs.length === 0 && !reply.isAvailable && !aborted?.aborted)
      reply = await submitToQueue(port, poll, 'polled', request)
    if (reply.isWithheld) {
      withheldQueuesOf(port).add(queue)
      reply = await submitToQueue(port, withoutWait(poll), 'polled', request)
    }
    if (reply.jobs.some(({ payload }) => payload.large || payload.isUnreadable))
      reply = { ...reply, jobs: await readableJobs(port, poll, reply.jobs, request) }
    const denial = recheckAccess(request, { operation: 'read', type: 'queue', name: queue })
    if (denial !== null) failWith(denial)
    // The listener does not run if the worker had disconnected before the request started.
    if (aborted?.aborted) withdraw()
    return reply
  } catch (error) {
    if (reply !== undefined) withdraw()
    throw error
  } finally {
    aborted?.removeEventListener('abort', withdraw)
  }
}

/** Returns the names of the queues whose leaders have withheld jobs in the current period. */
function withheldQueuesOf(port: QueuePort): Set<string> {
  const nowMs = port.environment!.monotonicMs()
  if (nowMs >= (withheldQueues.get(port)?.endMs ?? nowMs))
    withheldQueues.set(port, { names: new Set(), endMs: nowMs + WITHHELD_PERIOD_MS })
  return withheldQueues.get(port)!.names
}

function withoutWait(poll: Take): Take {
  return { ...poll, take: { ...poll.take, waitMs: 0 } }
}

/**
 * Reads the large payloads of leased jobs. Jobs whose payloads are unreadable are left out and delayed, so that they
 * use no attempt and do not block the queue. If no job remains, takes others.
 */
async function readableJobs(
  port: QueuePort,
  poll: Take,
  leased: readonly LeasedJob[],
  request: HttpRequest,
  retakeCount = 0,
): Promise<LeasedJob[]> {
  const jobs: LeasedJob[] = []
  const reports: JobReport[] = []
  for (const job of leased) {
    const { id, token } = job
    const payload = await loadValue(port, poll.queue, job.payload, request)
    if (payload.isUnreadable)
      reports.push({ id, token, action: 'release', delayMs: UNREADABLE_DELAY_MS, isSafeToRepeat: true })
    // A large payload is missing if its job has been deleted meanwhile.
    else if (payload.text !== null || !job.payload.large) jobs.push({ ...job, payload })
  }
  if (reports.length === 0) return jobs
  const take = jobs.length === 0 && retakeCount < RETAKES_MAX ? withoutWait(poll).take : undefined
  const next = await submitToQueue(port, { ...poll, reports, take }, 'polled', request)
  return take === undefined ? jobs : readableJobs(port, poll, next.jobs, request, retakeCount + 1)
}

function expectReply<Kind>(reply: JobReply | Rejected, expected: Kind): ReplyOf<Kind> {
  if (isRejected(reply)) failWith(jobsUnavailableProblem(reply))
  if (reply.kind === 'version-conflict') failWith(preconditionFailedResponse(reply.error))
  if (reply.kind === 'job-rejected') failWith(jobProblem(reply.reason, reply.detail))
  if (reply.kind !== expected)
    throw new TypeError(`the job queues replied with ${reply.kind}, not ${expected}`)
  return reply as ReplyOf<Kind>
}
