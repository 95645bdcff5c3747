/**
 * Schemas of the private APIs with which a redrive reaches only the reader that failed (ADR 71). Apache Kafka does
 * not have them. A broker advertises them only to the CLI, the admin API and links.
 */

import { array, bool, int16, int32, int64, message, responseTo, string } from '../schema.ts'

const PRIVATE = { kind: 'request', versions: '0', flexible: '0+' } as const

const outcome = { errorCode: int16(), errorMessage: string({ nullable: true }) }

// Sent to the leader of the source partition for a share group, and to any broker for a webhook.
export const RedriveDeadLettersRequest = message({
  ...PRIVATE,
  name: 'RedriveDeadLetters',
  key: 1010,
  fields: {
    isShareGroup: bool(),
    name: string(),
    topic: string(),
    // Only for a share group.
    partition: int32(),
    deadLetterTopic: string(),
    deadLetterPartition: int32(),
    letters: array().of({ offset: int64(), sourceOffset: int64() }),
  },
})

export const RedriveDeadLettersResponse = responseTo(RedriveDeadLettersRequest, {
  ...outcome,
  // The offsets of the dead letters that stay pending, and why.
  skipped: array().of(int64()),
  reason: string(),
})

export const ListTopicServicesRequest = message({
  ...PRIVATE,
  name: 'ListTopicServices',
  key: 1011,
  fields: { topic: string() },
})

export const ListTopicServicesResponse = responseTo(ListTopicServicesRequest, {
  ...outcome,
  // The built-in services that read the topic.
  services: array().of(string()),
})
