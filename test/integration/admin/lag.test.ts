import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Group, GroupPage } from '../../../sdk/javascript/src/client.ts'
import { sumBy } from '../../../src/base/collections.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { GROUP_TYPES, type GroupType } from '../../../src/kafka-client/admin/group-membership.ts'
import { alterShareOffsets } from '../../../src/kafka-client/admin/share-offsets.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { commitOffsets, fetchCommittedOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { GroupMember } from '../../../src/kafka-client/consume/group-member.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { createConsumedTopic } from '../../support/fixtures/consumed-topic.ts'
import { createReconcilingGroup, createStreamsGroup } from '../../support/fixtures/group-types.ts'

const topic = 'orders'
const EVENTUALLY = { timeout: 20_000 }

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start({ brokerCount: 3, settings: { 'metrics.partitions.max': '2' } })
  kafka = await api.kafka()
})
afterAll(() => api.stop())

const cli = (command: string, input: string[] = []) => runCli(api.brokers[0]!.port, command, { input })

/** Creates a group of each type, named after it, that has consumed nothing. */
const GROUPS: Record<GroupType, () => Promise<unknown>> = {
  classic: () =>
    new GroupMember(kafka, { groupId: 'classic', topics: [topic], sessionTimeoutMs: 300_000 }).join(),
  consumer: () => createReconcilingGroup(kafka, 'consumer', topic),
  streams: () => createStreamsGroup(kafka, 'streams', topic),
  async share() {
    await alterConfigs(
      kafka,
      { kind: 'group', name: 'share' },
      new Map([['share.auto.offset.reset', 'earliest']]),
    )
    await alterShareOffsets(kafka, 'share', [{ topic, partition: 0, offset: 0 }])
  },
}

/** Returns the total lag of a group in every interface that shows it. */
async function viewsOf(groupId: string) {
  const scrapes = await Promise.all(api.brokers.map(({ broker }) => broker.metrics!.scrape()))
  const lines = scrapes.flatMap(({ text }) => text.split('\n'))
  const metric = (name: string) =>
    sumBy(
      lines.filter((line) => line.startsWith(`millrace_group_lag_${name}{group="${groupId}"`)),
      (line) => Number(line.split(' ')[1]),
    )
  const format = (lag?: number, unknownCount?: number) => `${unknownCount ? '>=' : ''}${lag}`
  const group = (await api.call<Group>('GET', `/v1/groups/${groupId}`)).body
  const listed = (await api.call<GroupPage>('GET', `/v1/groups?sort=lag&details=true&search=${groupId}`)).body
    .groups[0]
  return {
    metrics: format(metric('records'), metric('unknown_partitions')),
    group: format(group.lag, group.unknown_lag_count),
    list: format(listed?.lag, listed?.unknown_lag_count),
    cli: (await cli(`group describe ${groupId}`)).lines[0]?.split('lag ')[1],
  }
}

async function expectLag(lag: string): Promise<void> {
  for (const groupId of [...GROUP_TYPES, 'idle'])
    await expect
      .poll(() => viewsOf(groupId), { ...EVENTUALLY, message: groupId })
      .toEqual({ metrics: lag, group: lag, list: lag, cli: lag })
}

test('a copy of a group keeps the commit metadata, or reports what it drops', async () => {
  await createConsumedTopic(kafka, 'copied', {}, { partitions: 1 })
  await commitOffsets(kafka, 'a', [{ topic: 'copied', partition: 0, offset: 1, metadata: 'kept' }])
  const notesOf = async (command: string) => (await cli(`group ${command}`)).notes.join()
  expect(await notesOf('seek b --to-group a --execute')).not.toContain('warning')
  expect(await fetchCommittedOffsets(kafka, 'b')).toMatchObject([{ offset: 1, metadata: 'kept' }])
  expect(await notesOf('seek c --share --to-group a --execute')).toContain('metadata')
  expect(await notesOf('seek d --to-group c')).toMatch(/delivery counts.*classic group/)
  expect(await notesOf('describe c --commits')).toContain('delivery counts')
})

test('all views agree on partitions that have no commit, were added, or are unavailable', {
  timeout: 90_000,
}, async () => {
  await createConsumedTopic(kafka, topic, {}, { partitions: 2, replicationFactor: 1 })
  await commitOffsets(kafka, 'idle', [{ topic, partition: 0, offset: 0 }])
  for (const create of Object.values(GROUPS)) await create()
  await expectLag('20')

  const { partitions } = await kafka.topic(topic)
  const brokerIds = [1, 2, 3].filter((id) => partitions.every(({ leaderId }) => leaderId !== id))
  await kafka.sendToNode(1, 'CreatePartitions', {
    topics: [{ name: topic, count: 3, assignments: [{ brokerIds }] }],
    timeoutMs: 30_000,
  })
  await expect
    .poll(
      async () => (await cli(`produce ${topic} --partition 2`, ['new\n'.repeat(10)])).exitCode,
      EVENTUALLY,
    )
    .toBe(0)
  await expectLag('30')

  await api.brokers.pop()!.stop()
  await expectLag('>=20')
})
