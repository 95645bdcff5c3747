import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { schedulerProblem, unwrap } from '../../scheduler/http/problems.ts'
import { MACHINE_KEY, type SchedulerFacade } from '../../scheduler/http/scheduler-facade.ts'
import type { SchedulerCommand, SchedulerQuery, SchedulerReply } from '../../scheduler/state/commands.ts'
import type { JobCommand, JobQuery, JobReply } from '../state/job-commands.ts'
import { queueNotFound } from '../state/job-queues.ts'
import { withReplyMemory } from './reply-memory.ts'

type Port = RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>
type ReplyOf<Kind> = Extract<JobReply, { readonly kind: Kind }>

/**
 * The interface through which HTTP handlers reach the job queues in the scheduler's state machine. Each method
 * resolves to a reply of the `expected` kind, or ends the HTTP request with an error.
 */
export class QueueFacade {
  readonly port: Port
  readonly schedules: SchedulerFacade

  constructor(port: Port, schedules: SchedulerFacade) {
    this.port = port
    this.schedules = schedules
  }

  async submit<Kind extends JobReply['kind']>(
    command: JobCommand,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    // A command for a missing queue must not create the service's topic.
    if (command.kind !== 'put-queue' && (await this.port.isUnused()))
      return expectReply(emptyReply(command), expected)
    const send = () => this.port.submit(MACHINE_KEY, command, request)
    return expectReply(await withReplyMemory(command, request, send), expected)
  }

  async query<Kind extends JobReply['kind']>(
    query: JobQuery,
    expected: Kind,
    request: HttpRequest,
  ): Promise<ReplyOf<Kind>> {
    if (await this.port.isUnused()) return expectReply(emptyReply(query), expected)
    const send = () => this.port.query(MACHINE_KEY, query, request)
    return expectReply(await withReplyMemory(query, request, send), expected)
  }
}

/** Returns the reply of a scheduler that has no queues. */
function emptyReply(request: JobCommand | JobQuery): JobReply {
  if (request.kind === 'list-queues') return { kind: 'queues', states: [], hasMore: false }
  return queueNotFound(request.queue)
}

function expectReply<Kind>(result: SchedulerReply | Rejected, expected: Kind): ReplyOf<Kind> {
  const reply = unwrap(result)
  if (reply.kind === 'version-conflict') failWith(preconditionFailedResponse(reply.error))
  if (reply.kind === 'job-rejected') failWith(schedulerProblem(reply.reason, reply.detail))
  if (reply.kind !== expected)
    throw new TypeError(`the scheduler replied with ${reply.kind}, not ${expected}`)
  return reply as ReplyOf<Kind>
}
