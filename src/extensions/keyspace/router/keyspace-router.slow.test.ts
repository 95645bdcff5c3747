import { describe, expect, it, vi } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { sleep } from '../../../base/timing.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { KeyspaceCommand } from '../state/keyspace-command.ts'
import { BrokerState } from '../state/keyspace-machine.ts'
import { KeyspaceRouter } from './keyspace-router.ts'

const UNAVAILABLE = { rejected: 'unavailable' } as const
const ENDLESS = ['EVAL', 'while true do end', '0'] as const

function setUp() {
  const cluster = new FakeKeyspaceCluster()
  const loseReply = (command: KeyspaceCommand) => {
    cluster.deliver(command)
    cluster.checkpoint()
    cluster.failOver()
    return UNAVAILABLE
  }
  return { cluster, loseReply, client: cluster.connect(), other: cluster.connect() }
}

it('creates the topic for the first write, but not for reads', async () => {
  const { cluster, client } = setUp()
  expect(await Promise.all([client.send('GET a'), client.send('TTL a')])).toEqual(['$-1', ':-2'])
  expect(cluster.isUnused).toBe(true)
  await client.send('SET a 1')
  const { length } = cluster.log
  expect(await client.send('GET a')).toBe('$1 1')
  expect(cluster.log).toHaveLength(length)
})

describe('failover', () => {
  it('returns the original reply if the leader fails after the commit', async () => {
    const { cluster, loseReply, client } = setUp()
    cluster.faults.push(loseReply, () => ({ rejected: 'loading' }))
    expect(await cluster.until(Promise.all([client.send('INCR n'), client.send('INCR n')]))).toEqual([
      ':1',
      ':2',
    ])
  })

  it('reports an unknown outcome if the lost replies were too large to store', async () => {
    const { cluster, loseReply, client } = setUp()
    await client.send('SET large', 'x'.repeat(50_000))
    cluster.faults.push(loseReply)
    expect(await cluster.until(client.exec('INCR n', 'GET large'))).toMatch(/^-ERR .*may or may not/)
    expect(await client.send('GET n')).toBe('$1 1')
  })

  it.each([
    ['returns a large reply that arrives after the retry', true, /^\$50000 x/],
    ['ignores the late reply of an attempt that changed nothing, if its retry ran', false, /may or may not/],
  ])('%s', async (_name, isPushedFirst, expected) => {
    const { cluster, client } = setUp()
    const push = () =>
      cluster.connect(ANONYMOUS, new KeyspaceRouter(cluster.createPort())).send('RPUSH q', 'x'.repeat(50_000))
    await cluster.until(client.send('SET a 1'))
    if (isPushedFirst) await push()
    cluster.faults.push(async (command) => {
      const reply = cluster.deliver(command)
      if (!isPushedFirst) {
        await push()
        cluster.faults.push((retry) => cluster.deliver(retry) && UNAVAILABLE)
      }
      await sleep(cluster.environment, 3_000)
      return reply
    })
    expect(await cluster.until(client.send('RPOP q'), 100)).toMatch(expected)
    expect(await cluster.until(client.send('LLEN q'))).toBe(':0')
  })

  it('ignores a delayed attempt, even if its retry changed nothing', async () => {
    const { cluster, client } = setUp()
    await client.send('SET lock a PX 5000')
    const delayed: KeyspaceCommand[] = []
    cluster.faults.push((command) => new Promise(() => delayed.push(command)))
    expect(await cluster.until(client.send('SET lock b NX'))).toBe('$-1')
    cluster.failOver()
    cluster.environment.advance(5_000)
    cluster.deliver(delayed[0]!)
    expect(await client.send('GET lock')).toBe('$-1')
  })

  it('gives up after a long outage, and never runs the failed command after a later one', async () => {
    const { cluster, client } = setUp()
    const delayed: KeyspaceCommand[] = []
    cluster.faults.push(
      ...Array(20).fill((command: KeyspaceCommand) => new Promise(() => delayed.push(command))),
    )
    const [sent, queued] = await cluster.until(
      Promise.all([client.send('INCR n'), client.send('INCR n')]),
      500,
    )
    expect(sent).toMatch(/^-ERR .*may or may not/)
    expect(queued).toMatch(/^-ERR .*was not run/)
    cluster.faults.length = 0
    expect(await cluster.until(client.send('GET n'))).toBe('$-1')
    cluster.deliver(delayed[0]!)
    expect(await cluster.until(client.send('GET n'))).toBe('$-1')
  })

  it('does not repeat a request that made the state machine throw', async () => {
    const { cluster, client } = setUp()
    const broker = new BrokerState()
    cluster.failOver(0, broker)
    vi.spyOn(cluster.machine.store, 'setString').mockImplementation(() => {
      throw new TypeError('bug')
    })
    cluster.faults.push((command) => {
      expect(() => cluster.deliver(command)).toThrow('bug')
      cluster.failOver(0, broker)
      return UNAVAILABLE
    })
    expect(await cluster.until(client.send('SET a 1'))).toMatch(/^-ERR internal error/)
    expect(await cluster.until(client.send('SET a 1'))).toBe('+OK')
  })

  it('completes a batch in which two requests make the state machine throw', async () => {
    const { cluster, client, other } = setUp()
    const broker = new BrokerState()
    const deliverWithBug = (command: KeyspaceCommand) => {
      cluster.failOver(0, broker)
      vi.spyOn(cluster.machine.store, 'delete').mockImplementation(() => {
        throw new TypeError('bug')
      })
      try {
        return cluster.deliver(command)
      } catch {
        return UNAVAILABLE
      }
    }
    cluster.faults.push(...Array(100).fill(deliverWithBug))
    const replies = [
      client.send('INCR n'),
      client.send('DEL a'),
      other.send('DEL b'),
      cluster.connect().send('INCR n'),
    ]
    const error = expect.stringMatching(/^-ERR internal error/)
    expect(await cluster.until(Promise.all(replies), 500)).toEqual([':1', error, error, ':2'])
  })

  it('loads scripts into a new leader, unless they were flushed', async () => {
    const { cluster, client } = setUp()
    const sha = (await cluster.until(client.send('SCRIPT LOAD', 'return 7'))).slice(-40)
    cluster.failOver()
    await cluster.until(cluster.machine.scripting.load())
    expect(await cluster.until(client.exec(`EVALSHA ${sha} 0`))).toBe('*1 :7')
    await cluster.until(client.send('SCRIPT FLUSH'))
    cluster.failOver()
    expect(await cluster.until(client.send(`EVALSHA ${sha} 0`))).toMatch(/^-NOSCRIPT/)
  })
})

describe('fairness', () => {
  it('keeps the order of a pipeline whose replies need several batches', async () => {
    const { cluster, client } = setUp()
    await client.send('SET large', 'x'.repeat(400_000))
    const deliver = vi.spyOn(cluster, 'deliver')
    const replies = await Promise.all(Array.from({ length: 12 }, () => client.exec('INCR n', 'GET large')))
    expect(replies.map((reply) => reply.split(' ')[1])).toEqual(replies.map((_, index) => `:${index + 1}`))
    expect(deliver.mock.calls.length).toBeGreaterThanOrEqual(4)
  })

  it('throttles a pipeline of endless scripts while another connection is active', async () => {
    const { cluster, client, other } = setUp()
    await cluster.until(other.send('EVAL', 'return 1', '0'))
    let scriptCount = 0
    const scripts = Array.from({ length: 5 }, () => other.send(...ENDLESS).then(() => scriptCount++))
    for (let count = 1; count <= 20; count++) expect(await client.send('INCR n')).toBe(`:${count}`)
    expect(scriptCount).toBeLessThanOrEqual(2)
    await cluster.until(Promise.all(scripts))
  })

  it('serves a user before the many connections of another user', async () => {
    const { cluster, client } = setUp()
    await cluster.until(client.send('EVAL', 'return 1', '0'))
    const script = "for i = 1, 1e9 do redis.call('GET', 'a') end"
    const order: string[] = []
    const hogs = Array.from({ length: 6 }, () => cluster.connect({ name: 'hog', scope: null }))
    const replies = [...hogs.map((hog) => hog.send('EVAL', script, '0')), client.send('INCR n')]
    await cluster.until(Promise.all(replies.map(async (reply) => order.push(await reply))))
    expect(order.indexOf(':1')).toBeLessThanOrEqual(1)
  })

  it('holds the requests of a paused connection, and runs them when it closes', async () => {
    const { client, other } = setUp()
    client.connection.setPaused(true)
    const held = client.send('INCR n')
    expect(await other.send('INCR n')).toBe(':1')
    client.connection.close()
    expect(await held).toBe(':2')
  })

  it.each(['GET large', `SET large ${'x'.repeat(600_000)}`])(
    'throttles a pipeline that fills whole batches (%#)',
    async (line) => {
      const { cluster, client, other } = setUp()
      await other.send('SET large', 'x'.repeat(600_000))
      let replyCount = 0
      const replies = Array.from({ length: 12 }, () => other.send(line).then(() => replyCount++))
      for (let count = 0; count < 20; count++) await client.send('INCR n')
      expect(replyCount).toBeLessThanOrEqual(4)
      await cluster.until(Promise.all(replies))
    },
  )

  it('discards the requests of a closed connection once they prove expensive', async () => {
    const { cluster, client } = setUp()
    const replies = Array.from({ length: 3 }, () => client.send(...ENDLESS))
    client.connection.close()
    expect(await cluster.until(replies[2]!)).toMatch(/was not run/)
  })

  it('does not run held requests after their credential is revoked', async () => {
    const { cluster, other } = setUp()
    let isRevoked = false
    const client = cluster.connect({ name: 'app', scope: null, isRevoked: () => isRevoked })
    client.connection.setPaused(true)
    const held = client.send('INCR n')
    isRevoked = true
    client.connection.setPaused(false)
    expect(await held).toMatch(/^-NOAUTH/)
    expect(await other.send('INCR n')).toBe(':1')
  })

  it('does not run requests whose credential is revoked while a new leader loads the scripts', async () => {
    const { cluster, other } = setUp()
    let isRevoked = false
    const client = cluster.connect({ name: 'app', scope: null, isRevoked: () => isRevoked })
    await cluster.until(other.send('SCRIPT LOAD', 'return 7'))
    cluster.failOver()
    const revoke = (load: KeyspaceCommand) => {
      isRevoked = true
      return cluster.deliver(load)
    }
    // The first batch only learns of the new leader.
    cluster.faults.push((batch) => cluster.deliver(batch), revoke)
    expect(await cluster.until(client.send('INCR n'))).toMatch(/^-NOAUTH/)
    expect(await cluster.until(other.send('INCR n'))).toBe(':1')
  })

  it('limits the queued requests of closed connections', async () => {
    const { client } = setUp()
    client.connection.setPaused(true)
    const replies = Array.from({ length: 20 }, () => client.send('SET a', 'x'.repeat(1_000_000)))
    client.connection.close()
    expect(await replies[0]).toMatch(/was not run/)
  })
})
