import { expect, test } from 'vitest'
import { KafkaError } from '../../kafka-client/client-error.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { kafkaErrorResponse } from './kafka-error-response.ts'

test.each([
  ['TOPIC_AUTHORIZATION_FAILED', 403],
  ['CLUSTER_AUTHORIZATION_FAILED', 403],
  ['INVALID_RECORD', 422],
  ['NOT_LEADER_OR_FOLLOWER', 503],
] as const)('the Kafka error %s has the HTTP status %i', (name, status) => {
  expect(kafkaErrorResponse(new KafkaError(ERROR_CODES[name], 'write orders')).status).toBe(status)
})
