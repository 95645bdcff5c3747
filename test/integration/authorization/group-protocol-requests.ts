import {
  defaultConsumerGroupHeartbeatRequest,
  defaultStreamsGroupHeartbeatRequest,
} from '../../../src/protocol/generated/index.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const MEMBER = { memberId: 'm', memberEpoch: 0, rackId: null }

/** Builds the heartbeat that joins a group of each type with a subscription to one topic. */
export const JOINS = {
  Consumer: (groupId: string, topic: string) => ({
    ...defaultConsumerGroupHeartbeatRequest(),
    ...MEMBER,
    groupId,
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: [topic],
    topicPartitions: [],
  }),
  Share: (groupId: string, topic: string) => ({ ...MEMBER, groupId, subscribedTopicNames: [topic] }),
  Streams: (groupId: string, topic: string) => ({
    ...defaultStreamsGroupHeartbeatRequest(),
    ...MEMBER,
    groupId,
    rebalanceTimeoutMs: 60_000,
    processId: 'p',
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
    topology: {
      epoch: 0,
      subtopologies: [
        {
          subtopologyId: '0',
          sourceTopics: [topic],
          sourceTopicRegex: [],
          stateChangelogTopics: [],
          repartitionSinkTopics: [],
          repartitionSourceTopics: [],
          copartitionGroups: [],
        },
      ],
    },
  }),
}

/** One topic that the survey's user may describe, and one that is hidden. */
export const SUBSCRIBED_TOPICS = ['describe.there', 'none.there']

/** Share groups without members, named after the operation that the survey's user may perform. */
export const SHARE_GROUPS = ['read.share', 'delete.share']

/** Returns the IDs of the groups of one type that `createGroups` joins, one for each subscribed topic. */
export function joinedGroups(type: keyof typeof JOINS): string[] {
  return SUBSCRIBED_TOPICS.map((topic) => `describe.${type}-of-${topic}`)
}

/** Builds an AlterShareGroupOffsets request for the first partition of each topic. */
export function shareOffsetReset(groupId: string, topics: readonly string[]) {
  return {
    groupId,
    topics: topics.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, startOffset: 0 }] })),
  }
}

/** Creates the consumer, share and streams groups of the survey. Resolves to a function that deletes them. */
export async function createGroups(admin: WireClient): Promise<() => Promise<void>> {
  const types = ['Consumer', 'Share', 'Streams'] as const
  const heartbeatAll = async (fields: object) => {
    for (const type of types)
      for (const [index, groupId] of joinedGroups(type).entries())
        await admin.call(`${type}GroupHeartbeat`, type === 'Streams' ? 0 : 1, {
          ...JOINS[type](groupId, SUBSCRIBED_TOPICS[index]!),
          ...fields,
        })
  }
  for (const groupId of [...SHARE_GROUPS, ...joinedGroups('Share')])
    await admin.call(
      'AlterShareGroupOffsets',
      0,
      shareOffsetReset(groupId, ['read.there', ...SUBSCRIBED_TOPICS]),
    )
  await heartbeatAll({})
  return async () => {
    await heartbeatAll({ memberEpoch: -1, topology: null })
    await admin.call('DeleteGroups', 2, { groupsNames: [...SHARE_GROUPS, ...types.flatMap(joinedGroups)] })
  }
}
