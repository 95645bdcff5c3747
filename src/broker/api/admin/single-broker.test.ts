import { describe, expect, it } from 'vitest'
import { AdminFixture, CLUSTER_ID } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'

const {
  NONE,
  BROKER_ID_NOT_REGISTERED,
  INCONSISTENT_CLUSTER_ID,
  INVALID_REQUEST,
  KAFKA_STORAGE_ERROR,
  LOG_DIR_NOT_FOUND,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_VERSION,
} = ERROR_CODES

describe('AlterReplicaLogDirs', () => {
  it('C13: accepts only the current log directory of a partition', async () => {
    const fixture = await AdminFixture.start()
    fixture.logDirectory.sizes.set('t-0', 1).set('t-1', 1)
    const dir = (path: string, ...partitions: number[]) => ({ path, topics: [{ name: 't', partitions }] })
    for (const version of [1, 2]) {
      const sendRequest = async (...dirs: ReturnType<typeof dir>[]) => {
        const { results } = await fixture.call('AlterReplicaLogDirs', version, { dirs })
        return results.flatMap(({ topicName, partitions }) =>
          partitions.map(({ partitionIndex, errorCode }) => [`${topicName}-${partitionIndex}`, errorCode]),
        )
      }
      expect(await sendRequest(dir('/data', 0, 7), dir('/other', 1))).toEqual([
        ['t-0', NONE],
        ['t-7', UNKNOWN_TOPIC_OR_PARTITION],
        ['t-1', LOG_DIR_NOT_FOUND],
      ])
      expect(await sendRequest(dir('/data', 0), dir('data', 0))).toEqual([['t-0', LOG_DIR_NOT_FOUND]])
      expect(await sendRequest()).toEqual([])
      fixture.logDirectory.isBroken = true
      expect(await sendRequest(dir('/data', 0))).toEqual([['t-0', KAFKA_STORAGE_ERROR]])
      fixture.logDirectory.isBroken = false
    }
  })
})

describe('single-broker cluster', () => {
  it('rejects UnregisterBroker for unknown brokers and for itself', async () => {
    const fixture = await AdminFixture.start()
    const unregister = async (brokerId: number) =>
      (await fixture.call('UnregisterBroker', 0, { brokerId })).errorCode
    expect([await unregister(99), await unregister(-1)]).toEqual([
      BROKER_ID_NOT_REGISTERED,
      BROKER_ID_NOT_REGISTERED,
    ])
    expect(await unregister(1)).toBe(INVALID_REQUEST)
  })

  it('checks the cluster id, then rejects AddRaftVoter and RemoveRaftVoter', async () => {
    const fixture = await AdminFixture.start()
    const voter = { voterId: 9, voterDirectoryId: ZERO_UUID }
    for (const [clusterId, errorCode] of [
      [null, UNSUPPORTED_VERSION],
      [CLUSTER_ID, UNSUPPORTED_VERSION],
      ['other', INCONSISTENT_CLUSTER_ID],
    ] as const) {
      const removed = await fixture.call('RemoveRaftVoter', 0, { clusterId, ...voter })
      expect(removed.errorCode).toBe(errorCode)
      for (const version of [0, 1]) {
        const request = { clusterId, timeoutMs: 1000, ...voter, listeners: [], ackWhenCommitted: true }
        expect((await fixture.call('AddRaftVoter', version, request)).errorCode).toBe(errorCode)
      }
    }
  })
})
