import { afterEach, expect, test } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'

const cluster = new NetworkedCluster()

afterEach(() => cluster.stop(...cluster.running.keys()))

test('no broker shows an automatically created topic without a leader and without an error', async () => {
  await cluster.form('---', [1, 2, 3], { 'num.partitions': '3' })
  for (const name of ['a', 'b', 'c']) {
    const request = { ...defaultMetadataRequest(), topics: [{ name, topicId: ZERO_UUID }] }
    const untilShown = async (id: number) => {
      for (;;) {
        const [topic] = (await cluster.clientOf(id).call('Metadata', 12, request)).topics
        if (topic!.errorCode === 0) return topic!.partitions.map(({ leaderId }) => leaderId > 0)
      }
    }
    for (const led of await cluster.done(Promise.all([1, 2, 3].map(untilShown))))
      expect(led).toEqual([true, true, true])
  }
})
