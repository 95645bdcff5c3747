import { once } from 'node:events'
import { connect } from 'node:net'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { COMMANDS } from '../../../src/extensions/keyspace/commands/command-table.ts'
import { redisEndpoints } from '../../../src/extensions/keyspace/resp/keyspace-commands.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { RespListener } from '../../../src/gateway/resp/resp-listener.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { type Frame, RespSocket } from '../../support/clients/resp-socket.ts'
import { fakeAccessControl } from '../../support/fakes/fake-access-control.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { settled } from '../../support/runtime/wait.ts'

const ABORTED = 'EXECABORT Transaction discarded because of previous errors.'
const LARGE = 'x'.repeat(900_000)

function show({ text, items }: Frame): string {
  return text ?? items.map(show).join(' ')
}

/** Pipelines commands that are separated by semicolons, and reads `count` frames. Default: one per command. */
async function send(client: RespSocket, script: string, count?: number): Promise<string[]> {
  const commands = script.split('; ').map((line) => line.split(' '))
  client.send(commands)
  return (await client.read(count ?? commands.length)).map(show)
}

async function openSocket(port: number): Promise<RespSocket> {
  const client = await RespSocket.open('127.0.0.1', port)
  onTestFinished(() => client.close())
  return client
}

/** Starts a broker, and a listener with its own clock and ACLs. The leader allows everything. */
async function start(limits: { readonly pendingCommandsMax?: number } = {}, valueBytesMax = 2 ** 20) {
  const service = keyspaceService.clone()
  const broker = await MemoryBroker.start(
    { 'service.value.bytes.max': `${valueBytesMax}` },
    { services: [service] },
  )
  const permissions = new Set([
    'ann read key *',
    'ann write key k',
    'ann write key n',
    'ann read channel *',
    'ann write channel *',
    'ann describe cluster kafka-cluster',
    'bob read channel a*',
    'bob read channel a1',
  ])
  const environment = new ManualEnvironment()
  const { logger, lines } = recordingLogger('warn')
  const security = fakeAccessControl(permissions)
  const listener = await RespListener.open({
    host: '127.0.0.1',
    port: 0,
    ...redisEndpoints(service.port, COMMANDS),
    environment,
    logger,
    security,
    ...limits,
  })
  onTestFinished(async () => {
    const closed = listener.close(0)
    environment.advance(0)
    await closed
    await broker.stop()
  })
  const open = async (user = 'ann') => {
    const client = await openSocket(listener.port)
    await client.call('AUTH', user, user)
    return client
  }
  const openUnread = (input: string) => {
    const socket = connect(listener.port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    socket.write(`AUTH ann ann\r\n${input}`)
    return socket
  }
  return {
    client: await open(),
    open,
    openUnread,
    permissions,
    environment,
    lines,
    listener,
    port: service.port,
  }
}

async function untilReply(client: RespSocket, command: string, expected: string): Promise<void> {
  while ((await send(client, command))[0] !== expected) await settled()
}

describe('transactions', () => {
  it('runs queued commands on EXEC, and none on DISCARD or RESET', async () => {
    const { client } = await start()
    await send(client, 'MULTI; INCR k; DISCARD; MULTI; INCR k; RESET; AUTH ann ann')
    expect(await send(client, 'MULTI; INCR k; MULTI; WATCH k; PING; EXEC; EXEC; DISCARD')).toEqual([
      'OK',
      'QUEUED',
      'ERR MULTI calls can not be nested',
      'ERR WATCH inside MULTI is not allowed',
      'QUEUED',
      '1 PONG',
      'ERR EXEC without MULTI',
      'ERR DISCARD without MULTI',
    ])
  })

  it.each([
    ['ERR unknown command', 'NOPE'],
    ['ERR wrong number of arguments', 'GET'],
    ['NOPERM', 'SET other 1'],
    ['cannot run inside a transaction', 'SUBSCRIBE a'],
    ['ERR argument too large', `SET k ${LARGE}${LARGE}`],
    [
      'ERR transaction too large',
      Array(Math.ceil(2 ** 22 / LARGE.length))
        .fill(`SET k ${LARGE}`)
        .join('; '),
    ],
  ])('aborts after "%s"', async (error, commands) => {
    const { client } = await start()
    const replies = await send(client, `MULTI; INCR k; ${commands}; INCR k; EXEC; EXISTS k`)
    expect(replies.slice(-4)).toEqual([expect.stringContaining(error), 'QUEUED', ABORTED, '0'])
  })

  it.each([
    [['SET k LARGE', 'PUBLISH a LARGE'], 'OK 0'],
    [['SET k LARGE', 'SET n LONG', 'PUBLISH a LARGE'], ABORTED],
    [['SET k LARGE', 'PUBLISH LONG LARGE'], ABORTED],
    [['SET k LARGE', 'PUBLISH a LARGE', 'PUBLISH a LARGE'], ABORTED],
  ])('counts a repeated value once only if it is forwarded once: %j', async (commands, reply) => {
    const { client } = await start({}, 4 * 2 ** 20)
    const script = commands.join('; ').replace('LONG', 'y'.repeat(2 ** 16))
    const replies = await send(client, `MULTI; ${script.replaceAll('LARGE', 'x'.repeat(4_000_000))}; EXEC`)
    expect(replies.at(-1)).toBe(reply)
  })

  it('aborts after load shedding, which spares WATCH, MULTI and EXEC', async () => {
    const { client } = await start({ pendingCommandsMax: 1 })
    expect(await send(client, 'INCR k; WATCH k; MULTI; INCR k; EXEC')).toEqual([
      '1',
      'OK',
      'OK',
      expect.stringMatching(/^BUSY/),
      ABORTED,
    ])
  })

  it.each([
    ['PING', ''],
    ['UNWATCH', '2'],
    ['MULTI; DISCARD', '2'],
    ['MULTI; NOPE; EXEC', '2'],
    ['MULTI; EXEC extra', '2'],
  ])('after a watched key changes and "%s", EXEC returns "%s"', async (commands, result) => {
    const { client } = await start()
    expect((await send(client, `WATCH k; INCR k; ${commands}; MULTI; INCR k; EXEC`)).at(-1)).toBe(result)
  })

  it('limits the memory of open transactions, and frees it when they end', async () => {
    const { client, open } = await start()
    const queue = `MULTI; EXISTS ${LARGE}; EXISTS ${LARGE}`
    for (let count = 0; count < 20; count++) expect((await send(client, `${queue}; EXEC`))[2]).toBe('QUEUED')
    let replies = ''
    for (let count = 0; count < 40 && !replies.includes('OOM'); count++)
      replies += await send(await open(), `MULTI; EXISTS ${LARGE}`)
    expect(replies).toContain('OOM')
  })
})

describe('databases', () => {
  it('selects a database for the rest of a pipeline, until RESET', async () => {
    const { client } = await start()
    const replies = await send(
      client,
      'INCR k; SELECT 1; INCRBY k 5; SELECT 16; GET k; CLIENT INFO; RESET; AUTH ann ann; GET k',
    )
    expect(replies.slice(4, 6)).toEqual(['5', expect.stringContaining(' db=1 ')])
    expect(replies.at(-1)).toBe('1')
  })

  it.each([
    ['MULTI; SELECT 1; SELECT 99; EXEC', '0'],
    ['MULTI; SELECT 1; DISCARD', '1'],
    ['WATCH k; INCR k; MULTI; SELECT 1; EXEC', '1'],
    [`MULTI; SELECT 1; SET k ${LARGE}; APPEND k ${LARGE}; EXEC`, '1'],
  ])('applies a queued SELECT only if its transaction runs (%#)', async (commands, exists) => {
    const { client } = await start()
    expect((await send(client, `INCR k; ${commands}; EXISTS k`)).at(-1)).toBe(exists)
  })

  it.each([
    ['SELECT 0; INCR k; SELECT 1', '2'],
    ['INCR k; SELECT 0', ''],
  ])('watches a key in its own database: after "%s", EXEC returns "%s"', async (commands, result) => {
    const { client } = await start()
    expect((await send(client, `SELECT 1; INCR k; WATCH k; ${commands}; MULTI; INCR k; EXEC`)).at(-1)).toBe(
      result,
    )
  })
})

async function untilBlocked(client: RespSocket, count: number): Promise<void> {
  while (!(await client.call('INFO', 'clients')).text!.includes(`blocked_clients:${count}\r`)) await settled()
}

describe('blocking pops', () => {
  it('runs the rest of a pipeline after the wait, and never waits in a transaction', async () => {
    const { client, open, environment } = await start()
    const other = await open()
    const replies = send(client, 'MULTI; BLPOP k 0; EXEC; BLPOP k 0; INCR n')
    await untilBlocked(other, 1)
    environment.advance(2 * 3_600_000)
    expect(await send(await open(), 'EXISTS n; RPUSH k a')).toEqual(['0', '1'])
    expect(await replies).toEqual(['OK', 'QUEUED', '', 'k a', '1'])
  })

  it.each(['end', 'resetAndDestroy'] as const)('ends the wait of a client after %s', async (close) => {
    const { client, openUnread } = await start()
    const socket = openUnread('BLPOP k 0\r\nINCR n\r\n')
    await untilBlocked(client, 1)
    socket.write('INCR n\r\n')
    socket[close]()
    await untilBlocked(client, 0)
    expect(await send(client, 'RPUSH k a; LLEN k; EXISTS n')).toEqual(['1', '1', '0'])
  })

  it('does not delay a shutdown', async () => {
    const { client, open, listener } = await start()
    client.send([['BLPOP', 'k', '0']])
    await untilBlocked(await open(), 1)
    await listener.close(60_000)
    await expect(client.read(1)).rejects.toThrow('closed')
  })

  it('keeps the order of waiters on different brokers across a failover', async () => {
    const cluster = await MemoryCluster.start({ 'resp.listener': '127.0.0.1:0' }, 3, [keyspaceService])
    onTestFinished(() => cluster.stop())
    const openOn = ({ broker }: (typeof cluster.members)[number]) => openSocket(broker.broker.resp!.port)
    await cluster.done(send(await openOn(cluster.members[0]!), 'SET creates-the-topic 1'))
    await cluster.pass(6_000)
    const leader = await cluster.leaderOf('__millrace_keyspace')
    const [one, two] = cluster.members.filter((member) => member !== leader)
    const waiters: RespSocket[] = []
    for (const [member, count] of [
      [leader, 1],
      [one!, 1],
      [two!, 1],
      [one!, 2],
    ] as const) {
      waiters.push(await openOn(member))
      waiters.at(-1)!.send([['BLPOP', 'q', '0']])
      await cluster.done(untilBlocked(await openOn(member), count))
    }
    await cluster.done(leader.broker.stop())
    await cluster.done(send(await openOn(two!), 'RPUSH q a b c'))
    const replies = await cluster.done(Promise.all(waiters.slice(1).map((waiter) => waiter.read(1))))
    expect(replies.flat().map(show)).toEqual(['q a', 'q b', 'q c'])
  })
})

describe('INFO', () => {
  it('returns the requested sections, with the effects of earlier commands', async () => {
    const { client } = await start()
    const replies = await send(
      client,
      'SET k 1 EX 99; SET n 1; SELECT 9; SET k 1; INFO keyspace; INFO MEMORY nope; INFO',
    )
    expect(replies[4]).toBe('# Keyspace\r\ndb0:keys=2,expires=1\r\ndb9:keys=1,expires=0\r\n')
    expect(replies[5]).toMatch(
      /^# Memory\r\n[^#]*used_memory:159\r\nused_memory_human:159B\r\nmaxmemory:[1-9][^#]*$/,
    )
    expect(replies[6]!.match(/^# /gm)).toHaveLength(7)
  })

  it('omits totals that the user may not see, or that are unknown', async () => {
    const { client, open, port } = await start()
    await send(client, 'SET k 1')
    const denied = await send(await open('bob'), 'INFO keyspace; INFO; INFO memory')
    vi.spyOn(port, 'query').mockResolvedValue({ rejected: 'loading' })
    const unknown = await send(client, 'INFO keyspace; INFO all; INFO memory')
    expect([denied[0], unknown[0]]).toEqual([
      expect.stringMatching(/^NOPERM/),
      expect.stringMatching(/^TRYAGAIN/),
    ])
    for (const all of [denied[1], unknown[1]]) {
      expect(all).toContain('loading:0')
      expect(all).not.toMatch(/used_memory|Keyspace/)
    }
    expect([denied[2], unknown[2]]).toEqual(Array(2).fill('# Memory\r\nmaxmemory_policy:noeviction\r\n'))
  })
})

it('holds back pipelined commands while their replies are unread', async () => {
  const { client, openUnread } = await start()
  await client.call('SET', 'k', LARGE)
  const socket = openUnread('GET k\r\nINCR n\r\n'.repeat(60))
  await once(socket, 'readable')
  for (let count = 0; count < 100; count++) expect(Number(await send(client, 'GET n'))).toBeLessThan(30)
  socket.resume()
  await untilReply(client, 'GET n', '60')
})

it('accepts a large pipeline from a client that reads only after it has sent everything', async () => {
  const { client, openUnread } = await start()
  await client.call('SET', 'k', LARGE)
  const socket = openUnread('GET k\r\n'.repeat(20))
  await once(socket, 'readable')
  socket.end(`${`EXISTS ${'k'.repeat(4_000)}\r\n`.repeat(2_000)}INCR n\r\n`)
  await once(socket, 'finish')
  socket.resume()
  await untilReply(client, 'GET n', '1')
})

it('does not echo an oversized key in a denial', async () => {
  const { client } = await start()
  const { raw } = await client.call('DEL', LARGE)
  expect(raw.slice(0, 7)).toBe('-NOPERM')
  expect(raw.length).toBeLessThan(5_000)
})

describe('pub/sub', () => {
  it('restricts a RESP2 connection while it has subscriptions', async () => {
    const { client, open } = await start()
    expect(await send(client, 'SUBSCRIBE a a; PSUBSCRIBE ?; PING x; GET k', 5)).toEqual([
      'subscribe a 1',
      'subscribe a 1',
      'psubscribe ? 2',
      'pong x',
      expect.stringMatching(/^ERR Can't execute 'get'/),
    ])
    expect(await send(await open(), 'PUBLISH a \xff')).toEqual(['2'])
    expect(await send(client, 'UNSUBSCRIBE; PUNSUBSCRIBE ?; PING', 5)).toEqual([
      'message a \xff',
      'pmessage ? a \xff',
      'unsubscribe a 1',
      'punsubscribe ? 0',
      'PONG',
    ])
  })

  it('pushes exactly the messages between SUBSCRIBE and UNSUBSCRIBE in a RESP3 pipeline', async () => {
    const { client, open } = await start()
    await send(await open(), 'SUBSCRIBE a')
    await send(client, 'HELLO 3; PUBLISH a 1; SUBSCRIBE a; PUBLISH a 2; UNSUBSCRIBE; PUBLISH a 3', 1)
    const frames = await client.read(6)
    const ofType = (type: string) => frames.filter(({ raw }) => raw[0] === type).map(show)
    expect(ofType('>')).toEqual(['subscribe a 1', 'message a 2', 'unsubscribe a 0'])
    expect(ofType(':')).toEqual(['1', '2', '1'])
  })

  it('delivers no message of a transaction that was rolled back', async () => {
    const { client, open } = await start()
    await send(client, 'SUBSCRIBE a')
    await send(await open(), `MULTI; PUBLISH a lost; SET k ${LARGE}; APPEND k ${LARGE}; EXEC; PUBLISH a kept`)
    expect((await client.read(1)).map(show)).toEqual(['message a kept'])
  })

  it('ends subscriptions on RESET and on disconnect, but not when idle', async () => {
    const { client, open, environment } = await start()
    const other = await open()
    for (const each of [client, other]) await send(each, 'SUBSCRIBE a')
    environment.advance(2 * 3_600_000)
    expect((await send(client, 'RESET; AUTH ann ann; PUBLISH a x')).at(-1)).toBe('1')
    other.close()
    await untilReply(client, 'PUBSUB NUMSUB a', 'a 0')
  })

  it('checks the ACLs on subscription and for each message', async () => {
    const { client, open, permissions } = await start()
    const bob = await open('bob')
    for (const reply of await send(bob, 'SUBSCRIBE a1 b; PSUBSCRIBE *; PUBSUB NUMSUB b'))
      expect(reply).toMatch(/^NOPERM/)
    await send(bob, 'PSUBSCRIBE a*')
    await send(client, 'PUBLISH a2 denied; PUBLISH a1 allowed')
    expect((await bob.read(1)).map(show)).toEqual(['pmessage a* a1 allowed'])
    permissions.delete('bob read channel a*')
    await send(client, 'PUBLISH a1 revoked')
    await expect(bob.read(1)).rejects.toThrow('closed')
  })

  it('limits names, subscriptions per connection, and patterns per user', async () => {
    const { client, open } = await start()
    const names = (prefix: number, length: number) =>
      Array.from({ length }, (_, index) => `${prefix}:${index}`).join(' ')
    expect((await client.call('SUBSCRIBE', 'x'.repeat(1_025))).text).toContain('too long')
    await send(client, `PSUBSCRIBE ${names(0, 256)}`, 256)
    expect((await client.call('PSUBSCRIBE', 'more')).text).toMatch(/^OOM/)
    expect(await send(await open('bob'), 'PSUBSCRIBE a*')).toEqual(['psubscribe a* 1'])
    await send(client, 'PUNSUBSCRIBE', 256)
    for (const prefix of [1, 2, 3, 4]) await send(client, `SUBSCRIBE ${names(prefix, 1_000)}`, 1_000)
    expect(String(await send(client, `SUBSCRIBE ${names(5, 97)}`))).toContain('too many subscriptions')
    expect(await send(await open(), 'PUBLISH 4:999 x')).toEqual(['1'])
  })

  it("spares a user's subscribers if another user's messages overflow", async () => {
    const { client, open } = await start()
    const bob = await open('bob')
    const flooded = await open()
    await send(bob, 'SUBSCRIBE a1')
    const patterns = Array.from({ length: 9 }, (_, index) => `f${'*'.repeat(index)}`)
    await send(flooded, `PSUBSCRIBE ${patterns.join(' ')}`, patterns.length)
    await send(client, `MULTI; PUBLISH f ${LARGE.slice(400_000)}; PUBLISH a1 ${LARGE}; EXEC`)
    expect((await bob.read(1))[0]!.items[2]!.text).toHaveLength(LARGE.length)
    await expect(flooded.read(1)).rejects.toThrow('closed')
  })

  it.each([`*[${'z'.repeat(1_000)}]`, `*${'?'.repeat(50)}`, '*'.repeat(1_000)])(
    'rejects slow patterns before they make PUBLISH exceed the work limit (%#)',
    async (pattern) => {
      const { client, open } = await start()
      const commands = Array.from({ length: 256 }, (_, index) => ['PSUBSCRIBE', pattern + index])
      const replies = await (await open()).pipeline(commands)
      expect(await send(client, `PUBLISH ${'a'.repeat(200)} x`)).toEqual(['0'])
      expect(replies.at(-1)!.text).toMatch(/^OOM/)
    },
  )

  it('disconnects a subscriber that does not read', async () => {
    const { client, openUnread, lines } = await start()
    openUnread('SUBSCRIBE a\r\n')
    await untilReply(client, 'PUBSUB NUMSUB a', 'a 1')
    await untilReply(client, `PUBLISH a ${LARGE}`, '0')
    expect(lines.join()).toContain('client read its messages too slowly')
  })

  it('delivers in order on every broker, and disconnects the subscribers that a failover interrupts', async () => {
    const cluster = await MemoryCluster.start({ 'resp.listener': '127.0.0.1:0' }, 3, [keyspaceService])
    onTestFinished(() => cluster.stop())
    const openAll = () =>
      Promise.all(cluster.members.map(({ broker }) => openSocket(broker.broker.resp!.port)))
    const subscribers = await openAll()
    const publishers = await openAll()
    for (const subscriber of subscribers) await cluster.done(send(subscriber, 'SUBSCRIBE a'))
    const leader = await cluster.leaderOf('__millrace_keyspace')
    const leaderIndex = cluster.members.indexOf(leader)
    const publisher = publishers[(leaderIndex + 1) % 3]!
    const expectDelivery = async (messages: readonly string[]) => {
      const counts = await send(publisher, messages.map((message) => `PUBLISH a ${message}`).join('; '))
      expect(counts).toEqual(messages.map(() => String(subscribers.length)))
      for (const subscriber of subscribers)
        expect((await subscriber.read(messages.length)).map(({ items }) => items[2]!.text)).toEqual(messages)
    }
    await cluster.pass(6_000)
    await cluster.done(expectDelivery(Array.from({ length: 2_000 }, (_, index) => `\xff${index}`)))
    await cluster.done(leader.broker.stop())
    for (const subscriber of subscribers.splice(0))
      await expect(cluster.done(subscriber.read(1))).rejects.toThrow('closed')
    for (const { broker } of cluster.members.filter((member) => member !== leader))
      subscribers.push(await openSocket(broker.broker.resp!.port))
    for (const subscriber of subscribers) await cluster.done(send(subscriber, 'SUBSCRIBE a'))
    await cluster.done(untilReply(publisher, 'PUBSUB NUMSUB a', 'a 2'))
    await cluster.done(expectDelivery(['after']))
  })
})
