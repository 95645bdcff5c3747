import { expect, it } from 'vitest'
import { type ErrorName, errorName } from '../../../src/protocol/error-codes.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'

/* The expected offsets and errors were captured from Apache Kafka 4.3.1 with its `LocalTieredStorage` plugin. */

type Configs = Readonly<Record<string, string>>

const ENABLED = { 'remote.storage.enable': 'true' }
const DISABLED = { 'remote.storage.enable': 'false' }
const READ_ONLY = { 'remote.log.copy.disable': 'true' }
const INVALID = 'INVALID_CONFIG'

it('ListOffsets returns the same earliest, newest, local, tiered and pending offsets as Kafka', async () => {
  const fixture = await ArchiveFixture.start()
  const { earliest, maxTimestamp, local, tiered, pending } = OFFSETS
  const offsets = async () => {
    const results: (number | ErrorName)[] = []
    for (const timestamp of [earliest, maxTimestamp, local, tiered, pending])
      results.push(await fixture.offset(timestamp))
    return results
  }
  await fixture.createTopic({ ...ENABLED, 'segment.ms': '1' })
  await fixture.eventually(offsets, [0, -1, 0, -1, -1])
  await fixture.write('a', 'b')
  await fixture.eventually(offsets, [0, 0, 0, -1, 0])
  await fixture.write('c', 'd')
  await fixture.write('e', 'f')
  await fixture.eventually(offsets, [0, 4, 0, 3, 4])
  await fixture.alter({ 'local.retention.bytes': '1' })
  await fixture.eventually(offsets, [0, 4, 4, 3, 4])
  for (const [offset, ...expected] of [
    [1, 4, 4, 3, 4],
    [3, 4, 4, 3, 4],
    [4, 4, 4, 3, 4],
    // Kafka still returns 3 as the tiered offset. Both name a deleted record, without a leader epoch.
    // For the largest timestamp, Kafka returns the deleted offset 4.
    [5, 5, 5, 4, 5],
  ]) {
    expect(await fixture.deleteRecords(offset!)).toBe(offset)
    expect(await offsets()).toEqual([offset, ...expected])
  }
  await fixture.deleteRecords(6)
  expect([await fixture.offset(local), await fixture.offset(pending)]).toEqual([6, -1])
})

it('accepts and rejects the same config changes as Kafka', async () => {
  const cases: [change: Configs, error: ErrorName, before?: Configs][] = [
    [{ 'cleanup.policy': 'compact' }, INVALID],
    [{ 'cleanup.policy': 'compact,delete' }, INVALID],
    [{ 'cleanup.policy': '' }, 'NONE'],
    [{ 'retention.ms': '1000', 'local.retention.ms': '2000' }, INVALID],
    [{ 'retention.bytes': '1000', 'local.retention.bytes': '2000' }, INVALID],
    [{ 'retention.ms': '1000', 'local.retention.ms': '-1' }, INVALID],
    [{ 'retention.bytes': '1000', 'local.retention.bytes': '-1' }, INVALID],
    [{ 'retention.ms': '-1', 'local.retention.ms': '2000' }, 'NONE'],
    [{ 'retention.ms': '-1', 'local.retention.ms': '-1' }, 'NONE'],
    [{ 'local.retention.ms': '-3' }, INVALID],
    [READ_ONLY, 'NONE'],
    [{ ...READ_ONLY, 'local.retention.ms': '1000' }, INVALID],
    [{ ...READ_ONLY, 'local.retention.bytes': '1000' }, INVALID],
    [{ ...READ_ONLY, 'local.retention.ms': '1000', 'retention.ms': '1000' }, 'NONE'],
    [DISABLED, INVALID],
    [{ ...DISABLED, 'remote.log.delete.on.disable': 'true' }, 'NONE'],
    [{ ...DISABLED, ...READ_ONLY }, INVALID],
    [{ 'retention.ms': '1000', 'local.retention.ms': '2000' }, 'NONE', {}],
    [{ ...READ_ONLY, 'local.retention.ms': '1000' }, 'NONE', {}],
    [ENABLED, INVALID, { 'cleanup.policy': 'compact' }],
    [{ ...ENABLED, 'cleanup.policy': 'delete' }, 'NONE', { 'cleanup.policy': 'compact' }],
  ]
  const fixture = await ArchiveFixture.start()
  for (const [index, [change, error, before = ENABLED]] of cases.entries()) {
    await fixture.cluster.done(createTopics(fixture.running[0]!.client, [`t${index}`], before))
    expect.soft(await fixture.alter(change, `t${index}`), JSON.stringify(change)).toBe(error)
  }
})

it('hides the archive epoch, and keeps it when a tool writes back the configs that it has read', async () => {
  const fixture = await ArchiveFixture.start()
  const { client } = fixture.running[0]!
  const resource = { resourceType: 2, resourceName: 't' }
  await fixture.createTopic()
  await fixture.alter({ ...DISABLED, 'remote.log.delete.on.disable': 'true' })
  await fixture.alter({ ...ENABLED, 'remote.log.delete.on.disable': 'false' })
  await fixture.archive('a')
  const request = {
    resources: [{ ...resource, configurationKeys: null }],
    includeSynonyms: true,
    includeDocumentation: false,
  }
  const { configs } = (await fixture.cluster.done(client.call('DescribeConfigs', 4, request))).results[0]!
  expect(JSON.stringify(configs)).not.toContain('remote.storage.epoch')
  const replaceWith = async (entries: typeof configs) => {
    const resources = [{ ...resource, configs: entries.map(({ name, value }) => ({ name, value })) }]
    const altering = client.call('AlterConfigs', 2, { resources, validateOnly: false })
    return errorName((await fixture.cluster.done(altering)).responses[0]!.errorCode)
  }
  expect(await replaceWith(configs.filter(({ configSource }) => configSource === 1))).toBe('NONE')
  expect(await replaceWith([])).toBe(INVALID)
  expect(await fixture.read()).toEqual(['a'])
})
