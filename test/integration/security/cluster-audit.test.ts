import { expect, it } from 'vitest'
import { AUDIT_TOPIC } from '../../../src/model/security/audit-topic.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { createTopics, fetchOne } from '../../support/clients/kafka-request-helpers.ts'

it('all brokers of a cluster write to the same audit log', async () => {
  const cluster = await MemoryCluster.start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    'audit.sample.every': '0',
  })
  const topicNames = cluster.members.map((_, index) => `topic-${index}`)
  for (const [index, { client }] of cluster.members.entries())
    expect(await cluster.done(createTopics(client, [topicNames[index]!]))).toBe(0)
  const { client } = await cluster.leaderOf(AUDIT_TOPIC)
  let events: { broker: number; names: string[] }[] = []
  while (events.length < topicNames.length) {
    await cluster.pass(100)
    const { records } = await cluster.done(fetchOne(client, AUDIT_TOPIC, { fetchOffset: 0 }))
    events = committedValues(records!, []).map((value) => JSON.parse(value))
  }
  expect(events.map(({ names }) => names[0]).sort()).toEqual(topicNames)
  expect(new Set(events.map(({ broker }) => broker)).size).toBe(topicNames.length)
  await cluster.stop()
})
