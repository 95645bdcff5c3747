import { afterAll, beforeAll, expect, it } from 'vitest'
import type { MetadataFollower } from '../../src/broker/cluster/metadata-follower.ts'
import { startedWithFollower } from '../../test/support/lagging-metadata.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'

const brokers: MemoryBroker[] = []
/** That of the third broker. */
let follower: MetadataFollower
const settings = { 'peer.listener': '127.0.0.1:0', 'broker.session.timeout.ms': '500' }
const say = (words: string) => sayTo(brokers[0]!.port, words)

interface Share {
  readonly broker: number
  readonly state: string
  readonly leaders: number
  readonly replicas: number
}

const shares = async () => jsonOf(await say('broker list --json')) as Share[]
const shareOf = async (id: number) => (await shares()).find(({ broker }) => broker === id)!

async function join(): Promise<void> {
  brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${brokers[0]!.peerPort}` }))
}

beforeAll(async () => {
  brokers.push(await MemoryBroker.start(settings))
  await join()
  ;({ follower } = await startedWithFollower(join))
  await say('topic create t --partitions 12 --replication-factor 2')
  await say('cluster health --brokers 3 --wait 20s')
}, 30_000)
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

it('broker maintenance lets others lead until it ends, however often it is said', async () => {
  const before = (await shareOf(2)).replicas
  for (const _ of ['once', 'again'])
    expect(await say('broker maintenance 2 --wait 20s --json')).toMatchObject({
      exitCode: 0,
      lines: ['{"broker":2,"state":"maintenance"}'],
    })
  expect(await shareOf(2)).toMatchObject({ state: 'maintenance', leaders: 0, replicas: before })
  expect((await say('broker list')).out).toContain('maintenance')
  expect((await say('cluster health')).out).toContain('broker 2 is in maintenance')
  expect(await say('broker maintenance 2 --disable')).toMatchObject({ exitCode: 0 })
  expect((await shareOf(2)).state).toBe('active')
  await expect.poll(async () => (await shareOf(2)).leaders, { timeout: 20_000 }).toBeGreaterThan(0)
})

it('a duty is ended through a broker that has not heard of it yet', async () => {
  follower.pause()
  await say('broker maintenance 2')
  const ended = sayTo(brokers[2]!.port, 'broker maintenance 2 --disable')
  try {
    await expect.poll(async () => (await shareOf(2)).state, { timeout: 20_000 }).toBe('active')
  } finally {
    follower.resume()
  }
  expect(await ended).toMatchObject({ exitCode: 0 })
})

it('broker add gives a new broker its share, and nothing the second time', async () => {
  await join()
  await say('cluster health --brokers 4 --wait 20s')
  const planned = await say('broker add 4 --dry-run --json')
  expect((await shareOf(4)).replicas).toBeLessThan(planned.lines.length)
  expect(await say('broker add 4 --wait 20s')).toMatchObject({ exitCode: 0 })
  const all = await shares()
  const counts = all.map(({ replicas }) => replicas)
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2)
  expect((await shareOf(4)).leaders).toBeGreaterThan(0)
  expect((await say('broker add 4 --wait 20s')).notes).toContain(
    'nothing to move: broker 4 already has, or is receiving, its share of replicas',
  )
})

it('broker drain has the cluster empty a broker, and can be taken back', async () => {
  expect((await say('broker drain 3 --dry-run')).notes[0]).toMatch(
    /^dry run: \d+ replicas \(.*B\) would move from broker 3 to/,
  )
  expect(await say('broker drain 3 --wait 30s')).toMatchObject({ exitCode: 0 })
  expect(await shareOf(3)).toMatchObject({ state: 'draining', leaders: 0, replicas: 0 })
  await say('topic create later --partitions 6 --replication-factor 2')
  expect((await shareOf(3)).replicas).toBe(0)
  expect(await say('broker drain 3 --cancel')).toMatchObject({ exitCode: 0 })
  expect((await shareOf(3)).state).toBe('active')
})

it('cluster rebalance shows what it would do, does it when told to, and has nothing to do then', async () => {
  const shown = await say('cluster rebalance')
  expect(shown.notes.at(-1)).toBe('dry run: pass --yes to apply this plan and rebalance the cluster')
  expect((await shareOf(3)).replicas).toBe(0)
  expect(await say('cluster rebalance --yes --throttle 50MB --wait 30s')).toMatchObject({ exitCode: 0 })
  const counts = (await shares()).map(({ replicas }) => replicas)
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2)
  expect((await say('cluster rebalance')).notes).toEqual(['the cluster is already balanced'])
  expect((await say('config get broker 1')).out).not.toMatch(/throttled.rate +5/)
})

it('broker decommission says when to stop the broker, which the cluster forgets then', async () => {
  const told = await say('broker decommission 4 --wait 30s')
  expect([told.exitCode, told.notes.at(-1)]).toEqual([
    0,
    'broker 4 has no replicas left: once it is drained and you stop it, the cluster unregisters it in about 10 seconds',
  ])
  await brokers.pop()!.stop()
  await expect.poll(async () => (await shares()).length, { timeout: 20_000 }).toBe(3)
  expect(await say('broker decommission 4')).toMatchObject({
    exitCode: 0,
    notes: ['broker 4 is not in the cluster; it may have been removed already'],
  })
})

it('a drain or decommission that cannot finish fails and leaves the broker active', async () => {
  await say('topic create wide --replication-factor 3')
  const before = await shareOf(3)
  for (const words of [
    'drain 3 --wait 30s',
    'decommission 3 --wait 30s',
    'decommission 3',
    'drain 3 --dry-run',
  ]) {
    const told = await say(`broker ${words}`)
    expect([told.exitCode, told.notes.at(-1)]).toEqual([
      1,
      expect.stringMatching(/no other broker can take .*wide \[0\], so nothing was changed/),
    ])
    expect(await shareOf(3)).toMatchObject({ state: 'active', replicas: before.replicas })
  }
  expect(await say('broker drain 9')).toMatchObject({ exitCode: 3 })
})

it('broker decommission has the cluster forget a broker that is lost, too', async () => {
  await say('topic delete wide')
  await say('broker drain 3 --wait 30s')
  await say('broker drain 3 --cancel')
  await say('topic create lost --replication-factor 1')
  await say('partition move lost --to 3 --wait 30s')
  await brokers.pop()!.stop()
  const isFenced = async () => (await say('broker list')).out.includes('fenced')
  await expect.poll(isFenced, { timeout: 20_000 }).toBe(true)
  expect((await say('broker decommission 3')).notes.at(-1)).toContain('lost [0] cannot move without a leader')
  expect((await shareOf(3)).state).toBe('active')
  await say('topic delete lost')
  const told = await say('broker decommission 3 --wait 30s')
  expect([told.exitCode, told.notes.at(-1)]).toEqual([
    0,
    'broker 3 has no replicas left: the cluster unregisters it automatically',
  ])
  await expect.poll(async () => (await shares()).length, { timeout: 20_000 }).toBe(2)
})

it('a duty of a broker that is not there can’t be ended', async () => {
  for (const words of ['maintenance 9 --disable', 'drain 9 --cancel', 'decommission 9 --cancel'])
    expect(await say(`broker ${words}`)).toMatchObject({
      exitCode: 3,
      notes: [expect.stringContaining('broker 9 does not exist (broker IDs in this cluster:')],
    })
})

it('a wait that expires reports the state that the broker is left in', async () => {
  await say('topic create single --partitions 2 --replication-factor 1')
  const told = await say('broker maintenance 1 --wait 1ms')
  expect([told.exitCode, told.notes.at(-1)]).toEqual([
    1,
    expect.stringMatching(/remains in the maintenance state: .*broker maintenance 1 --disable/),
  ])
  await say('broker maintenance 1 --disable')
})

it('maintenance neither takes the place of a drain, nor ends it', async () => {
  await join()
  await say('broker drain 1')
  for (const words of ['broker maintenance 1', 'broker maintenance 1 --disable'])
    expect((await say(words)).notes.join()).toContain('broker 1 is draining')
  await say('broker drain 1 --cancel')
})
