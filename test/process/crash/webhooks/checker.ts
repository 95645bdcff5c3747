import { type Violation, Violations } from '../violations.ts'
import { outOfOrder } from './delivery-order-checker.ts'
import type {
  DeadLetter,
  LoggedAttempt,
  ReceivedRequest,
  TestedWebhook,
  WebhookHistory,
  WrittenRecord,
} from './history.ts'
import { checkRedeliveries } from './redelivery-checker.ts'

type Rule =
  | 'unwritten'
  | 'phantom'
  | 'id-mismatch'
  | 'lost'
  | 'repeated'
  | 'inverted'
  | 'not-logged'
  | 'logged-twice'
  | 'wrong-state-logged'
  | 'wrong-dead-letter'

/** The violations and statistics of a webhook run. */
export interface WebhookCheckResult {
  readonly violations: readonly Violation<Rule>[]
  /**
   * The number of redeliveries of accepted messages, for example because a leader died before committing its
   * progress.
   */
  readonly repeated: number
  /** The most redeliveries to one webhook after one failover. */
  readonly repeatedMax: number
  /** The longest time between the acceptance of a redelivered message and its leader's last request. */
  readonly uncommittedMs: number
  readonly accepted: number
  readonly dead: number
}

/** Everything observed about the delivery of one record to one webhook. */
interface Message {
  readonly webhook: TestedWebhook
  readonly record: WrittenRecord
  readonly requests: ReceivedRequest[]
  readonly attempts: LoggedAttempt[]
  readonly deadLetters: DeadLetter[]
}

/**
 * Checks the received requests, logged attempts and dead letters against the source topic. Each message must
 * be accepted or dead-lettered in order, keep one id, and have one logged outcome. It may be redelivered only
 * after a failover or a lost response.
 */
export function checkWebhookHistory(history: WebhookHistory): WebhookCheckResult {
  const violations = new Violations<Rule>()
  const { report } = violations
  const messages = messagesOf(history, report)
  const ids = new Map<string, string>()
  const counts = { repeated: 0, repeatedMax: 0, uncommittedMs: 0, accepted: 0, dead: 0 }
  for (const message of messages.values()) {
    checkIds(message, ids, report)
    checkOutcome(message, history.topic, report)
    if (message.deadLetters.length > 0) counts.dead++
    else if (message.requests.some(isAccepted)) counts.accepted++
  }
  for (const webhook of history.webhooks) {
    for (const detail of outOfOrder(history, webhook)) report('inverted', detail)
    const { count, countMax, uncommittedMs, errors } = checkRedeliveries(history, webhook)
    for (const detail of errors) report('repeated', detail)
    counts.repeated += count
    counts.repeatedMax = Math.max(counts.repeatedMax, countMax)
    counts.uncommittedMs = Math.max(counts.uncommittedMs, uncommittedMs)
  }
  return { violations: violations.list(), ...counts }
}

type Report = (rule: Rule, detail: string) => void

/** Groups the history by webhook and record name. */
function messagesOf(history: WebhookHistory, report: Report): ReadonlyMap<string, Message> {
  const { acknowledged, written, webhooks, requests, attempts, deadLetters } = history
  const names = new Map(written.map(({ name, partition, offset }) => [`${partition} ${offset}`, name]))
  const isWritten = new Set(names.values())
  for (const name of acknowledged) if (!isWritten.has(name)) report('unwritten', `${name} was acknowledged`)
  const messages = new Map<string, Message>()
  for (const webhook of webhooks)
    for (const record of written)
      messages.set(`${webhook.id} ${record.name}`, {
        webhook,
        record,
        requests: [],
        attempts: [],
        deadLetters: [],
      })
  const findMessage = (webhook: string, name: string | undefined, label: string): Message | undefined => {
    const message = messages.get(`${webhook} ${name}`)
    if (message === undefined) report('phantom', `${label} of ${name} for ${webhook}`)
    return message
  }
  for (const request of requests)
    findMessage(request.webhook, request.name, 'a request')?.requests.push(request)
  for (const attempt of attempts)
    findMessage(
      attempt.webhook,
      names.get(`${attempt.partition} ${attempt.offset}`),
      'an attempt',
    )?.attempts.push(attempt)
  for (const letter of deadLetters)
    findMessage(letter.webhook, letter.name, 'a dead letter')?.deadLetters.push(letter)
  return messages
}

/**
 * Checks that each record delivered to a webhook keeps one unique message id. `ids` maps message ids to
 * record names, and record names to message ids.
 */
function checkIds(
  { record, requests, attempts, deadLetters }: Message,
  ids: Map<string, string>,
  report: Report,
): void {
  for (const { messageId } of [...requests, ...attempts, ...deadLetters]) {
    const id = ids.get(record.name) ?? messageId
    const name = ids.get(messageId) ?? record.name
    if (id !== messageId) report('id-mismatch', `${record.name} has the ids ${id} and ${messageId}`)
    if (name !== record.name) report('id-mismatch', `${messageId} identifies both ${name} and ${record.name}`)
    ids.set(record.name, id)
    ids.set(messageId, name)
  }
}

function checkOutcome(
  { webhook, record, requests, attempts, deadLetters }: Message,
  topic: string,
  report: Report,
): void {
  const finalAttempts = attempts.filter(({ state }) => state !== 'no-response')
  const label = `${record.name} (${record.partition}, ${record.offset}) for ${webhook.id}`
  const wasAccepted = requests.some(isAccepted)
  if (!wasAccepted && deadLetters.length === 0) report('lost', `${label}, sent ${requests.length} times`)
  if (finalAttempts.length === 0) report('not-logged', label)
  if (finalAttempts.length > 1 || deadLetters.length > 1)
    report(
      'logged-twice',
      `${label}: ${finalAttempts.map(({ state }) => state)}, ${deadLetters.length} dead letters`,
    )
  const isDead = finalAttempts.some(({ state }) => state === 'dead')
  if (
    finalAttempts.length > 0 &&
    (isDead ? deadLetters.length === 0 : !wasAccepted || deadLetters.length > 0)
  )
    report('wrong-state-logged', `${label} is logged as ${finalAttempts[0]!.state}`)
  for (const letter of deadLetters)
    if (letter.topic !== topic || letter.partition !== record.partition || letter.offset !== record.offset)
      report(
        'wrong-dead-letter',
        `${label} has the source headers ${letter.topic}, ${letter.partition}, ${letter.offset}`,
      )
}

function isAccepted({ acceptedAt }: ReceivedRequest): boolean {
  return acceptedAt < Number.POSITIVE_INFINITY
}
