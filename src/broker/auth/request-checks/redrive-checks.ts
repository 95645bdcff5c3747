import { redriveGroupId } from '../../../model/formats/dead-letter-topics.ts'
import {
  chainChecks,
  type RequestChecks,
  requirePermission,
  TOPIC,
  TRANSACTIONAL_ID,
} from './request-check.ts'

/**
 * The authorization checks for the private APIs of redrives. A redelivery needs the permissions with which the
 * client could read the record and write it to its source topic again.
 */
export const REDRIVE_CHECKS = {
  RedriveDeadLetters: chainChecks<'RedriveDeadLetters'>(
    requirePermission(TRANSACTIONAL_ID.write, ({ deadLetterTopic }) => redriveGroupId(deadLetterTopic)),
    requirePermission(TOPIC.read, (request) =>
      request.isShareGroup ? request.topic : request.deadLetterTopic,
    ),
    requirePermission(TOPIC.write, ({ topic }) => topic),
  ),
  ListTopicServices: requirePermission<'ListTopicServices'>(TOPIC.describe, ({ topic }) => topic),
} satisfies RequestChecks
