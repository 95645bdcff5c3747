import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nullableInteger,
  object,
  pageLimit,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { PARTITION_PARAMETERS, TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import { CONFIG_VALUES } from '../config-routes.ts'
import { PAGE_FIELDS, searchQuery } from '../name-page.ts'
import { POSITION_FIELDS } from './log-position.ts'

const { partition } = PARTITION_PARAMETERS
const BROKER_ID = { type: 'integer' } as const
const PARTITION_COUNT = { minimum: 1, maximum: 2 ** 31 - 1 }

const LAYOUT = {
  name: string('The topic name.'),
  internal: boolean('Whether the broker uses the topic for its own state.'),
  partition_count: integer('The number of partitions.'),
  replication_factor: integer('The number of replicas of the first partition.'),
}
const USAGE = {
  record_count: integer(
    'The end offset minus the start offset, which also counts erased or compacted records and transaction markers. Omitted if a partition is unavailable.',
  ),
  size_bytes: integer(
    'The size of one replica on its disk. Omitted if a partition is unavailable, or if you may not describe the cluster.',
  ),
  archived_bytes: nullableInteger(
    'The size of the archived records of a tiered topic, or null if it is unknown. Omitted unless a leader reports that the topic is tiered.',
  ),
}
const HEALTH = {
  offline_count: integer('The number of partitions without a leader.'),
  under_replicated_count: integer('The number of partitions with an out-of-sync replica.'),
}
const CONSUMERS = {
  group_count: integer('The number of groups that consume the topic.'),
  largest_lag: integer('The largest lag of a group in the topic, in offsets.'),
}

export const TOPIC_LIST_QUERY = {
  ...searchQuery('topics'),
  internal: boolean('Include internal topics.', { default: false }),
  details: boolean('Include the optional fields of each topic, which takes longer.', { default: false }),
}

export const TOPIC_SUMMARY = object('TopicSummary', {
  description: 'A topic and its layout.',
  ...withOptional({ ...USAGE, ...HEALTH, ...CONSUMERS }, LAYOUT),
})

export const TOPIC_PAGE = object('TopicPage', {
  description: 'One page of topics.',
  properties: { topics: arrayOf(TOPIC_SUMMARY, 'The topics, sorted by name.'), ...PAGE_FIELDS },
})

export const PARTITION_QUERY = {
  cursor: { ...CURSOR_SCHEMA, pattern: '^\\d{0,10}$' },
  limit: pageLimit('The maximum number of partitions per page.'),
}

const PARTITION = object('TopicPartition', {
  description: 'A partition. The optional fields are omitted while it is unavailable.',
  ...withOptional(
    {
      leader: integer('The broker ID of the leader.'),
      start_offset: integer('The first offset.'),
      end_offset: integer('The high watermark: the offset after the last replicated record.'),
      ...USAGE,
    },
    {
      partition,
      replicas: arrayOf(BROKER_ID, 'The broker IDs of the replicas.'),
      in_sync: arrayOf(BROKER_ID, 'The broker IDs of the in-sync replicas.'),
    },
  ),
})

export const TOPIC = object('Topic', {
  description: 'A topic with one page of its partitions.',
  ...withOptional(USAGE, {
    ...LAYOUT,
    ...HEALTH,
    id: string('The topic ID, which changes if the topic is recreated.'),
    partitions: arrayOf(PARTITION, 'The partitions, in order.'),
    next: NEXT_PAGE_SCHEMA,
  }),
})

export const NEW_TOPIC = exactObject('NewTopic', {
  description: 'A topic to create.',
  properties: {
    name: {
      ...TOPIC_PARAMETERS.topic,
      description: 'Up to 249 letters, digits, dots, hyphens and underscores.',
    },
    partition_count: integer('The number of partitions. Default: `num.partitions`.', PARTITION_COUNT),
    replication_factor: integer('The number of replicas. Default: `default.replication.factor`.', {
      minimum: 1,
      maximum: 32_767,
    }),
    configs: CONFIG_VALUES,
  },
  required: ['name'],
})

export const TOPIC_DELETED = object('TopicDeleted', {
  description: 'The topic was deleted.',
  properties: { deleted: boolean('Always true.') },
})

export const NEW_PARTITION_COUNT = exactObject('PartitionCount', {
  description: 'The new partition count of a topic.',
  properties: { partition_count: integer('The total, including the existing partitions.', PARTITION_COUNT) },
})

export const RECORD_DELETION = exactObject('RecordDeletion', {
  description: 'The records to delete.',
  properties: {
    before: enumOf(
      ['latest', 'offset', 'time'],
      'The position of the first record to keep. `latest` keeps none.',
    ),
    ...POSITION_FIELDS,
    partition: { ...partition, description: 'Delete only from this partition. Default: all partitions.' },
    dry_run: boolean('Count the records without deleting them.', { default: false }),
  },
  required: ['before'],
})

export const DELETED_RECORDS = object('DeletedRecords', {
  description: 'The records that were deleted, or that would be without `dry_run`.',
  properties: { record_count: integer('The total distance by which the start offsets advance.') },
})
