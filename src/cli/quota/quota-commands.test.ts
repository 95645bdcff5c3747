import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'

describe('millrace quota', () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await MemoryBroker.start()
  })
  afterAll(() => broker.stop())
  const cli = (args: string) => runCli(broker.port, `quota ${args}`)

  it('sets and lists quotas, and shows the effective quotas of a client', async () => {
    expect((await cli('list')).notes).toEqual(['no quotas'])
    const loader = await cli('set producer_byte_rate=1000000 request_percentage=50 --name client-id=loader')
    expect([loader.exitCode, loader.notes]).toEqual([
      0,
      ['changed the quotas of client-id loader: producer_byte_rate=1000000, request_percentage=50'],
    ])
    await cli('set producer_byte_rate=500 consumer_byte_rate=7000 --default client-id')
    await cli('set connection_creation_rate=5 --name ip=127.0.0.9')
    expect((await cli('list')).lines).toEqual([
      'ENTITY               QUOTA                       VALUE',
      'client-id loader     producer_byte_rate        1000000',
      'client-id loader     request_percentage             50',
      'client-id (default)  producer_byte_rate            500',
      'client-id (default)  consumer_byte_rate           7000',
      'ip 127.0.0.9         connection_creation_rate        5',
    ])
    expect((await cli('describe --name client-id=loader')).lines).toEqual([
      'QUOTA                 VALUE  SOURCE',
      'producer_byte_rate  1000000  client-id loader',
      'request_percentage       50  client-id loader',
      'consumer_byte_rate     7000  client-id (default)',
    ])
    expect(jsonOf(await cli('describe --name client-id=other --name ip=127.0.0.9 --json'))).toEqual([
      { quota: 'producer_byte_rate', value: 500, from: { client_id: null } },
      { quota: 'consumer_byte_rate', value: 7000, from: { client_id: null } },
      { quota: 'connection_creation_rate', value: 5, from: { ip: '127.0.0.9' } },
    ])
  })

  it('sets cluster-wide quotas alongside per-broker quotas', async () => {
    const names = '--name client-id=wide'
    const set = await cli(`set producer_byte_rate=5000 --cluster ${names}`)
    expect(set.notes).toEqual(['changed the quotas of client-id wide: cluster_producer_byte_rate=5000'])
    await cli(`set producer_byte_rate=2000 ${names}`)
    const effectiveQuotas = async () =>
      jsonOf(await cli(`describe ${names} --json`)).filter((one) => JSON.stringify(one).includes('"wide"'))
    const from = { client_id: 'wide' }
    const brokerQuota = { quota: 'producer_byte_rate', value: 2000, from }
    const clusterQuota = { quota: 'cluster_producer_byte_rate', value: 5000, from }
    expect(await effectiveQuotas()).toEqual([brokerQuota, clusterQuota])
    await cli(`set producer_byte_rate=none --cluster ${names}`)
    expect(await effectiveQuotas()).toEqual([brokerQuota])
    await cli(`set producer_byte_rate=none ${names}`)
  })

  it('removes a quota, except with --dry-run', async () => {
    await cli('set producer_byte_rate=5 --name user=u')
    const planned = await cli('set producer_byte_rate=none --name user=u --dry-run --json')
    expect(jsonOf(planned)).toEqual([
      { entity: { user: 'u' }, values: { producer_byte_rate: null }, executed: false },
    ])
    const userQuotas = async () =>
      jsonOf(await cli('list --json')).filter((one) => JSON.stringify(one).includes('"user"'))
    expect(await userQuotas()).toEqual([{ entity: { user: 'u' }, values: { producer_byte_rate: 5 } }])
    await cli('set producer_byte_rate=none --name user=u')
    expect(await userQuotas()).toEqual([])
  })

  it.each([
    ['set producer_byte_rate=5', 2, 'specify which clients the quota applies to with --name or --default'],
    ['set producer_byte_rate --name user=u', 2, 'QUOTA=NUMBER'],
    [
      'set request_percentage=5MB --name user=u',
      2,
      "'5MB' for request_percentage: expected a number, or none",
    ],
    ['set connection_creation_rate=5 --name user=u', 2, 'applies to addresses (use --name ip=ADDRESS)'],
    ['set producer_byte_rate=5 --name group=g', 2, 'user, client-id or ip'],
    [
      'set nope=5 --name user=u',
      2,
      'nope is not a valid quota for clients: expected one of producer_byte_rate, ',
    ],
    [
      'set request_percentage=5 --cluster --name user=u',
      2,
      'cannot be set cluster-wide; --cluster supports only producer_',
    ],
    ['set producer_byte_rate=5 --name ip=127.0.0.1', 2, 'applies to clients (use --name client-id=ID'],
    ['set nope=5 --name ip=127.0.0.1', 2, 'for addresses: expected one of connection_creation_rate'],
    ['set producer_byte_rate=0 --name user=u', 1, 'must be greater than 0'],
    ['set producer_byte_rate=5 --name user=u --default user', 2, 'user was specified twice'],
    ['set producer_byte_rate=5 --name user=u --name user=v', 2, 'user was specified twice'],
  ])('rejects "%s"', async (args, exitCode, message) => {
    const before = (await cli('list --json')).lines
    const result = await cli(args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(exitCode)
    expect((await cli('list --json')).lines).toEqual(before)
  })
})
