import { ProblemError } from '../../../endpoint/http-problem.ts'
import type { Redelivery, RedeliveryResult } from '../../../model/broker/redrive.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { listedRange } from './resolve-replays.ts'
import { StoredMessages } from './stored-messages.ts'
import type { WebhookFacade } from './webhook-facade.ts'

/** Queues the dead letters of a redrive for the webhook that failed. The redrive commits its own progress. */
export async function redeliver(webhooks: WebhookFacade, redelivery: Redelivery): Promise<RedeliveryResult> {
  const { name: id, topic, deadLetterTopic, deadLetterPartition: partition, letters } = redelivery
  const found = await webhooks.get(id)
  if (isRejected(found)) return 'unavailable'
  if (found.kind !== 'webhook') return { reason: `webhook ${id} does not exist` }
  const { webhook } = found.state
  if (!webhook.definition.topics.includes(topic))
    return { reason: `webhook ${id} does not subscribe to topic ${topic}` }
  const messages = new StoredMessages(webhooks, webhook)
  const source = messages.sourceOf({ topic: deadLetterTopic, partition })
  if (source === null) return 'unavailable'
  const positions = letters.map(({ offset }) => ({ topic: deadLetterTopic, partition, offset }))
  const offsets: number[] = []
  try {
    if (positions.length > 0)
      for await (const { offset, record } of messages.deadLetters(positions))
        if (record.topic === topic) offsets.push(offset)
  } catch (error) {
    if (error instanceof ProblemError) return 'unavailable'
    throw error
  }
  const deadLetters = { topic, deadLetterTopic, isOnce: true }
  const replays = [{ source, ...listedRange(offsets), deadLetters }]
  const reply = await webhooks.submit({ kind: 'replay', id, replays }, null)
  if (isRejected(reply) || reply.kind === 'unknown') return 'unavailable'
  if (reply.kind !== 'replayed')
    return {
      reason: `too many records wait for webhook ${id}: run the redrive again when it has delivered them`,
    }
  const skipped = positions.map(({ offset }) => offset).filter((offset) => !offsets.includes(offset))
  if (skipped.length === 0) return 'accepted'
  return {
    skipped,
    reason: `a dead letter of webhook ${id} has a tenant that the webhook does not receive, or no secrets key of this cluster has signed it: restore the tenant or the key, or choose a destination with --to`,
  }
}
