import {
  arrayOf,
  boolean,
  enumOf,
  exactObject,
  integer,
  nullableString,
  object,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { GROUP_TYPES } from '../../../kafka-client/admin/group-membership.ts'
import { PARTITION_PARAMETERS } from '../../http/record-schemas.ts'
import { PAGE_FIELDS, searchQuery } from '../name-page.ts'
import { POSITION_FIELDS } from '../topics/log-position.ts'

/** The maximum length of a list of partitions in a request, and in the description of a group. */
export const PARTITIONS_MAX = 1_000
/** The maximum number of topic names in the summary of a group. */
export const TOPICS_MAX = 20

const { topic, partition } = PARTITION_PARAMETERS
const LIST_SIZE = { minItems: 1, maxItems: PARTITIONS_MAX }
const committed_offset = integer(
  'The committed offset, or the start offset of a share group. Omitted if there is none.',
)

export const GROUP_PARAMETERS = {
  group: string('The percent-encoded group ID, or its `key` from the list of groups.', {
    minLength: 1,
    maxLength: 8_000,
  }),
}

export const GROUP_LIST_QUERY = {
  ...searchQuery('groups'),
  topic: { ...topic, description: 'Return only the groups that consume this topic, and their lag in it.' },
  type: enumOf(GROUP_TYPES, 'Return only the groups of this type.'),
  sort: enumOf(['name', 'lag'], 'With `lag`, return a single page of the groups that lag most.', {
    default: 'name',
  }),
  details: boolean('Include the optional fields of each group, which takes longer.', { default: false }),
}

const IDENTITY = {
  id: string('The group ID.'),
  key: string(
    'The name of the group in URLs. It equals `id`, unless the ID is very long or is not a valid path segment.',
  ),
  type: enumOf(GROUP_TYPES, 'The group protocol. A `share` group is a work queue.'),
  state: string(
    'The Kafka group state: `Stable`, `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Assigning`, `Reconciling` or `NotReady`.',
  ),
}
const MEMBERSHIP = {
  member_count: integer('The number of members.'),
  partition_count: integer('The number of partitions in the topics that the group consumes.'),
  topics: arrayOf({ type: 'string' }, `The first ${TOPICS_MAX} topics of those partitions.`),
}
const LAG = {
  lag: integer(
    'The number of unprocessed offsets in available partitions, without deleted ones. Without a committed offset, the whole partition counts. Omitted if unknown.',
  ),
  lag_ms: integer(
    'The age of the oldest of those records, measured in the partitions that lag most. Requires `read` on the topic. Omitted if unknown.',
  ),
  lost: integer('The number of offsets that were deleted before the group committed them. Omitted if 0.'),
}
const TOTAL_LAG = {
  ...LAG,
  unknown_lag_count: integer(
    'The number of partitions whose lag is unknown. If present, `lag` is a lower bound.',
  ),
}

export const GROUP_PAGE = object('GroupPage', {
  description: 'One page of consumer groups.',
  properties: {
    groups: arrayOf(
      object('GroupSummary', {
        description: 'A consumer group.',
        ...withOptional({ ...MEMBERSHIP, ...TOTAL_LAG }, IDENTITY),
      }),
      'The groups.',
    ),
    complete: boolean(
      'False if groups may be missing, because a coordinator or a partition was unavailable.',
    ),
    ...PAGE_FIELDS,
  },
})

const ASSIGNMENT = object('AssignedTopic', {
  description: 'The partitions of one topic that a member consumes.',
  properties: {
    topic: string('The topic name.'),
    partitions: arrayOf({ type: 'integer' }, 'The partition numbers.'),
  },
})

const names = (description: string) => arrayOf({ type: 'string' }, description)

const TASKS = object('StreamsTasks', {
  description: 'The current or target tasks of a member of a streams group, named `SUBTOPOLOGY_PARTITION`.',
  properties: {
    active: names('The tasks that process records.'),
    standby: names('The tasks that only replicate state.'),
  },
})

const SUBTOPOLOGY = object('Subtopology', {
  description: 'One part of a Kafka Streams topology.',
  properties: {
    id: string('The subtopology ID.'),
    sources: names('The topics that it reads, including repartition topics.'),
    repartition_sinks: names('The repartition topics that it writes.'),
    changelogs: names('The changelog topics of its state stores.'),
  },
})

const OPTIONAL_MEMBER_FIELDS = {
  lag: integer('The total lag of the assigned partitions. Omitted if unknown.'),
  epoch: integer(
    'The member epoch, or -2 for a static member that has left temporarily. Omitted in a classic group.',
  ),
  target_assignment: arrayOf(
    ASSIGNMENT,
    'In a group of type `consumer`, the partitions after the current rebalance.',
  ),
  subscribed_regex: string(
    'The pattern of topic names that the member subscribes to, if the broker resolves it.',
  ),
  classic: boolean('In a group of type `consumer`, whether the member still uses the classic protocol.'),
  process_id: string('In a streams group, the ID of the application instance.'),
  tasks: TASKS,
  target_tasks: TASKS,
}

const GROUP_FIELDS_BY_TYPE = {
  epoch: integer(
    'The group epoch, which increases when members or topics change. Omitted for a classic group.',
  ),
  assignment_epoch: integer('The group epoch for which the target assignment was computed.'),
  topology: arrayOf(SUBTOPOLOGY, 'The topology of a streams group.'),
}

const MEMBER = object('GroupMember', {
  description: 'A consumer in a group.',
  ...withOptional(OPTIONAL_MEMBER_FIELDS, {
    id: string('The member ID.'),
    instance_id: nullableString('The `group.instance.id` of a static member.'),
    client_id: string('The client ID.'),
    host: string('The IP address of the client.'),
    assignment: arrayOf(ASSIGNMENT, 'The assigned partitions, by topic.'),
  }),
})

const PARTITION = object('GroupPartition', {
  description: 'The progress of a group in one partition.',
  ...withOptional(
    {
      committed_offset,
      end_offset: integer('The high watermark. Omitted if the partition is unavailable.'),
      member_id: string(
        'The member that consumes the partition, or one of them in a share group. Omitted if there is none.',
      ),
      ...LAG,
    },
    PARTITION_PARAMETERS,
  ),
})

export const GROUP = object('Group', {
  description: 'A consumer group with its members and lag.',
  ...withOptional(
    { ...TOTAL_LAG, ...GROUP_FIELDS_BY_TYPE },
    {
      ...IDENTITY,
      ...MEMBERSHIP,
      assignor: string(
        'The assignment strategy. Empty for a streams group, and for a classic group that is not stable.',
      ),
      members: arrayOf(MEMBER, 'The members.'),
      partitions: arrayOf(
        PARTITION,
        `The partitions. If there are more than ${PARTITIONS_MAX}, those that lag most.`,
      ),
    },
  ),
})

const SELECTION = exactObject('TopicSelection', {
  description: 'Some or all partitions of a topic.',
  properties: { topic, partitions: arrayOf(partition, 'The partition numbers. Default: all.', LIST_SIZE) },
  required: ['topic'],
})

const OFFSET = exactObject('PartitionOffset', {
  description: 'An offset in one partition.',
  properties: { topic, partition, offset: { ...POSITION_FIELDS.offset, description: 'The offset.' } },
})

export const OFFSET_RESET = exactObject('OffsetReset', {
  description: 'The new position of a group.',
  properties: {
    to: enumOf(
      ['earliest', 'latest', 'committed', 'offset', 'time', 'group', 'offsets'],
      'The position. The last four require the field of the same name.',
    ),
    shift: integer('A signed number to add to the position `earliest`, `latest` or `committed`.'),
    ...POSITION_FIELDS,
    group: { ...GROUP_PARAMETERS.group, description: 'The ID of the group whose offsets to copy.' },
    offsets: arrayOf(OFFSET, 'The offsets to commit.', LIST_SIZE),
    topics: arrayOf(
      SELECTION,
      'The partitions to reset. Default: those in `group` or `offsets`, or else all topics with committed offsets.',
      LIST_SIZE,
    ),
    share: boolean('If the group does not exist, create it as a share group. Fail if it has another type.'),
    dry_run: boolean('Return the new offsets without committing them. The group may be active.', {
      default: false,
    }),
  },
  required: ['to'],
})

const PLANNED_OFFSET = object('PlannedOffset', {
  description: 'The old and the new offset in one partition.',
  ...withOptional(
    { committed_offset },
    {
      topic,
      partition,
      new_offset: integer('The new offset.'),
      lag: integer('The lag at the new offset.'),
      skipped: integer('By how much the lag falls. Negative if the group repeats offsets.'),
    },
  ),
})

export const OFFSET_RESET_PLAN = object('OffsetResetPlan', {
  description: 'The new offsets of the group.',
  properties: {
    member_count: integer('The number of members that must leave before the reset can succeed.'),
    partitions: arrayOf(PLANNED_OFFSET, 'The selected partitions.'),
    warnings: names('The state of the source group that is not copied.'),
  },
})

export const OFFSET_DELETION = exactObject('OffsetDeletion', {
  description: 'The committed offsets to delete.',
  properties: { topics: arrayOf(SELECTION, 'The topics and their partitions.', LIST_SIZE) },
})

export const OFFSETS_DELETED = object('OffsetsDeleted', {
  description: 'The offsets were deleted.',
  properties: { partition_count: integer('The number of selected partitions.') },
})

export const GROUP_DELETED = object('GroupDeleted', {
  description: 'The group was deleted.',
  properties: { deleted: boolean('Always true.') },
})
