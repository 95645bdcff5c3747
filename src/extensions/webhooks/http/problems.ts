import { defineProblems, failWith, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import type { WebhookReply, WebhookState } from '../state/commands.ts'

const REJECTION_MESSAGES = rejectionMessages(
  'webhooks',
  'the webhook service is overloaded: too many records are waiting to be written to topics',
)

const PROBLEM_TYPES = {
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Webhook not found' },
  'handshake-rejected': { status: 409, title: 'CloudEvents handshake rejected by the webhook receiver' },
  'owner-denied': { status: 409, title: 'The webhook is paused because its owner lacks a permission' },
  'secrets-unavailable': { status: 409, title: "The webhook's secrets cannot be decrypted" },
  'too-many-webhooks': { status: 409, title: 'Too many webhooks' },
  'too-many-replays': { status: 409, title: 'Too many webhook replays in progress' },
  'precondition-failed': { status: 412, title: 'Precondition failed' },
  'not-ready': { status: 503, title: 'Webhook service unavailable' },
} as const

/** An error of the webhook API, before it is converted to an RFC 9457 response. */
export interface WebhookProblem {
  readonly problemType: keyof typeof PROBLEM_TYPES
  readonly detail: string
}

export const webhookProblem = defineProblems(PROBLEM_TYPES)

/** Builds the RFC 9457 error response for a webhook API error. */
export function webhookProblemResponse({ problemType, detail }: WebhookProblem): ProblemResponse {
  return webhookProblem(problemType, detail)
}

export function webhookProblemStatus({ problemType }: WebhookProblem): number {
  return PROBLEM_TYPES[problemType].status
}

export function badRequest(detail: string): WebhookProblem {
  return { problemType: 'bad-request', detail }
}

/** Returns the 503 problem for an unavailable webhook state machine or topic. */
export function notReady({ rejected }: Rejected = { rejected: 'unavailable' }): WebhookProblem {
  return { problemType: 'not-ready', detail: `${REJECTION_MESSAGES[rejected]}: try again` }
}

/** A state machine reply that contains the current state of one webhook. */
export type WebhookStateReply = Extract<WebhookReply, { kind: 'webhook' }>

/** Returns a state machine reply if it contains a webhook, and otherwise converts it to an API error. */
export function webhookOrProblem(reply: WebhookReply | Rejected): WebhookStateReply | WebhookProblem {
  return !isRejected(reply) && reply.kind === 'webhook' ? reply : problemFromReply(reply)
}

/** Converts a failure reply of the webhook state machine to an API error. */
export function problemFromReply(reply: WebhookReply | Rejected): WebhookProblem {
  if (isRejected(reply)) return notReady(reply)
  switch (reply.kind) {
    case 'version-conflict':
      return { problemType: 'precondition-failed', detail: reply.error }
    case 'too-many':
      return {
        problemType: 'too-many-webhooks',
        detail: `${reply.limit}: delete unused webhooks`,
      }
    case 'too-many-replays':
      return {
        problemType: 'too-many-replays',
        detail:
          'a webhook can have at most 1000 partition replays (redeliveries of past records) in progress: wait for earlier replays to finish, or replay fewer partitions',
      }
    default:
      return { problemType: 'not-found', detail: 'no webhook with this name exists' }
  }
}

/** Returns a result, or ends the HTTP request if the result is an error. */
export function unwrap<Result extends object>(result: Result | WebhookProblem): Result {
  return 'problemType' in result ? failWith(webhookProblemResponse(result)) : result
}

/** Returns the webhook in a state machine reply, or ends the HTTP request with the reply's error. */
export function stateOf(reply: WebhookReply | Rejected): WebhookState {
  return unwrap(webhookOrProblem(reply)).state
}
