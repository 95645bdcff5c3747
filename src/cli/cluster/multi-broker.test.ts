import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'

const brokers: MemoryBroker[] = []
const cli = (args: string) => runCli(brokers[0]!.port, args)

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'auto.leader.rebalance.enable': 'false' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  for (const _ of [2, 3])
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  await cli('topic create t --partitions 3 --replication-factor 3')
  await cli('cluster health --wait 20s')
}, 30_000)
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

it('partition transfer changes both the leader and the preferred leader', async () => {
  for (const to of [1, 2, 3]) {
    const transferred = await cli(`partition transfer t:0 --to ${to} --json`)
    expect([transferred.exitCode, jsonOf(transferred)]).toMatchObject([0, [{ topic: 't', leader: to }]])
    const [partition] = jsonOf(await cli('partition describe t:0 --json')) as { replicas: number[] }[]
    expect(partition!.replicas[0]).toBe(to)
  }
  const elected = await cli('partition elect t:0')
  expect([elected.exitCode, elected.notes]).toEqual([0, ['no leader elections were needed']])
})

it('partition commands exit with 3 for an unknown replica, partition or topic', async () => {
  expect(await cli('partition transfer t:0 --to 7')).toMatchObject({
    exitCode: 3,
    notes: [expect.stringMatching(/broker 7 has no replica of t \[0\]/)],
  })
  expect(await cli('partition describe t:3')).toMatchObject({ exitCode: 3 })
  expect(await cli('partition elect u')).toMatchObject({ exitCode: 3 })
})

it('broker list and broker describe show the load and role of each broker', async () => {
  const listed = jsonOf(await cli('broker list --json')) as { leaders: number }[]
  expect(listed).toMatchObject([1, 2, 3].map((id) => ({ id, replicas: 3, online: true })))
  expect(listed.reduce((sum, { leaders }) => sum + leaders, 0)).toBe(3)
  expect((await cli('broker describe 2')).out).toMatch(
    /^broker 2 \(voter\)\n {2}address .*\n(?:.*\n)* {2}data .* free\n$/,
  )
  expect(await cli('broker describe 9')).toMatchObject({ exitCode: 3 })
  expect((await cli('broker describe two')).notes[0]).toContain('expected an integer')
  expect(jsonOf(await cli('broker describe --json'))).toHaveLength(3)
})

it('topic create warns that two replicas cannot tolerate a broker failure', async () => {
  const notes = async (factor: number) =>
    (await cli(`topic create of${factor} --replication-factor ${factor}`)).notes
  expect(await notes(2)).toEqual([
    'created topic of2: 1 partition, replication factor 2',
    'note: writes need a majority of replicas, so with 2 replicas both must be up; use 3 to tolerate a broker failure',
  ])
  expect(await notes(3)).toHaveLength(1)
})
