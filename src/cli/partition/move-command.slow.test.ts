import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'

const brokers: MemoryBroker[] = []
const cli = (args: string) => runCli(brokers[0]!.port, args)

async function replicasOf(topic: string): Promise<number[][]> {
  const partitions = jsonOf(await cli(`partition describe ${topic} --json`)) as { replicas: number[] }[]
  return partitions.map(({ replicas }) => replicas)
}

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'auto.leader.rebalance.enable': 'false' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  for (const _ of [2, 3])
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  await cli('cluster health --wait 20s')
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

it('partition move puts the replicas of a partition on the named brokers', async () => {
  await cli('topic create one --replication-factor 1')
  expect(await cli('partition move one:0 --to 2,3 --wait 20s')).toMatchObject({ exitCode: 0 })
  expect(await replicasOf('one')).toEqual([[2, 3]])
  const again = await cli('partition move one:0 --to 2,3')
  expect([again.exitCode, again.out, again.notes]).toEqual([
    0,
    '',
    ['nothing to move: the replicas are already assigned as requested'],
  ])
})

it('partition move of a whole topic assigns preferred leaders round-robin', async () => {
  await cli('topic create whole --partitions 3 --replication-factor 1')
  const moved = await cli('partition move whole --to 1,2 --wait 20s --json')
  expect([moved.exitCode, jsonOf(moved)]).toMatchObject([0, { length: 3 }])
  expect(await replicasOf('whole')).toEqual([
    [1, 2],
    [2, 1],
    [1, 2],
  ])
})

it('partition move --from spreads the replicas of one broker evenly over the others', async () => {
  await cli('topic create left --partitions 4 --replication-factor 1')
  await cli('partition move left --to 3 --wait 20s')
  const planned = await cli('partition move left --from 3 --dry-run --json')
  const plans = jsonOf(planned) as { before: number[]; replicas: number[]; executed: boolean }[]
  expect(plans.map(({ before, executed }) => [before, executed])).toEqual(Array(4).fill([[3], false]))
  expect(await replicasOf('left')).toEqual([[3], [3], [3], [3]])
  expect((await cli('partition move --from 3 --wait 20s')).exitCode).toBe(0)
  expect((await replicasOf('left')).flat().sort()).toEqual([1, 1, 2, 2])
  const [three] = jsonOf(await cli('broker describe 3 --json')) as { replicas: number }[]
  expect(three!.replicas).toBe(0)
})

it('partition move lists and cancels reassignments in progress', async () => {
  await cli('topic create held --replication-factor 1')
  await cli('partition move held --to 1 --wait 20s')
  const third = brokers.pop()!
  await third.stop()
  expect(await cli('partition move held --to 1,3')).toMatchObject({ exitCode: 0 })
  const [move] = jsonOf(await cli('partition move held --json'))
  expect(move).toEqual({
    topic: 'held',
    partition: 0,
    replicas: [1, 3],
    adding: [3],
    removing: [],
    copied: 0,
  })
  expect((await cli('partition move held')).out).toMatch(/^TOPIC.*COPIED\nheld +0 +1 +- +3 +0%\n$/)
  expect(await cli('partition move held --wait 0s')).toMatchObject({
    exitCode: 1,
    notes: [expect.stringMatching(/stopped waiting for the reassignment of held \[0\]/)],
  })
  expect((await cli('partition move held --cancel')).notes).toEqual([
    'cancelled the reassignment of held [0]',
  ])
  // The added replica is removed only after the leader has confirmed that it is not a voter.
  await expect.poll(() => replicasOf('held'), { timeout: 20_000 }).toEqual([[1]])
  expect((await cli('partition move')).notes).toEqual(['no reassignments in progress'])
})

it('partition move reports missing or invalid arguments', async () => {
  expect(await cli('partition move --to 1')).toMatchObject({ exitCode: 2 })
  expect(await cli('partition move one --to 1 --cancel')).toMatchObject({ exitCode: 2 })
  expect(await cli('partition move one --wait soon')).toMatchObject({ exitCode: 2 })
  expect(await cli('partition move nothing --to 1')).toMatchObject({ exitCode: 3 })
  expect(await cli('partition move one 0 --to 1')).toMatchObject({
    exitCode: 3,
    notes: [expect.stringMatching(/partition 0 of a topic, write TOPIC:0$/)],
  })
  expect(await cli('partition move one --to 9')).toMatchObject({
    exitCode: 1,
    notes: [expect.stringMatching(/cannot reassign one \[0\]: Broker 9 is not registered/)],
  })
})
