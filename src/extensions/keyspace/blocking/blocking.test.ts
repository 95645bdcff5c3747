import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { KeyspaceRouter } from '../router/keyspace-router.ts'
import type { KeyspaceCommand } from '../state/keyspace-command.ts'

const UNAVAILABLE = { rejected: 'unavailable' } as const
const NEVER = () => new Promise<never>(() => {})

function setUp(cluster = new FakeKeyspaceCluster()) {
  const client = cluster.connect()
  /** Resolves once the command waits or has a reply. */
  const block = async (line: string, via = cluster.connect()) => {
    const waiter = via.block(line)
    await setImmediate()
    return waiter
  }
  const pass = (ms: number) =>
    cluster.until(new Promise<void>((resolve) => cluster.environment.setTimer(ms, resolve)), 100)
  /** Adds a waiter of a broker that never polls. */
  const blockOnLostBroker = (id: number, line: string) => {
    const requests = [{ kind: 'wait', sender: 'lost', id, args: line.split(' '), mayBlock: true } as const]
    const pipelines = [{ caller: { name: 'ann', clientHost: '' }, database: 0, isResp3: false, requests }]
    cluster.deliver({
      kind: 'batch',
      sender: 'lost',
      sequence: id,
      followsFailure: false,
      leaderId: null,
      pipelines,
    })
  }
  return { cluster, client, block, pass, blockOnLostBroker }
}

describe('waiting', () => {
  it('serves the waiters of all brokers in order, before the next command and after a failover', async () => {
    const { cluster, client, block } = setUp()
    const remote = new KeyspaceRouter(cluster.createPort())
    const waiters = [
      await block('blpop other q 0'),
      await block('brpop q 0', cluster.connect(undefined, remote)),
      await block('blpop q q 0'),
    ]
    cluster.checkpoint()
    cluster.failOver()
    expect(await Promise.all([client.send('RPUSH q a b c d'), client.send('LRANGE q 0 -1')])).toEqual([
      ':4',
      '*1 $1 c',
    ])
    const replies = await cluster.until(Promise.all(waiters.map(({ reply }) => reply)))
    expect(replies).toEqual(['a', 'd', 'b'].map((element) => `*2 $1 q $1 ${element}`))
  })

  it('ignores other databases, other types, flushes and elements that a transaction removes', async () => {
    const { cluster, client, block, pass } = setUp()
    const { reply } = await block('blpop q 0')
    await client.exec('RPUSH q a', 'DEL q', 'SELECT 1', 'RPUSH q b')
    await client.send('SET q text')
    cluster.failOver()
    await pass(200)
    await client.send('FLUSHALL')
    expect(await client.send('DBSIZE')).toBe(':0')
    await client.exec('SELECT 1', 'RPUSH q c', 'MOVE q 0')
    expect(await cluster.until(reply)).toBe('*2 $1 q $1 c')
  })

  it('times out, not early, and writes nothing while it waits', async () => {
    const { cluster, block, pass } = setUp()
    const startMs = cluster.environment.monotonicMs()
    const { reply } = await block('blpop q 20.5')
    const { length } = cluster.log
    await pass(20_000)
    expect(cluster.log).toHaveLength(length)
    expect(await cluster.until(reply)).toBe('*-1')
    expect(cluster.environment.monotonicMs() - startMs).toBeGreaterThanOrEqual(20_500)
    await pass(7_000)
    expect([cluster.machine.waiters.count, cluster.environment.pendingTimers]).toEqual([0, 0])
  })

  it('serves many waiters in several decisions, and runs no command in between', async () => {
    const { cluster, client } = setUp()
    const waiters = Array.from({ length: 600 }, () => cluster.connect().block('blpop q 0'))
    await cluster.until(cluster.connect().send('PING'))
    const deliver = vi.spyOn(cluster, 'deliver')
    const pushed = client.send('RPUSH q', ...waiters.map((_, index) => `${index}`))
    expect(await cluster.until(Promise.all([pushed, client.send('LLEN q')]))).toEqual([':600', ':0'])
    expect(deliver.mock.calls.length).toBeGreaterThan(2)
    const replies = await cluster.until(Promise.all(waiters.map(({ reply }) => reply)))
    expect(replies.map((reply) => Number(reply.split(' ').at(-1)))).toEqual([...waiters.keys()])
  })

  it('charges waiters to their user, and serves them in a full keyspace', async () => {
    const memory = limitedMemory(20_000, 50)
    const { cluster, client, block } = setUp(new FakeKeyspaceCluster(() => memory))
    const hogs = []
    for (let count = 0; count < 20; count++)
      hogs.push(await block('blpop q 0', cluster.connect({ name: 'hog', scope: null })))
    expect(await hogs.at(-1)!.reply).toMatch(/^-OOM/)
    expect(await client.send('RPUSH q', 'x'.repeat(3_000))).toBe(':1')
    expect(await cluster.until(hogs[0]!.reply)).toMatch(/^\*2 \$1 q \$3000/)
    for (const { interrupt } of hogs) interrupt(true)
    await cluster.until(Promise.all(hogs.map(({ reply }) => reply)))
    expect(memory.state.usedBytes).toBe(0)
  })

  it('spreads the returns to a full list over several decisions', async () => {
    const { cluster, client, blockOnLostBroker } = setUp()
    for (let id = 1; id <= 12; id++) blockOnLostBroker(id, 'blpop q 0')
    for (let count = 0; count < 16; count++) await cluster.until(client.send('RPUSH q', 'x'.repeat(1e6)))
    const rollback = vi.spyOn(cluster.machine.store, 'rollback')
    cluster.deliver({ kind: 'lease-expire', sender: 'lost' })
    expect(rollback).toHaveBeenCalledTimes(3)
  })

  it('charges the encoding of a waiter that proves too large', () => {
    const keys = Array.from({ length: 400 }, (_, index) => `${index}`.padEnd(4_000, '\0'))
    const { cluster, blockOnLostBroker } = setUp()
    const deliver = vi.spyOn(cluster, 'deliver')
    blockOnLostBroker(1, `blpop ${keys.join(' ')} 0`)
    expect(deliver.mock.results[0]!.value.work[0]).toBeGreaterThan(40_000)
  })

  it('limits the keys of a waiter', async () => {
    const keys = Array.from({ length: 1_025 }, (_, index) => index).join(' ')
    expect(await (await setUp().block(`blpop ${keys} 0`)).reply).toMatch(/^-ERR .* limit of 1024/)
  })
})

describe('sorted sets and moves', () => {
  it('serve each waiter from a key of its own type, after a failover', async () => {
    const { cluster, client, block } = setUp()
    const list = await block('blpop q 0')
    const waiters = [await block('bzpopmin other q 0'), await block('bzpopmax q 0')]
    cluster.checkpoint()
    cluster.failOver()
    await client.send('ZADD q 1.5 a 2 b inf c')
    const replies = await cluster.until(Promise.all(waiters.map(({ reply }) => reply)))
    expect(replies).toEqual(['*3 $1 q $1 a $3 1.5', '*3 $1 q $1 c $3 inf'])
    await client.exec('DEL q', 'RPUSH q x')
    expect(await cluster.until(list.reply)).toBe('*2 $1 q $1 x')
  })

  it('return an unclaimed member with its score, unless it was added again', async () => {
    const { cluster, client, block } = setUp()
    cluster.holdsPolls = true
    const waiters = [await block('bzpopmin q 0'), await block('bzpopmin q 0')]
    await client.send('ZADD q -inf a 2 b')
    await client.send('ZADD q 7 b')
    for (const { interrupt } of waiters.toReversed()) interrupt(true)
    await Promise.all(waiters.map(({ reply }) => reply))
    expect(await client.send('ZRANGE q 0 -1 WITHSCORES')).toBe('*4 $1 a $4 -inf $1 b $1 7')
  })

  it.each([false, true])('undo a pop in flight if the client disconnects (RESP3: %s)', async (isResp3) => {
    const { cluster, client } = setUp()
    await client.send('ZADD q 0.5', 'b\r\n,c')
    const { reply, interrupt } = cluster.connect(undefined, undefined, isResp3).block('bzpopmax q 0')
    interrupt(true)
    expect(await reply).toBe('')
    expect(await client.send('ZRANGE q 0 -1 WITHSCORES')).toBe('*2 $5 b ,c $3 0.5')
  })

  it('give one rotated element to every waiter, and keep it and its TTL meanwhile', async () => {
    const { cluster, client, block } = setUp()
    const waiters = [await block('brpoplpush q q 0'), await block('brpoplpush q q 0')]
    const [, seen] = await Promise.all([
      client.exec('RPUSH q a', 'EXPIRE q 100'),
      client.exec('LRANGE q 0 -1', 'TTL q'),
    ])
    expect(seen).toBe('*2 *1 $1 a :100')
    expect(await cluster.until(Promise.all(waiters.map(({ reply }) => reply)))).toEqual(['$1 a', '$1 a'])
  })

  it('deliver a moved element to a client whose broker shuts down', async () => {
    const { cluster, client, block } = setUp()
    cluster.holdsPolls = true
    const { reply, interrupt } = await block('blmove q active LEFT RIGHT 0')
    await client.send('RPUSH q a')
    interrupt(false)
    expect(await reply).toBe('$1 a')
  })

  it("leave a moved element in its destination if the waiter's broker is lost", async () => {
    const { cluster, client, pass, blockOnLostBroker } = setUp()
    blockOnLostBroker(1, 'blmove q active LEFT RIGHT 0')
    await client.send('RPUSH q a b')
    await pass(6_000)
    expect(cluster.machine.waiters.count).toBe(0)
    expect(await client.exec('LRANGE q 0 -1', 'LRANGE active 0 -1')).toBe('*2 *1 $1 b *1 $1 a')
  })

  it.each([
    ['WRONGTYPE', 'SET active text'],
    ['OOM', 'PING'],
  ])('fail a move with %s, and keep its element', async (code, line) => {
    const { cluster, client, block } = setUp(new FakeKeyspaceCluster(() => limitedMemory(20_000, 50)))
    const { reply } = await block(
      'blmove q active LEFT LEFT 0',
      cluster.connect({ name: 'bob', scope: null }),
    )
    await cluster.connect({ name: 'bob', scope: null }).send('SET filler', 'x'.repeat(7_000))
    await client.send(line)
    await client.send('RPUSH q', 'x'.repeat(5_000))
    expect(await cluster.until(reply)).toMatch(`-${code}`)
    expect([await client.send('LLEN q'), cluster.machine.waiters.count]).toEqual([':1', 0])
  })

  it.each(['bzpopmin q 1', 'brpoplpush q q 1'])('wait in `%s` only from feature level 2', async (line) => {
    const { cluster, block } = setUp()
    cluster.featureLevel = 1
    expect(await (await block(line)).reply).toMatch(/^-ERR .* cluster features --upgrade/)
    expect(await cluster.until((await block('blpop q 1')).reply)).toBe('*-1')
    cluster.featureLevel = 2
    expect(await cluster.until((await block(line)).reply)).toBe('*-1')
  })
})

describe('no element is lost or repeated', () => {
  it('if the client disconnects before its element is claimed', async () => {
    const { cluster, client, block } = setUp()
    cluster.holdsPolls = true
    const { reply, interrupt } = await block('blpop q 0')
    await client.exec('RPUSH q a', 'EXPIRE q 100')
    interrupt(true)
    expect(await reply).toBe('')
    expect(await client.exec('LRANGE q 0 -1', 'TTL q')).toBe('*2 *1 $1 a :100')
  })

  it('if the client disconnects while its pop is in flight', async () => {
    const { cluster, client } = setUp()
    await client.send('RPUSH q a', 'b\r\nc')
    const { reply, interrupt } = cluster.connect().block('brpop q 0')
    interrupt(true)
    expect(await reply).toBe('')
    expect(await client.send('LRANGE q 0 -1')).toBe('*2 $1 a $4 b c')
  })

  it('if the leader fails after the commit of a claim', async () => {
    const { cluster, client, block } = setUp()
    const { reply } = await block('blpop q 0')
    const deliver = (command: KeyspaceCommand) => cluster.deliver(command)
    cluster.faults.push(deliver, (command) => {
      deliver(command)
      cluster.failOver()
      return UNAVAILABLE
    })
    await client.send('RPUSH q a b')
    expect(await cluster.until(reply)).toBe('*2 $1 q $1 a')
    expect([cluster.faults.length, await client.send('LRANGE q 0 -1')]).toEqual([0, '*1 $1 b'])
  })

  it("if the waiters' broker is lost, also across a failover", async () => {
    const { cluster, client, block, blockOnLostBroker } = setUp()
    for (const id of [1, 2, 3]) blockOnLostBroker(id, 'blpop q 0')
    const { reply } = await block('blpop q 0')
    await client.send('RPUSH q a b c')
    cluster.failOver()
    expect(await cluster.until(reply, 100)).toBe('*2 $1 q $1 a')
    expect(await client.send('LRANGE q 0 -1')).toBe('*2 $1 b $1 c')
  })

  it('if a partition outlasts the lease of a live broker', async () => {
    const { cluster, client, block, pass } = setUp()
    const { reply } = await block('blpop q 0')
    cluster.holdsPolls = true
    await pass(8_000)
    expect(cluster.machine.waiters.count).toBe(0)
    await client.send('RPUSH q a')
    cluster.holdsPolls = false
    expect(await cluster.until(reply, 100)).toBe('*2 $1 q $1 a')
  })

  it('if a cancellation fails', async () => {
    const { cluster, client, block } = setUp()
    const gone = await block('blpop q 0')
    const next = await block('blpop q 0')
    cluster.faults.push(...Array(20).fill(NEVER))
    gone.interrupt(true)
    await cluster.until(gone.reply, 200)
    cluster.faults.length = 0
    expect(cluster.machine.waiters.count).toBe(2)
    await client.send('RPUSH q a')
    expect(await cluster.until(next.reply)).toBe('*2 $1 q $1 a')
  })

  it('if the list is full when the element returns', async () => {
    const { cluster, client, pass, blockOnLostBroker } = setUp()
    blockOnLostBroker(1, 'blpop q 0')
    await client.send('RPUSH q reserved')
    await cluster.until(client.send('RPUSH q', 'x'.repeat(4 * 1024 * 1024)))
    await pass(6_000)
    expect(await client.exec('LLEN q', 'DEL q')).toBe('*2 :1 :1')
    await pass(6_000)
    expect(await client.send('LRANGE q 0 -1')).toBe('*1 $8 reserved')
  })

  it('if the user loses a permission while it waits', async () => {
    const { cluster, client, block } = setUp()
    const denied = await block('blpop q 0', cluster.connect({ name: 'bob', scope: null }))
    const next = await block('blpop q 0')
    cluster.denialOf = (owner) => (owner?.name === 'bob' ? 'denied' : null)
    await client.send('RPUSH q a')
    expect(await cluster.until(denied.reply)).toMatch(/^-NOPERM/)
    expect(await cluster.until(next.reply)).toBe('*2 $1 q $1 a')
  })
})
