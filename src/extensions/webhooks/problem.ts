import { problemsOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import { refusalTexts } from '../../machine/system/refusal-texts.ts'
import type { WebhookReply } from './webhook-command.ts'

const REFUSALS = refusalTexts(
  'webhooks',
  'the webhook service is overloaded: too many records are waiting to be written to topics',
)

const KINDS = {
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

/** The reason why a request can't be carried out. */
export interface Fault {
  readonly fault: keyof typeof KINDS
  readonly detail: string
}

const problem = problemsOf(KINDS)

/** The answer for a problem with webhooks. */
export function problemAnswer({ fault, detail }: Fault): HttpAnswer {
  return problem(fault, detail)
}

export function statusOf({ fault }: Fault): number {
  return KINDS[fault].status
}

export function malformed(detail: string): Fault {
  return { fault: 'bad-request', detail }
}

/** The fault where a machine, or a topic, could not be asked. */
export function notReady({ refused }: Refused = { refused: 'unavailable' }): Fault {
  return { fault: 'not-ready', detail: `${REFUSALS[refused]}: try again` }
}

/** The reply of a machine that shows the webhook as it is now. */
export type ShownReply = Extract<WebhookReply, { kind: 'webhook' }>

/** The webhook that a machine shows, or why it does not. */
export function shownIn(reply: WebhookReply | Refused): ShownReply | Fault {
  return !isRefused(reply) && reply.kind === 'webhook' ? reply : faultIn(reply)
}

/** Like `shownIn`, for requests that send something to the webhook. These need the owner's permissions too. */
export function permittedIn(reply: WebhookReply | Refused): ShownReply | Fault {
  const shown = shownIn(reply)
  const denial = 'fault' in shown ? undefined : shown.state.denial
  return denial === undefined ? shown : { fault: 'owner-denied', detail: denial }
}

/** The reason why a machine has not done what it was asked for. */
export function faultIn(reply: WebhookReply | Refused): Fault {
  if (isRefused(reply)) return notReady(reply)
  switch (reply.kind) {
    case 'changed':
      return { fault: 'precondition-failed', detail: reply.fault }
    case 'too-many':
      return {
        fault: 'too-many-webhooks',
        detail: `${reply.limit}: delete unused webhooks`,
      }
    case 'too-many-replays':
      return {
        fault: 'too-many-replays',
        detail:
          'a webhook can have at most 1000 partition replays (redeliveries of past records) in progress: wait for earlier replays to finish, or replay fewer partitions',
      }
    default:
      return { fault: 'not-found', detail: 'no webhook with this name exists' }
  }
}
