import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { startWithFollower } from '../../../test/support/brokers/lagging-metadata.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import type { MetadataLoader } from '../../broker/cluster/metadata-quorum/metadata-loader.ts'

const brokers: MemoryBroker[] = []
/** The metadata follower of broker 3. */
let follower: MetadataLoader
const settings = { 'peer.listener': '127.0.0.1:0', 'broker.session.timeout.ms': '500' }
const cli = (args: string) => runCli(brokers[0]!.port, args)

interface BrokerSummary {
  readonly id: number
  readonly state: string
  readonly leaders: number
  readonly replicas: number
}

const listBrokers = async () => jsonOf(await cli('broker list --json')) as BrokerSummary[]
const summaryOf = async (id: number) => (await listBrokers()).find((broker) => broker.id === id)!

async function addBroker(): Promise<void> {
  brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${brokers[0]!.peerPort}` }))
}

beforeAll(async () => {
  brokers.push(await MemoryBroker.start(settings))
  await addBroker()
  ;({ follower } = await startWithFollower(addBroker))
  await cli('topic create t --partitions 12 --replication-factor 2')
  await cli('cluster health --brokers 3 --wait 20s')
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

it('broker maintenance is idempotent and moves leadership away until disabled', async () => {
  const before = (await summaryOf(2)).replicas
  for (const _ of ['once', 'again'])
    expect(await cli('broker maintenance 2 --wait 20s --json')).toMatchObject({
      exitCode: 0,
      lines: ['{"broker":2,"state":"maintenance"}'],
    })
  expect(await summaryOf(2)).toMatchObject({ state: 'maintenance', leaders: 0, replicas: before })
  expect((await cli('broker list')).out).toContain('maintenance')
  expect((await cli('cluster health')).out).toContain('broker 2 is in maintenance')
  expect(await cli('broker maintenance 2 --disable')).toMatchObject({ exitCode: 0 })
  expect((await summaryOf(2)).state).toBe('active')
  await expect.poll(async () => (await summaryOf(2)).leaders, { timeout: 20_000 }).toBeGreaterThan(0)
})

it('maintenance can be disabled through a broker with stale metadata', async () => {
  follower.pause()
  await cli('broker maintenance 2')
  const ended = runCli(brokers[2]!.port, 'broker maintenance 2 --disable')
  try {
    await expect.poll(async () => (await summaryOf(2)).state, { timeout: 20_000 }).toBe('active')
  } finally {
    follower.resume()
  }
  expect(await ended).toMatchObject({ exitCode: 0 })
})

it('broker add moves a fair share of replicas to a new broker, and is idempotent', async () => {
  await addBroker()
  await cli('cluster health --brokers 4 --wait 20s')
  const planned = await cli('broker add 4 --dry-run --json')
  expect((await summaryOf(4)).replicas).toBeLessThan(planned.lines.length)
  expect(await cli('broker add 4 --wait 20s')).toMatchObject({ exitCode: 0 })
  const all = await listBrokers()
  const counts = all.map(({ replicas }) => replicas)
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2)
  expect((await summaryOf(4)).leaders).toBeGreaterThan(0)
  expect((await cli('broker add 4 --wait 20s')).notes).toContain(
    'nothing to move: broker 4 already has, or is receiving, its share of replicas',
  )
})

it('broker drain moves all replicas off a broker, and can be cancelled', async () => {
  expect((await cli('broker drain 3 --dry-run')).notes[0]).toMatch(
    /^dry run: \d+ replicas \(.*B\) would move from broker 3 to/,
  )
  expect(await cli('broker drain 3 --wait 30s')).toMatchObject({ exitCode: 0 })
  expect(await summaryOf(3)).toMatchObject({ state: 'draining', leaders: 0, replicas: 0 })
  await cli('topic create later --partitions 6 --replication-factor 2')
  expect((await summaryOf(3)).replicas).toBe(0)
  expect(await cli('broker drain 3 --cancel')).toMatchObject({ exitCode: 0 })
  expect((await summaryOf(3)).state).toBe('active')
})

it('cluster rebalance previews its plan, applies it with --yes, and is idempotent', async () => {
  const planned = await cli('cluster rebalance')
  expect(planned.notes.at(-1)).toBe('dry run: pass --yes to apply this plan and rebalance the cluster')
  expect((await summaryOf(3)).replicas).toBe(0)
  expect(await cli('cluster rebalance --yes --throttle 50MB --wait 30s')).toMatchObject({ exitCode: 0 })
  const counts = (await listBrokers()).map(({ replicas }) => replicas)
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2)
  expect((await cli('cluster rebalance')).notes).toEqual(['the cluster is already balanced'])
  expect((await cli('config get broker 1')).out).not.toMatch(/throttled.rate +5/)
})

it('broker decommission drains a broker, which is unregistered after it stops', async () => {
  const result = await cli('broker decommission 4 --wait 30s')
  expect([result.exitCode, result.notes.at(-1)]).toEqual([
    0,
    'broker 4 has no replicas left: once it is drained and you stop it, the cluster unregisters it in about 10 seconds',
  ])
  await brokers.pop()!.stop()
  await expect.poll(async () => (await listBrokers()).length, { timeout: 20_000 }).toBe(3)
  expect(await cli('broker decommission 4')).toMatchObject({
    exitCode: 0,
    notes: ['broker 4 is not in the cluster; it may have been removed already'],
  })
})

it('a drain or decommission that cannot finish fails and leaves the broker active', async () => {
  await cli('topic create wide --replication-factor 3')
  const before = await summaryOf(3)
  for (const args of [
    'drain 3 --wait 30s',
    'decommission 3 --wait 30s',
    'decommission 3',
    'drain 3 --dry-run',
  ]) {
    const result = await cli(`broker ${args}`)
    expect([result.exitCode, result.notes.at(-1)]).toEqual([
      1,
      expect.stringMatching(/no other broker can take .*wide \[0\], so nothing was changed/),
    ])
    expect(await summaryOf(3)).toMatchObject({ state: 'active', replicas: before.replicas })
  }
  expect(await cli('broker drain 9')).toMatchObject({ exitCode: 3 })
})

it('broker decommission also unregisters a dead broker', async () => {
  await cli('topic delete wide')
  await cli('broker drain 3 --wait 30s')
  await cli('broker drain 3 --cancel')
  await cli('topic create lost --replication-factor 1')
  await cli('partition move lost --to 3 --wait 30s')
  await brokers.pop()!.stop()
  const isFenced = async () => (await cli('broker list')).out.includes('fenced')
  await expect.poll(isFenced, { timeout: 20_000 }).toBe(true)
  expect((await cli('broker decommission 3')).notes.at(-1)).toContain('lost [0] cannot move without a leader')
  expect((await summaryOf(3)).state).toBe('active')
  await cli('topic delete lost')
  const result = await cli('broker decommission 3 --wait 30s')
  expect([result.exitCode, result.notes.at(-1)]).toEqual([
    0,
    'broker 3 has no replicas left: the cluster unregisters it automatically',
  ])
  await expect.poll(async () => (await listBrokers()).length, { timeout: 20_000 }).toBe(2)
})

it('ending maintenance, a drain or a decommission fails for an unknown broker', async () => {
  for (const args of ['maintenance 9 --disable', 'drain 9 --cancel', 'decommission 9 --cancel'])
    expect(await cli(`broker ${args}`)).toMatchObject({
      exitCode: 3,
      notes: [expect.stringContaining('broker 9 does not exist (broker IDs in this cluster:')],
    })
})

it('a wait that expires reports the state that the broker is left in', async () => {
  await cli('topic create single --partitions 2 --replication-factor 1')
  const result = await cli('broker maintenance 1 --wait 1ms')
  expect([result.exitCode, result.notes.at(-1)]).toEqual([
    1,
    expect.stringMatching(/remains in the maintenance state: .*broker maintenance 1 --disable/),
  ])
  await cli('broker maintenance 1 --disable')
})

it('broker maintenance neither replaces nor cancels a drain', async () => {
  await addBroker()
  await cli('broker drain 1')
  for (const args of ['broker maintenance 1', 'broker maintenance 1 --disable'])
    expect((await cli(args)).notes.join()).toContain('broker 1 is draining')
  await cli('broker drain 1 --cancel')
})

it.each([
  ['broker drain 1 --cancel', 'draining'],
  ['broker maintenance 1 --disable', 'maintenance'],
  ['broker add 1', 'maintenance'],
])('%s changes nothing if the user may not alter the cluster', async (command, state) => {
  const broker = await MemoryBroker.start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
    'http.listener': '127.0.0.1:0',
  })
  onTestFinished(() => broker.stop())
  const run = (args: string) => runCli(broker.port, args)
  await run(`config set broker all ${state}.brokers=1`)
  const { notes } = await run(
    `acl add ANONYMOUS --allow describe,alter-configs --cluster --http ${broker.httpUrl}`,
  )
  expect(notes).toEqual(['added 2 ACLs'])
  const response = await fetch(`${broker.httpUrl}/v1/cluster/brokers/1/state`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ state: 'active' }),
  })
  expect(response.status).toBe(403)
  expect((await run(command)).notes).toEqual([expect.stringContaining('authorization failed')])
  expect(jsonOf(await run('broker list --json'))).toMatchObject([{ state }])
})
