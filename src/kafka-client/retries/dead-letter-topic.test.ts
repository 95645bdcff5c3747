import { expect, it } from 'vitest'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { Cluster } from '../cluster.ts'
import { impliedDestinations } from './dead-letter-topic.ts'

it.each([
  ['NONE', ['billing.retry']],
  ['TOPIC_AUTHORIZATION_FAILED', ['billing.retry']],
  ['UNKNOWN_TOPIC_OR_PARTITION', ['billing', 'billing.retry']],
] as const)('if the retry topic is described with %s, a redrive may write to %j', async (error, expected) => {
  const cluster = { describeTopics: async () => [{ errorCode: ERROR_CODES[error] }] } as unknown as Cluster
  expect(await impliedDestinations(cluster, 'billing.dlq')).toEqual(expected)
})
