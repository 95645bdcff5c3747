import { expect, it } from 'vitest'
import { throughCodecs, versionsOf } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultShareGroupHeartbeatRequest,
  defaultStreamsGroupHeartbeatRequest,
} from '../../../protocol/generated/index.ts'
import { unsupportedGroupHandlers } from './unsupported-group-types.ts'

const { NONE, GROUP_ID_NOT_FOUND, INVALID_GROUP_ID, UNSUPPORTED_VERSION } = ERROR_CODES

it('returns an error for each described share or streams group', async () => {
  const request = { groupIds: ['a', '', 'a'], includeAuthorizedOperations: true }
  for (const name of ['ShareGroupDescribe', 'StreamsGroupDescribe'] as const)
    for (const version of versionsOf(name)) {
      const response = await throughCodecs(unsupportedGroupHandlers[name], name, version, request)
      const groups: readonly { readonly groupId: string; readonly errorCode: number }[] = response.groups
      expect(groups.map(({ groupId, errorCode }) => [groupId, errorCode])).toEqual([
        ['a', GROUP_ID_NOT_FOUND],
        ['', INVALID_GROUP_ID],
        ['a', GROUP_ID_NOT_FOUND],
      ])
    }
})

it('returns no offsets and no error for an unknown share group', async () => {
  const name = 'DescribeShareGroupOffsets'
  const topics = [{ topicName: 't', partitions: [0, 7] }]
  const request = {
    groups: [
      { groupId: 'a', topics },
      { groupId: 'b', topics: null },
      { groupId: '', topics },
    ],
  }
  for (const version of versionsOf(name)) {
    const { groups } = await throughCodecs(unsupportedGroupHandlers[name], name, version, request)
    const noOffset = { startOffset: -1, leaderEpoch: 0, lag: -1, errorCode: NONE, errorMessage: null }
    const partitions = [0, 7].map((partitionIndex) => ({ partitionIndex, ...noOffset }))
    expect(groups).toMatchObject([
      { groupId: 'a', errorCode: NONE, topics: [{ topicName: 't', topicId: ZERO_UUID, partitions }] },
      { groupId: 'b', errorCode: NONE, topics: [] },
      { groupId: '', errorCode: INVALID_GROUP_ID, topics: [] },
    ])
  }
})

it('rejects altering or deleting the offsets of an unknown share group', async () => {
  for (const [groupId, errorCode] of [
    ['a', GROUP_ID_NOT_FOUND],
    ['', INVALID_GROUP_ID],
  ] as const) {
    const alter = {
      groupId,
      topics: [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset: 0 }] }],
    }
    const altered = unsupportedGroupHandlers.AlterShareGroupOffsets
    const expected = { errorCode, responses: [] }
    expect(await throughCodecs(altered, 'AlterShareGroupOffsets', 0, alter)).toMatchObject(expected)
    const deletion = { groupId, topics: [{ topicName: 't' }] }
    const deleted = unsupportedGroupHandlers.DeleteShareGroupOffsets
    expect(await throughCodecs(deleted, 'DeleteShareGroupOffsets', 0, deletion)).toMatchObject(expected)
  }
})

it('returns UNSUPPORTED_VERSION to members of non-classic groups', async () => {
  const handlers = unsupportedGroupHandlers
  const ids = { groupId: 'g', memberId: 'm' }
  const share = { ...defaultShareGroupHeartbeatRequest(), ...ids }
  const streams = { ...defaultStreamsGroupHeartbeatRequest(), ...ids }
  const responses = [
    await throughCodecs(handlers.ShareGroupHeartbeat, 'ShareGroupHeartbeat', 1, share),
    await throughCodecs(handlers.StreamsGroupHeartbeat, 'StreamsGroupHeartbeat', 0, streams),
  ]
  for (const { errorCode } of responses) expect(errorCode).toBe(UNSUPPORTED_VERSION)
})
