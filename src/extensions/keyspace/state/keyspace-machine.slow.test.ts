import { describe, expect, it } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { createApiKeyScope } from '../../../security/api-keys/key-scope.ts'
import { EventBatcher } from '../../../state-machine/event-batcher.ts'
import { RollingCheckpoint } from '../../../state-machine/rolling-checkpoint.ts'
import { adapterCodec } from '../../../state-machine/service/adapter/adapter-event.ts'
import { STALE_ACLS_REASON } from '../../../state-machine/service/service-access.ts'
import { keyspaceCodec } from './keyspace-event.ts'

const HOUR_MS = 3_600_000

function setUp() {
  const cluster = new FakeKeyspaceCluster()
  return { cluster, environment: cluster.environment, client: cluster.connect(), other: cluster.connect() }
}

describe('TIME', () => {
  const READ = "local t=redis.call('TIME') return t[1]*1000000+t[2]"

  it('differs for each script of a burst, and follows the wall clock', async () => {
    const { cluster, environment, client } = setUp()
    const read = async () => Number((await cluster.until(client.send('EVAL', READ, '0'))).slice(1))
    const times = await Promise.all(Array.from({ length: 50 }, read))
    expect(new Set(times).size).toBe(50)
    expect(times).toEqual(times.toSorted())
    cluster.wallStepMs = -HOUR_MS
    environment.advance(1_000)
    expect(Math.abs((await read()) / 1000 - (environment.wallMs() - HOUR_MS))).toBeLessThan(50)
  })

  it('advances within a script', async () => {
    const { cluster, client } = setUp()
    const script = `local function read() ${READ} end local first=read() return read()>first`
    expect(await cluster.until(client.send('EVAL', script, '0'))).toBe(':1')
  })
})

describe('expiry', () => {
  it.each([HOUR_MS, -HOUR_MS])('ignores a clock step of %i ms, except for absolute times', async (stepMs) => {
    const { cluster, environment, client } = setUp()
    await client.send('SET lock a PX 1000')
    cluster.wallStepMs = stepMs
    environment.advance(400)
    expect(await client.send('PTTL lock')).toBe(':600')
    expect(await client.send('PEXPIRETIME lock')).toBe(`:${environment.wallMs() + stepMs + 600}`)
    environment.advance(601)
    expect(await client.send('EXISTS lock')).toBe(':0')
  })

  it('resumes from the logged time on a leader whose clock is ahead', async () => {
    const { cluster, environment, client } = setUp()
    await client.send('SET lock a PX 5000')
    environment.advance(2_200)
    cluster.wallStepMs = HOUR_MS
    cluster.failOver(700)
    expect(await client.send('PTTL lock')).toBe(':3000')
  })

  it('never restores a key that a client has seen expire', async () => {
    const { cluster, environment, client } = setUp()
    await client.send('SET lock a PX 10')
    environment.advance(11)
    expect(await client.send('EXISTS lock')).toBe(':0')
    cluster.failOver()
    expect(await client.send('EXISTS lock')).toBe(':0')
  })

  it('deletes unread keys after a failover, writes little while idle, and then stops', async () => {
    const { cluster, environment, client } = setUp()
    await client.exec('SET kept a', `SET expiring a PX ${HOUR_MS}`)
    cluster.failOver()
    environment.advance(HOUR_MS + 10_000)
    expect(cluster.machine.store.keyCount).toBe(1)
    expect(cluster.log.length).toBeLessThan(150)
    expect(environment.pendingTimers).toBe(0)
  })
})

it('keeps the log within a few times the state while clients write large values', async () => {
  const { cluster, client } = setUp()
  const stateBytes = 4_000_000
  const small = 'x'.repeat(1_000)
  await Promise.all(Array.from({ length: stateBytes / 1_000 }, (_, key) => client.send(`SET ${key}`, small)))
  const batcher = new EventBatcher(adapterCodec(keyspaceCodec), 2 * stateBytes)
  const checkpoints = new RollingCheckpoint(
    () => cluster.adapter.checkpoint(),
    (error) => expect.fail(`${error}`),
  )
  let logBytes = 0
  while (checkpoints.onCommitted(Number.POSITIVE_INFINITY) === null) {
    await client.send('SET large', 'x'.repeat(500_000))
    batcher.add(cluster.log.splice(0), 0)
    checkpoints.appendSlice(batcher, 0, 0)
    for (const { length } of batcher.drain()) logBytes += length
  }
  expect(logBytes / stateBytes).toBeLessThan(5)
})

describe('transactions', () => {
  it('keeps the other writes if a command fails', async () => {
    expect(await setUp().client.exec('SET a x', 'INCR a', 'GET a')).toMatch(/^\*3 \+OK -ERR .* \$1 x$/)
  })

  it.each([
    ['x', 17, 2],
    ['\xff', 13, 1],
  ])('changes nothing if the replies exceed the limit (%j)', async (byte, count, featureLevel) => {
    const { cluster, client } = setUp()
    cluster.featureLevel = featureLevel
    await client.send('SET large', byte.repeat(500_000))
    const reply = await client.exec('SET a 1', ...Array(count).fill('GET large'))
    expect(reply.slice(0, 100)).toMatch(/^-ERR the reply .*limit/)
    expect(await client.send('EXISTS a')).toBe(':0')
    cluster.failOver()
    expect(await client.send('EXISTS a')).toBe(':0')
  })

  it.each([
    ['SET a 1', '*-1'],
    ['DEL a', '*-1'],
    ['FLUSHALL', '*-1'],
    ['SET a 2 NX', '*1 :1'],
    ['SET unrelated 1', '*1 :1'],
  ])('after WATCH a and %s, EXEC returns %s', async (line, expected) => {
    const { client, other } = setUp()
    await other.send('SET a 1')
    await client.watch('a')
    await other.send(line)
    await client.watch('a', 'b')
    expect(await client.exec('INCR n')).toBe(expected)
    expect(await client.exec('INCR m')).toBe('*1 :1')
  })

  it('aborts after FLUSHALL only if a key existed while it was watched', async () => {
    const { client, other } = setUp()
    await other.send('SET unrelated 1')
    await client.watch('a')
    await other.exec('FLUSHALL', 'SET b 1')
    await client.watch('b')
    expect(await client.exec('INCR n')).toBe('*1 :1')
    await client.watch('b')
    await other.exec('FLUSHALL', 'SET c 1')
    await client.watch('c')
    expect(await client.exec('INCR n')).toBe('*-1')
  })

  it('aborts only if the key expires after WATCH', async () => {
    const { environment, client } = setUp()
    await client.exec('SET early 1 PX 5', 'SET late 1 PX 15')
    environment.advance(10)
    expect(await Promise.all([client.watch('early'), client.exec('INCR n')])).toEqual(['+OK', '*1 :1'])
    await client.watch('late')
    environment.advance(10)
    expect(await client.exec('INCR n')).toBe('*-1')
  })

  it('aborts if an earlier leader received one of the WATCH commands', async () => {
    const { cluster, client } = setUp()
    await client.watch('a')
    cluster.failOver()
    await client.watch('b')
    expect(await client.exec('INCR n')).toBe('*-1')
  })

  it('releases the watches of a closed connection', async () => {
    const { cluster, client, other } = setUp()
    await client.watch('a')
    client.connection.close()
    await other.send('GET a')
    expect([...cluster.machine.watches.keys()]).toEqual([])
  })

  it('evicts only the watches of the user that fills the memory', async () => {
    const { cluster, client } = setUp()
    const keys = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(4_000))
    const hogs = Array.from({ length: 50 }, () => cluster.connect({ name: 'hog', scope: null }))
    await client.watch('a')
    for (const hog of hogs) expect(await hog.watch(...keys.slice(50))).toBe('+OK')
    expect(await hogs[49]!.watch(...keys)).toMatch(/watch fewer keys/)
    expect(await hogs[0]!.exec('INCR n')).toBe('*-1')
    expect(await client.exec('INCR n')).toBe('*1 :1')
  })
})

describe('authorization', () => {
  it('checks the UTF-8 names of keys against the ACLs', async () => {
    const { cluster, client } = setUp()
    cluster.denialOf = (_owner, definition, permissionsOf) =>
      permissionsOf(definition)[0]!.name === 'é' ? 'denied' : null
    const key = Buffer.from('é').toString('latin1')
    expect(await client.send(`SET ${key} 1`)).toMatch(/^-NOPERM/)
    expect(await client.exec('SET a 1', `GET ${key}`)).toMatch(/^-EXECABORT .*NOPERM/)
    expect(await client.send('EXISTS a')).toBe(':0')
    expect(await client.watch(key)).toMatch(/^-NOPERM/)
  })

  it("enforces an API key's scope without an authorizer, also in scripts", async () => {
    const { cluster } = setUp()
    const scope = createApiKeyScope([{ type: 'key', pattern: 'prefixed', name: 'app:', operation: 'write' }])
    const client = cluster.connect({ name: 'app', scope })
    expect(await client.send('SET app:a 1')).toBe('+OK')
    for (const line of ['GET app:a', 'SET b 1', 'FLUSHALL', 'PUBLISH app:a x'])
      expect(await client.send(line)).toMatch(/^-NOPERM/)
    expect(await cluster.until(client.send('EVAL', "redis.call('SET', 'b', 1)", '0'))).toMatch(/permission/)
  })

  it('rolls back a transaction during which the ACLs become stale', async () => {
    const { cluster, client } = setUp()
    cluster.denialOf = () => (cluster.machine.store.keyCount > 0 ? STALE_ACLS_REASON : null)
    expect(await client.exec('SET a 1', 'SET b 1')).toMatch(/^-TRYAGAIN .*nothing was changed/)
    expect(await client.send('EXISTS a b')).toBe(':0')
  })

  it("holds a command while the leader's ACLs may be stale", async () => {
    const { cluster, environment, client } = setUp()
    cluster.denialOf = () => (environment.monotonicMs() < 100 ? STALE_ACLS_REASON : null)
    expect(await cluster.until(client.send('INCR n'))).toBe(':1')
  })
})

describe('long names', () => {
  it("completes SCAN despite another user's long keys", async () => {
    const { client, other } = setUp()
    await Promise.all(
      Array.from({ length: 1_000 }, (_, index) => other.send('SET', `${index}`.padEnd(4_000), '')),
    )
    expect(await client.send('SCAN 0 MATCH mine* COUNT 1000')).toMatch(/^\*2 /)
  })

  it('rejects a channel name that is longer than the part that ACLs check', async () => {
    expect(await setUp().client.send('PUBLISH', 'x'.repeat(4_097), '')).toMatch(/^-ERR the channel name/)
  })
})
