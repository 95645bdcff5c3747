import { boolean } from '../../base/options.ts'
import type { RecordFormat, SourceOption } from '../../model/service-topic-option.ts'
import { type IncrementErrorKind, validateIncrements } from './counter-increment.ts'
import { SKETCH_UPDATES_MAX } from './counter-sketch-headers.ts'

const messages: RecordFormat<IncrementErrorKind>['messages'] = {
  'invalid-counter-name': {
    batch: 'records in a topic with counter.enable must have a counter name as their key',
    record: 'the record key must be a counter name: 1 to 200 characters, with no control characters',
  },
  'invalid-counter-amount': {
    batch: 'records in a topic with counter.enable must specify an integer increment',
    record:
      'the counter.incr header (or the record value, if the header is absent) must be a 64-bit integer such as +1',
  },
  'invalid-sketch-header': {
    batch: 'a record in a topic with counter.enable has an invalid counter.topk or counter.value header',
    record:
      'the counter.topk header must be 1 to 200 characters, and counter.value must be a number between -1e15 and 1e15',
  },
  'too-many-sketch-headers': {
    batch: `records in a topic with counter.enable can have at most ${SKETCH_UPDATES_MAX} counter.uniq, counter.topk and counter.value headers`,
    record: `the record has more than ${SKETCH_UPDATES_MAX} counter.uniq, counter.topk and counter.value headers`,
  },
}

/** The topic config that makes each record of the topic increment a counter. */
export const COUNTER_ENABLE: SourceOption = {
  name: 'counter.enable',
  definition: boolean(
    'false',
    "Treats each record of the topic as an increment of one of the broker's built-in counters. The record's key names the counter, and the topic name is the counter namespace.",
  ),
  // `read` is required because counters reveal record keys and values.
  permissions: (topic) => [
    { operation: 'read', type: 'topic', name: topic },
    { operation: 'write', type: 'counter', name: topic },
  ],
  // Compaction waits for the counter service only while the config is enabled.
  alreadyCompactedError:
    'counter.enable cannot be turned on for an existing compacted topic, because compaction may have removed increments: set it when you create the topic, or set cleanup.policy=delete first to count the records that remain',
  records: { check: validateIncrements, messages },
}
