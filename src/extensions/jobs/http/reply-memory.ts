import { ByteBudget } from '../../../base/byte-budget.ts'
import { failWith, recheckAccess } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { LARGE_VALUE_BYTES } from '../../../model/broker/large-values.ts'
import type { JobCommand, JobQuery } from '../state/job-commands.ts'
import { ERROR_MESSAGES_MAX, SCAN_BYTES_MAX } from '../state/job-queries.ts'
import { TAKE_BYTES_MAX } from '../state/leases/allowance.ts'
import { LISTED_WORKERS_MAX, MISSING_HANDLERS_MAX } from '../state/queue-activity.ts'
import { TEXTS_MAX } from '../state/text-table.ts'
import { jobsUnavailableProblem } from './problems.ts'

/** The total size of the replies that one user may await on one broker. */
const USER_BYTES_MAX = 32 * 1024 * 1024
const LIST_ENTRY_BYTES = 1_024
/** The record of a failed attempt has about 22,000 characters at most, and JSON can take 6 bytes for each. */
const ERROR_RECORD_BYTES_MAX = 136 * 1024

const budgets = new WeakMap<object, ByteBudget>()

/**
 * Calls `send` once the largest possible reply to `message` fits in the user's budget. The listener charges a
 * response only when it exists, so small requests could otherwise pile up gigabytes on a queue's leader.
 * @throws ProblemError if the client disconnected or lost its permission while the request waited
 */
export function withReplyMemory<Reply>(
  message: JobCommand | JobQuery,
  request: HttpRequest,
  send: () => Promise<Reply>,
): Promise<Reply> {
  const { traffic } = request
  const bytes = replyBytesMax(message)
  if (bytes === 0 || traffic === undefined) return send()
  if (!budgets.has(traffic)) budgets.set(traffic, new ByteBudget(USER_BYTES_MAX))
  const budget = budgets.get(traffic)!
  if (budget.waitingCount === 0 && budget.usedBytes + bytes <= USER_BYTES_MAX) return budget.run(bytes, send)
  return budget.run(bytes, async () => {
    await traffic.nextSlice(bytes)
    if (request.aborted.aborted) failWith(jobsUnavailableProblem({ rejected: 'overloaded' }))
    const operation = message.kind === 'show-activity' ? 'describe' : 'read'
    const denial =
      'queue' in message && recheckAccess(request, { operation, type: 'queue', name: message.queue })
    return denial ? failWith(denial) : send()
  })
}

/** Returns 0 for a small reply, for a large value, which has its own budget, and for a long poll: see `LONG_POLL_BYTES_MAX`. */
function replyBytesMax(message: JobCommand | JobQuery): number {
  switch (message.kind) {
    case 'poll':
      // `countMax` is no bound, because a repeated request returns the leases of the first.
      return message.take?.waitMs === 0 ? TAKE_BYTES_MAX : 0
    case 'show-job':
      return 2 * LARGE_VALUE_BYTES
    case 'show-activity':
      return (TEXTS_MAX + LISTED_WORKERS_MAX * (1 + MISSING_HANDLERS_MAX)) * LIST_ENTRY_BYTES
    case 'list-errors':
      return ERROR_MESSAGES_MAX * ERROR_RECORD_BYTES_MAX
    case 'list-jobs':
      return message.limit * LIST_ENTRY_BYTES + (message.values ? SCAN_BYTES_MAX + LARGE_VALUE_BYTES : 0)
    case 'list-queues':
      return message.page.limit * LIST_ENTRY_BYTES
    default:
      return 0
  }
}
