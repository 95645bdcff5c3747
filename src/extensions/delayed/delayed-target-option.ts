import { string } from '../../base/options.ts'
import { DELIVER_AFTER, DELIVER_AT } from '../../model/formats/delay-headers.ts'
import { autoCreatedTopicPermissions } from '../../model/security/owner.ts'
import { fencedTargetError } from '../../model/security/service-permissions.ts'
import type { RecordFormat, SourceOption, TopicCatalog } from '../../model/service-topic-option.ts'
import {
  DELAYED_RECORD_BYTES_MAX,
  type DelayedRecordErrorKind,
  validateDelayedRecords,
} from './delay-header-parser.ts'

const messages: RecordFormat<DelayedRecordErrorKind>['messages'] = {
  'invalid-delivery-time': {
    batch:
      'invalid delivery time for a delay topic: deliver-at must be a timestamp such as 2030-01-31T08:00:00Z or Unix milliseconds (not seconds), and deliver-after a duration such as PT30S or 30s, up to the year 9999 (both are record headers)',
    record:
      'the record header deliver-at must be Unix milliseconds (not seconds) or a timestamp such as 2030-01-31T08:00:00Z, and deliver-after must be a duration such as PT30S or 30s',
  },
  'misspelled-delay-header': {
    batch:
      'a record for a delay topic has a header that looks like a misspelling of deliver-at or deliver-after; correct the name, or add deliver-after=0 to deliver the record immediately',
    record: 'the record has no deliver-at or deliver-after header, but one with a similar name',
  },
  'too-large-to-delay': {
    batch: `records in a delay topic can be at most ${DELAYED_RECORD_BYTES_MAX} bytes uncompressed (a delay topic is one with delayed.target)`,
    record: `the record is larger than ${DELAYED_RECORD_BYTES_MAX} bytes, the limit for delayed delivery`,
  },
  'invalid-schedule-id': {
    batch:
      'the schedule-id header of a record in a delay topic (one with delayed.target) must be 1 to 200 bytes with no slashes',
    record:
      'the record header schedule-id must be 1 to 200 bytes of text with no slashes or control characters, and must not be . or ..',
  },
}

/** The topic config that makes a topic a delay topic, and names the topic that receives its records. */
export const DELAYED_TARGET: SourceOption = {
  name: 'delayed.target',
  definition: string(
    '',
    'Makes this topic a delay topic. Each record is delivered to the named target topic at the time in its deliver-at or deliver-after header.',
  ),
  permissions: (topic, target) => [
    { operation: 'read', type: 'topic', name: topic },
    ...(target === undefined ? [] : [{ operation: 'write', type: 'topic', name: target } as const]),
    ...autoCreatedTopicPermissions(delayDeadLetterTopic(topic)),
  ],
  validate: validateTarget,
  isHiddenFromPatterns: true,
  compactionError:
    'delayed.target cannot be combined with cleanup.policy=compact: compaction would delete records before they are delivered to the target topic',
  records: { check: validateDelayedRecords, messages, headers: [DELIVER_AT, DELIVER_AFTER] },
}

/** Returns the name of a delay topic's dead-letter topic. */
export function delayDeadLetterTopic(delayTopic: string): string {
  return `${delayTopic}.dlq`
}

function validateTarget(name: string, target: string, topics: TopicCatalog): string | null {
  const error = topics.validateName(target)
  if (error !== null) return `delayed.target: ${error}`
  if (topics.isReserved(target))
    return `delayed.target cannot be ${target}: only brokers can write to that internal topic`
  // An unchanged target is accepted, so that the other configs of a paused delay topic can be changed.
  const fenceError =
    target === topics.currentValue(name)
      ? null
      : fencedTargetError(DELAYED_TARGET.permissions(name, target), topics.requiresFence)
  if (fenceError !== null) return `delayed.target: ${fenceError}`
  const path = [name]
  for (let next: string | undefined = target; next !== undefined; next = topics.currentValue(next)) {
    // The client may not be allowed to describe the topics after the target.
    if (next === name || next === target) path.push(next)
    else path[2] = '...'
    if (next === name)
      return `delayed.target would create a delivery loop between topics: ${path.join(' -> ')}`
  }
  return null
}
