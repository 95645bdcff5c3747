import { WEBHOOK_ATTEMPTS_TOPIC } from '../../../../src/extensions/webhooks/attempts-topic.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import type { ConsumedRecord } from '../../../../src/kafka-client/record.ts'
import { readCommittedRecords } from '../committed-records.ts'
import type { DeadLetter, LoggedAttempt, WebhookHistory, WrittenRecord } from './history.ts'

/** Reads the source topic, the attempts topic and the dead letter topic. */
export async function readTopics(
  cluster: Cluster,
  topic: string,
): Promise<Pick<WebhookHistory, 'written' | 'attempts' | 'deadLetters'>> {
  const [written, attempts, deadLetters] = await Promise.all([
    readAll(cluster, topic, writtenRecord),
    readAll(cluster, WEBHOOK_ATTEMPTS_TOPIC, parseAttempt),
    readAll(cluster, `${topic}.dlq`, parseDeadLetter),
  ])
  return { written, attempts: attempts.filter((attempt) => attempt !== null), deadLetters }
}

async function readAll<Item>(
  cluster: Cluster,
  topic: string,
  parse: (record: ConsumedRecord) => Item,
): Promise<Item[]> {
  return [...(await readCommittedRecords(cluster, topic, parse)).values()].flat()
}

function writtenRecord({ key, value, partition, offset }: ConsumedRecord): WrittenRecord {
  return { name: String(value), key: String(key), partition, offset }
}

/** Returns null for an attempt that received a response but was not final. */
function parseAttempt({ value }: ConsumedRecord): LoggedAttempt | null {
  const logged = JSON.parse(String(value)) as LoggedAttempt & {
    readonly message: string
    readonly state: string
    readonly error?: string
  }
  const { webhook, message: messageId, partition, offset } = logged
  const isFinal = logged.state === 'delivered' || logged.state === 'dead'
  const state = isFinal ? logged.state : logged.error === undefined ? null : 'no-response'
  return state === null ? null : { webhook, messageId, partition, offset, state }
}

function parseDeadLetter({ value, headers }: ConsumedRecord): DeadLetter {
  const header = (name: string): string => String(headers.find(({ key }) => key === name)?.value)
  return {
    webhook: header('webhook-endpoint'),
    messageId: header('webhook-id'),
    name: String(value),
    topic: header('__connect.errors.topic'),
    partition: Number(header('__connect.errors.partition')),
    offset: Number(header('__connect.errors.offset')),
  }
}
