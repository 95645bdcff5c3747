import { afterAll, beforeAll, expect, it } from 'vitest'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { AdminApi } from '../../../test/support/fixtures/admin-api.ts'
import { UNIT_MS } from '../../base/units.ts'

let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ settings: { 'log.retention.hours': '20d' } })
})
afterAll(() => api.stop())

const cli = (args: string, options = {}) => runCli(api.brokers[0]!.port, args, options)
const retentionOf = async (topic: string) => (await cli(`config get topic ${topic} retention.ms`)).out

/** Creates a topic with 60 records that are 10 days old, and 40 that are one hour old. */
async function createTopic(name: string, options = ''): Promise<void> {
  expect(await cli(`topic create ${name} ${options}`.trim())).toMatchObject({ exitCode: 0 })
  const records = (count: number, ageMs: number) =>
    Array(count).fill({ key: 'k', value: 'v', timestamp: Date.now() - ageMs })
  await api.call('POST', `/v1/topics/${name}/records`, records(60, 10 * UNIT_MS.d))
  await api.call('POST', `/v1/topics/${name}/records`, records(40, UNIT_MS.h))
}

it('says how many records a shorter retention deletes, and changes nothing without a confirmation', async () => {
  await createTopic('orders', '-c retention.ms=30D')
  const message = 'retention.ms=30 (30ms) deletes up to 100 records of topic orders'
  expect(await cli('topic alter orders --set retention.ms=30')).toMatchObject({
    exitCode: 1,
    notes: [`error: ${message}, so nothing was changed: pass --yes to confirm`],
  })
  const answer = (text: string) => ({ isTyped: true, input: [Buffer.from(text)] })
  expect(await cli('config set topic orders retention.ms=30', answer('n\n'))).toMatchObject({ exitCode: 1 })
  expect(jsonOf(await cli('config set topic orders retention.ms=1d --dry-run --json'))).toMatchObject([
    { executed: false, deletion: { records: 60 } },
  ])
  expect(await retentionOf('orders')).toContain('2592000000')

  expect(await cli('config set topic orders retention.ms=2d', answer('y\n'))).toMatchObject({ exitCode: 0 })
  expect(await retentionOf('orders')).toContain('172800000')
  expect((await cli('topic alter orders --set retention.ms=30 --yes')).notes[0]).toBe(message)
  expect(await retentionOf('orders')).toMatch(/ 30 /)
})

it.each([
  ['size', '-c retention.ms=-1', '--set retention.bytes=0', 'up to 100 records'],
  ['part', '-c retention.ms=-1', '--set retention.bytes=500B', 'about'],
  [
    'append',
    '-c retention.ms=1d -c cleanup.policy=compact',
    '--append cleanup.policy=delete',
    'up to 60 records',
  ],
  ['unset', '-c retention.ms=1d -c cleanup.policy=compact', '--unset cleanup.policy', 'up to 60 records'],
])('needs a confirmation for the topic %s with %s and %s', async (name, configs, change, count) => {
  await createTopic(name, configs)
  const { exitCode, notes } = await cli(`topic alter ${name} ${change}`)
  expect([exitCode, notes[0]]).toEqual([1, expect.stringContaining(`deletes ${count}`)])
})

it.each([
  ['younger', '-c retention.ms=-1', '--set retention.ms=11d'],
  ['longer', '-c retention.ms=1d', '--set retention.ms=2d'],
  ['inherits', '-c retention.ms=-1', '--unset retention.ms'],
  ['smaller', '-c retention.ms=-1', '--set retention.bytes=1GiB'],
  ['compacted', '-c retention.ms=-1 -c cleanup.policy=compact', '--set retention.ms=1'],
])('needs no confirmation for the topic %s with %s and %s', async (name, configs, change) => {
  await createTopic(name, configs)
  expect(await cli(`topic alter ${name} ${change}`)).toMatchObject({
    exitCode: 0,
    notes: [expect.any(String)],
  })
  await cli(`topic delete ${name}`)
})

it.each(['all', 'one'])('counts the topics that inherit the default of %s broker', async (scope) => {
  await createTopic('inheriting')
  await createTopic('overriding', '-c retention.ms=15d')
  const broker = scope === 'all' ? scope : api.brokers[0]!.broker.nodeId
  const { exitCode, notes } = await cli(`config set broker ${broker} log.retention.ms=1d`)
  expect([exitCode, notes[0]]).toEqual([1, expect.stringContaining('up to 60 records of topic inheriting')])
  const { configs } = (await api.call('GET', '/v1/configs/topic/overriding')).body
  expect(configs).toContainEqual(expect.objectContaining({ name: 'retention.ms', default: '1728000000' }))
  await cli('topic delete inheriting overriding')
})

it('rejects an ambiguous duration with both readings', async () => {
  const { notes } = await cli('topic create monthly -c retention.ms=1M')
  expect(notes[0]).toContain('1M could mean minutes (1m) or months (30d)')
})
