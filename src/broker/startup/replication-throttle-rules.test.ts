import { expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { create, startMetadataNode, topic } from '../../../test/support/fixtures/metadata-fixture.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import { FollowerCatchUp } from '../partition/replication-throttle.ts'
import { createReplicationThrottleRules } from './replication-throttle-rules.ts'

it('replication uses the default rate unless a Kafka throttle lists the leader or follower', async () => {
  const metadata = await startMetadataNode(new MemoryMachineLog())
  const [created] = await create(metadata, topic('t'))
  const topicId = created!.topic!.id
  const configs = new Map<string, string>()
  const options = BrokerOptions.from({ 'node.id': '1', 'replica.copy.bytes.per.second': '500' })
  const rules = createReplicationThrottleRules(
    options,
    metadata,
    { getById: () => ({ config: topicConfigOf(configs, options) }) as Partition },
    new ManualEnvironment(),
  )
  const replication = new FollowerCatchUp({ topicId, partition: 0, follower: '2' }, 0, () => {})
  const defaultLimits = { quotas: [{ name: 'own', bytesPerSecond: 500 }], isStrict: false }
  expect(rules.limitsOf(replication)).toEqual(defaultLimits)
  const set = (name: string, value: string) =>
    metadata.submit({
      kind: 'alter-configs',
      validateOnly: false,
      alterations: [
        { resource: 'broker', name: '', replace: false, changes: [{ name, operation: 'set', value }] },
      ],
    })
  await set('leader.replication.throttled.rate', '300')
  await set('follower.replication.throttled.rate', '200')
  expect(rules.limitsOf(replication)).toEqual(defaultLimits)
  configs.set('leader.replication.throttled.replicas', '1:1,0:2')
  configs.set('follower.replication.throttled.replicas', '0:3')
  expect(rules.limitsOf(replication)).toEqual(defaultLimits)
  configs.set('leader.replication.throttled.replicas', '0:1')
  const asLeader = { name: 'leader', bytesPerSecond: 300 }
  expect(rules.limitsOf(replication)).toEqual({ quotas: [asLeader], isStrict: true })
  configs.set('follower.replication.throttled.replicas', '*')
  const asFollower = { name: 'follower 2', bytesPerSecond: 200 }
  expect(rules.limitsOf(replication)).toEqual({ quotas: [asLeader, asFollower], isStrict: true })
})
