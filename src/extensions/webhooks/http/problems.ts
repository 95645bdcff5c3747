import { defineProblems, ProblemError } from '../../../endpoint/http-problem.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import { TENANT_WEBHOOKS_MAX } from '../definition.ts'
import type { WebhookReply, WebhookState } from '../state/commands.ts'

const REJECTION_MESSAGES = rejectionMessages(
  'webhooks',
  'the webhook service is overloaded: too many records are waiting to be written to topics',
)

export const webhookProblem = defineProblems({
  'not-found': { status: 404, title: 'Webhook not found' },
  'attempt-not-found': { status: 404, title: 'Webhook delivery attempt not found' },
  'link-not-found': { status: 404, title: 'Portal link not found' },
  'link-expired': { status: 401, title: 'Portal link expired or revoked' },
  'portal-disabled': { status: 409, title: 'The webhook portal is not configured' },
  'tenant-changed': { status: 409, title: 'The tenant of a webhook cannot change' },
  'too-many-changes': { status: 429, title: 'Too many requests' },
  'handshake-rejected': { status: 409, title: 'CloudEvents handshake rejected by the webhook receiver' },
  'owner-denied': { status: 409, title: 'The webhook is paused because its owner lacks a permission' },
  'secrets-unavailable': { status: 409, title: "The webhook's secrets cannot be decrypted" },
  'too-many-webhooks': { status: 409, title: 'Too many webhooks' },
  'too-many-replays': { status: 409, title: 'Too many webhook replays in progress' },
  'precondition-failed': { status: 412, title: 'Precondition failed' },
  'not-ready': { status: 503, title: 'Webhook service unavailable' },
})

/** An error of the webhook API. It ends the request, or fails only one item of a batch. */
export class WebhookError extends ProblemError {
  readonly type: Parameters<typeof webhookProblem>[0]
  readonly detail: string

  constructor(type: Parameters<typeof webhookProblem>[0], detail: string) {
    super(webhookProblem(type, detail))
    this.type = type
    this.detail = detail
  }
}

export function badRequest(detail: string): WebhookError {
  return new WebhookError('bad-request', detail)
}

/** Returns the 503 error for an unavailable webhook state machine or topic. */
export function notReady({ rejected }: Rejected = { rejected: 'unavailable' }): WebhookError {
  return new WebhookError('not-ready', `${REJECTION_MESSAGES[rejected]}: try again`)
}

/**
 * Returns a state machine reply of the expected kind.
 * @throws WebhookError if the reply reports a failure
 */
export function expectReply<Kind extends WebhookReply['kind']>(reply: WebhookReply | Rejected, kind: Kind) {
  if (isRejected(reply)) throw notReady(reply)
  if (reply.kind === kind) return reply as Extract<WebhookReply, { kind: Kind }>
  switch (reply.kind) {
    case 'version-conflict':
      throw new WebhookError('precondition-failed', reply.error)
    case 'too-many':
      throw new WebhookError('too-many-webhooks', `${reply.limit}: delete unused webhooks`)
    case 'too-many-for-tenant':
      throw badRequest(`you can have at most ${TENANT_WEBHOOKS_MAX} endpoints: delete one first`)
    case 'tenant-changed':
      throw new WebhookError(
        'tenant-changed',
        'cannot add, change or remove the tenant of an existing webhook: delete it and create a new one',
      )
    case 'too-many-replays':
      throw new WebhookError(
        'too-many-replays',
        'a webhook can have at most 1000 partition replays (redeliveries of past records) in progress: wait for earlier replays to finish, or replay fewer partitions',
      )
    default:
      throw new WebhookError('not-found', 'no webhook with this name exists')
  }
}

/** Returns the webhook in a state machine reply, or ends the HTTP request with the reply's error. */
export function stateOf(reply: WebhookReply | Rejected): WebhookState {
  return expectReply(reply, 'webhook').state
}
