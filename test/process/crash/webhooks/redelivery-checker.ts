import { isAnyBetween, leadershipOf, mayHaveFailedOver } from './delivery-order-checker.ts'
import type { ReceivedRequest, TestedWebhook, WebhookHistory } from './history.ts'

/** Statistics on messages that a webhook received again after accepting them. */
interface Redeliveries {
  readonly count: number
  /** The most redeliveries after one failover. */
  readonly countMax: number
  /** The longest time between the acceptance of a redelivered message and its leader's last request, or 0. */
  readonly uncommittedMs: number
  /** One message for each redelivery that is not allowed. */
  readonly errors: readonly string[]
}

/** A leader that cannot commit its progress for this long must have stopped delivering. */
const UNCOMMITTED_MS_MAX = 5_000

/**
 * Checks that a message was redelivered only if its response was lost, or it was in flight or uncommitted at
 * a failover.
 */
export function checkRedeliveries(history: WebhookHistory, webhook: TestedWebhook): Redeliveries {
  const requests = history.requests.filter((request) => request.webhook === webhook.id)
  const lastMs = new Map(requests.map((request) => [leadershipOf(webhook, request), request.receivedMs]))
  // The broker may have timed out just as the receiver accepted these messages.
  const withoutResponse = new Set<string>()
  for (const { webhook: id, messageId, state } of history.attempts)
    if (id === webhook.id && state === 'no-response') withoutResponse.add(messageId)
  const accepted = new Map<string, ReceivedRequest>()
  const byLeadership = new Map<number, number>()
  const errors: string[] = []
  let uncommittedMs = 0
  for (const request of requests) {
    const before = accepted.get(request.name)
    if (before === undefined) {
      if (request.acceptedAt < Number.POSITIVE_INFINITY) accepted.set(request.name, request)
      continue
    }
    const leadership = leadershipOf(webhook, request)
    byLeadership.set(leadership, (byLeadership.get(leadership) ?? 0) + 1)
    if (withoutResponse.has(request.messageId) || isAnyBetween(history.disconnectTimesMs, before, request))
      continue
    const ms = lastMs.get(leadershipOf(webhook, before))! - before.receivedMs
    const label = `${request.name} for ${webhook.id}`
    if (!mayHaveFailedOver(webhook, before, request)) errors.push(`${label}, from the same broker`)
    else if (ms > UNCOMMITTED_MS_MAX) errors.push(`${label}, accepted ${ms} ms before the failover`)
    uncommittedMs = Math.max(uncommittedMs, ms)
  }
  const counts = [...byLeadership.values()]
  const count = counts.reduce((sum, one) => sum + one, 0)
  return { count, countMax: Math.max(0, ...counts), uncommittedMs, errors }
}
