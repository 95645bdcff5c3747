import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultOffsetFetchRequest } from '../../../src/protocol/generated/index.ts'
import type { Action, Conversation } from './conversation.ts'

/** A group member, as its client last knew it. The epoch is 0 before a join. */
export interface Member {
  memberId: string
  epoch: number
}

/** Returns the steps that describe and list a group of any type. */
export function adminActions(
  talk: Conversation,
  ownApi: 'ConsumerGroupDescribe' | 'ShareGroupDescribe' | 'StreamsGroupDescribe',
): Action[] {
  const { random, groupId } = talk
  const describe = () => {
    const api = talk.mostly(
      ownApi,
      0.2,
      'ConsumerGroupDescribe',
      'ShareGroupDescribe',
      'StreamsGroupDescribe',
    )
    const groupIds = talk.mostly([groupId], 0.1, [''], [talk.name('missing'), groupId], [])
    return talk.call(api, api === 'StreamsGroupDescribe' ? 0 : 1, {
      groupIds,
      includeAuthorizedOperations: random.chance(0.5),
    })
  }
  const list = () => {
    const statesFilter = talk.subsetOf(['stable', 'Empty', 'RECONCILING', 'assigning', 'bogus'], 0.15)
    const typesFilter = talk.subsetOf(['classic', 'Consumer', 'share', 'streams', 'bogus'], 0.15)
    return talk.call('ListGroups', 5, { statesFilter, typesFilter }, ({ groups }) =>
      groups.filter((group) => group.groupId === groupId),
    )
  }
  return [
    [6, describe],
    [2, list],
    [
      1,
      () =>
        talk.call('DescribeGroups', random.pick([5, 6]), {
          groups: [groupId],
          includeAuthorizedOperations: false,
        }),
    ],
  ]
}

/** Returns the steps that commit, fetch and delete offsets, as a member or as a stranger. */
export function offsetActions(
  talk: Conversation,
  members: readonly Member[],
  names: readonly string[],
  indexes = () => talk.mostly([talk.random.below(3)], 0.2, [0, 1], [0, 99]),
): Action[] {
  const { random, groupId } = talk
  const sender = (): Member => {
    const { memberId, epoch } = random.pick(members)
    const own = { memberId, epoch: talk.mostly(epoch, 0.5, epoch - 1, epoch - 1, epoch - 2, epoch + 1, -1) }
    return talk.mostly(own, 0.2, { memberId: '', epoch: -1 })
  }
  const topics = () =>
    talk
      .mostly([random.pick(names)], 0.2, [...names])
      .map((name) => ({ name, topicId: talk.idOf(name), partitionIndexes: indexes() }))
  const offsets = () =>
    topics().map(({ partitionIndexes, ...topic }) => ({
      ...topic,
      partitions: partitionIndexes.map((partitionIndex) => ({
        partitionIndex,
        committedOffset: random.below(100),
        committedLeaderEpoch: -1,
        committedMetadata: '',
      })),
    }))
  const commit = () => {
    const { memberId, epoch } = sender()
    return talk.call('OffsetCommit', random.pick([8, 9, 9, 10, 10]), {
      groupId,
      memberId,
      generationIdOrMemberEpoch: epoch,
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: offsets(),
    })
  }
  const fetch = () => {
    const { memberId, epoch } = sender()
    const identity = talk.mostly<{ memberId: string | null; memberEpoch: number }>(
      { memberId, memberEpoch: epoch },
      0.4,
      { memberId: null, memberEpoch: -1 },
    )
    const groups = [{ groupId, ...identity, topics: talk.mostly(topics(), 0.5, null) }]
    return talk.call('OffsetFetch', random.pick([9, 10]), { ...defaultOffsetFetchRequest(), groups })
  }
  return [
    [8, commit],
    [3, fetch],
    [2, () => talk.call('OffsetDelete', 0, { groupId, topics: offsets() })],
  ]
}

/** Deletes the conversation's group, which fails if the group has members. */
export function deleteGroup(talk: Conversation) {
  return talk.call('DeleteGroups', 2, { groupsNames: [talk.groupId] })
}

/** Returns the epoch for a member's next heartbeat: mostly its own, sometimes a stale one or a departure. */
export function nextEpoch(talk: Conversation, { epoch }: Member): number {
  return talk.mostly(epoch, 0.3, 0, -1, -1, -1, -2, epoch - 1, epoch - 1, epoch + 1)
}

/** Updates a member's epoch from a heartbeat response, as a client does. */
export function trackEpoch(
  member: Member,
  { errorCode, memberEpoch }: { errorCode: number; memberEpoch: number },
): void {
  if (errorCode === ERROR_CODES.NONE) member.epoch = Math.max(0, memberEpoch)
  if (errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID || errorCode === ERROR_CODES.GROUP_ID_NOT_FOUND)
    member.epoch = 0
}
