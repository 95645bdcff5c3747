import { expect, it } from 'vitest'
import { ConsumerGroupDriver } from '../../../../../test/support/fixtures/consumer-group-driver.ts'
import type { GroupOperation } from '../group.ts'
import { loadGroupType } from '../group-type-registry.ts'
import { shareHeartbeat } from './share-heartbeat.ts'

it('takes a deleted topic from a member before the next assignment is due', async () => {
  await loadGroupType('share')
  const driver = new ConsumerGroupDriver()
  const heartbeat = (memberEpoch: number, subscribedTopicNames: string[] | null) => {
    const request = { groupId: 'g', memberId: 'a', rackId: null, memberEpoch, subscribedTopicNames }
    const operation: GroupOperation = (group, decision) =>
      shareHeartbeat(group, request, { clientId: 'c', clientHost: '/h' }, decision)
    return driver.fixture.request<'operation'>({ kind: 'operation', groupId: 'g', operation }).result
  }
  expect(heartbeat(0, ['t'])).toMatchObject({ memberEpoch: 2, assignment: { topicPartitions: [{}] } })
  driver.setTopic('t', 0)
  expect(heartbeat(2, null)).toMatchObject({ memberEpoch: 2, assignment: { topicPartitions: [] } })
})
