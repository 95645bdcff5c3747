import { describe, expect, test } from 'vitest'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  PRODUCE_RESPONSE,
  produceFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { type Deferred, deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { CLOSE_CONNECTION, NO_RESPONSE } from './handler.ts'

/** Creates a Produce handler whose responses the test resolves manually. */
function manualProduce() {
  const calls: Deferred<ResponseOf<'Produce'> | typeof NO_RESPONSE | typeof CLOSE_CONNECTION>[] = []
  return {
    calls,
    Produce: () => {
      const call = deferred<ResponseOf<'Produce'> | typeof NO_RESPONSE | typeof CLOSE_CONNECTION>()
      calls.push(call)
      return call.promise
    },
  }
}

describe('request ordering', () => {
  test('B1: sends responses in request order even if handlers finish out of order', async () => {
    const { calls, Produce } = manualProduce()
    const fixture = await startNetFixture({ Produce })
    const client = await fixture.connect()
    const random = new ManualEnvironment({ seed: 7 })
    const order = Array.from({ length: 40 }, (_, index) => index)
    client.write(Buffer.concat(order.map((id) => produceFrame(id))))
    await until(() => calls.length === order.length)
    const finishing = [...order].sort(() => random.random() - 0.5)
    for (const index of finishing) {
      calls[index]!.resolve(PRODUCE_RESPONSE)
      if (random.random() < 0.5) await nextTurn()
    }
    for (const id of order) expect(await client.nextId()).toBe(id)
    await until(() => fixture.budget.usedBytes === 0)
  })

  test.each([
    ['synchronous', HEARTBEAT_RESPONSE],
    ['asynchronous', Promise.resolve(HEARTBEAT_RESPONSE)],
  ])('yields to the event loop between slow requests with a %s handler', async (_, response) => {
    const environment = Object.assign(new ManualEnvironment(), { defer: setImmediate })
    const events: string[] = []
    const Heartbeat = () => {
      environment.advance(40)
      events.push('request')
      setImmediate(() => setImmediate(() => events.push('poll')))
      return response
    }
    const client = await (await startNetFixture({ Heartbeat }, { environment })).connect()
    client.write(Buffer.concat([1, 2, 3].map((id) => heartbeatFrame(id))))
    for (const id of [1, 2, 3]) expect(await client.nextId()).toBe(id)
    expect(events.slice(0, 5)).toEqual(['request', 'poll', 'request', 'poll', 'request'])
  })

  test('pipelines at most 64 Produce requests', async () => {
    const { calls, Produce } = manualProduce()
    const fixture = await startNetFixture({ Produce })
    const client = await fixture.connect()
    client.write(Buffer.concat(Array.from({ length: 70 }, (_, id) => produceFrame(id))))
    await until(() => calls.length >= 64)
    await nextTurn()
    expect(calls.length).toBe(64)
    calls[1]!.resolve(PRODUCE_RESPONSE)
    await nextTurn()
    expect(calls.length).toBe(64)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 66)
    for (const call of calls) call.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 70)
    for (const call of calls) call.resolve(PRODUCE_RESPONSE)
    for (let id = 0; id < 70; id++) expect(await client.nextId()).toBe(id)
  })

  test('stops pipelining Produce requests at 8 MiB, but still accepts a larger request', async () => {
    const { calls, Produce } = manualProduce()
    const fixture = await startNetFixture({ Produce })
    const client = await fixture.connect()
    const large = Buffer.alloc(3 * 1024 * 1024)
    client.write(Buffer.concat([1, 2, 3, 4].map((id) => produceFrame(id, large))))
    client.write(produceFrame(5, Buffer.alloc(9 * 1024 * 1024)))
    client.write(produceFrame(6))
    await until(() => calls.length >= 3)
    for (let spins = 0; spins < 20; spins++) await nextTurn()
    expect(calls.length).toBe(3)
    calls[1]!.resolve(PRODUCE_RESPONSE)
    await nextTurn()
    expect(calls.length).toBe(3)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 5)
    for (let spins = 0; spins < 20; spins++) await nextTurn()
    expect(calls.length).toBe(5)
    for (const call of calls) call.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 6)
    calls[5]!.resolve(PRODUCE_RESPONSE)
    for (let id = 1; id <= 6; id++) expect(await client.nextId()).toBe(id)
  })

  test('handles requests other than Produce one at a time', async () => {
    const { calls, Produce } = manualProduce()
    const heartbeats: Deferred<typeof HEARTBEAT_RESPONSE>[] = []
    const Heartbeat = () => {
      const call = deferred<typeof HEARTBEAT_RESPONSE>()
      heartbeats.push(call)
      return call.promise
    }
    const fixture = await startNetFixture({ Produce, Heartbeat })
    const client = await fixture.connect()
    client.write(
      Buffer.concat([
        produceFrame(1),
        produceFrame(2),
        heartbeatFrame(3),
        heartbeatFrame(4),
        produceFrame(5),
      ]),
    )
    await until(() => calls.length === 2)
    await nextTurn()
    expect(heartbeats.length).toBe(0)
    calls[1]!.resolve(PRODUCE_RESPONSE)
    await nextTurn()
    expect(heartbeats.length).toBe(0)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await until(() => heartbeats.length === 1)
    await nextTurn()
    expect([calls.length, heartbeats.length]).toEqual([2, 1])
    heartbeats[0]!.resolve(HEARTBEAT_RESPONSE)
    await until(() => heartbeats.length === 2)
    await nextTurn()
    expect(calls.length).toBe(2)
    heartbeats[1]!.resolve(HEARTBEAT_RESPONSE)
    await until(() => calls.length === 3)
    calls[2]!.resolve(PRODUCE_RESPONSE)
    for (const id of [1, 2, 3, 4, 5]) expect(await client.nextId()).toBe(id)
  })

  test('B5: a pending request does not block other connections', async () => {
    const waiting = deferred<typeof HEARTBEAT_RESPONSE>()
    let first = true
    const fixture = await startNetFixture({
      Heartbeat: () => {
        if (!first) return HEARTBEAT_RESPONSE
        first = false
        return waiting.promise
      },
    })
    const slow = await fixture.connect()
    const quick = await fixture.connect()
    slow.write(heartbeatFrame(1))
    await until(() => !first)
    quick.write(heartbeatFrame(2))
    expect(await quick.nextId()).toBe(2)
    waiting.resolve(HEARTBEAT_RESPONSE)
    expect(await slow.nextId()).toBe(1)
  })

  test('B2: handles frames split at any byte, and many frames in one chunk', async () => {
    const seen: string[] = []
    const fixture = await startNetFixture({
      Heartbeat: (request) => {
        seen.push(request.groupId)
        return HEARTBEAT_RESPONSE
      },
    })
    const client = await fixture.connect()
    const frames = Buffer.concat([
      heartbeatFrame(1, 'one'),
      heartbeatFrame(2, 'two'),
      heartbeatFrame(3, 'three'),
    ])
    for (let split = 0; split <= frames.length; split++) {
      client.write(Buffer.from(frames.subarray(0, split)))
      await nextTurn()
      await nextTurn()
      client.write(Buffer.from(frames.subarray(split)))
      for (const id of [1, 2, 3]) expect(await client.nextId()).toBe(id)
      expect(seen.splice(0)).toEqual(['one', 'two', 'three'])
    }
    client.write(Buffer.concat(Array.from({ length: 500 }, (_, id) => heartbeatFrame(id))))
    for (let id = 0; id < 500; id++) expect(await client.nextId()).toBe(id)
  })
})

describe('requests without a response', () => {
  test('B3: sends nothing for acks=0 and keeps later correlation ids correct', async () => {
    const fixture = await startNetFixture({ Produce: () => NO_RESPONSE, Heartbeat: () => HEARTBEAT_RESPONSE })
    const client = await fixture.connect()
    client.write(Buffer.concat([produceFrame(1), produceFrame(2), heartbeatFrame(3), produceFrame(4)]))
    expect(await client.nextId()).toBe(3)
    await until(() => fixture.budget.usedBytes === 0)
    expect(client.frameCount).toBe(0)
  })

  test('B3: sends earlier responses before a handler closes the connection', async () => {
    const { calls, Produce } = manualProduce()
    const fixture = await startNetFixture({ Produce })
    const client = await fixture.connect()
    client.write(Buffer.concat([produceFrame(1), produceFrame(2), produceFrame(3), produceFrame(4)]))
    await until(() => calls.length === 4)
    calls[2]!.resolve(PRODUCE_RESPONSE)
    calls[1]!.resolve(CLOSE_CONNECTION)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await client.closed
    expect(client.frameCount).toBe(1)
    expect(await client.nextId()).toBe(1)
    expect(fixture.budget.usedBytes).toBe(produceFrame(4).length)
    calls[3]!.resolve(PRODUCE_RESPONSE)
    await until(() => fixture.budget.usedBytes === 0)
  })

  test('handles requests received before the client half-closed the connection', async () => {
    let produced = 0
    const fixture = await startNetFixture({
      Produce: () => {
        produced++
        return NO_RESPONSE
      },
      Heartbeat: async () => {
        await nextTurn()
        return HEARTBEAT_RESPONSE
      },
    })
    const client = await fixture.connect()
    client.socket.end(
      Buffer.concat([
        produceFrame(1),
        heartbeatFrame(2),
        produceFrame(3),
        heartbeatFrame(4),
        produceFrame(5),
      ]),
    )
    await client.closed
    expect(produced).toBe(3)
    await until(() => fixture.listener.connectionCount === 0 && fixture.budget.usedBytes === 0)
  })

  test('calls onClose listeners if the client disconnects during a request', async () => {
    const { calls, Produce } = manualProduce()
    let closedCalls = 0
    const fixture = await startNetFixture({
      Produce: (_request, context) => {
        const unsubscribe = context.connection.onClose(() => closedCalls++)
        context.connection.onClose(() => closedCalls++)
        unsubscribe()
        return Produce()
      },
    })
    const client = await fixture.connect()
    client.write(produceFrame(1))
    await until(() => calls.length === 1)
    client.socket.destroy()
    await until(() => fixture.listener.connectionCount === 0)
    expect(closedCalls).toBe(1)
    expect(fixture.budget.usedBytes).toBe(produceFrame(1).length)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await until(() => fixture.budget.usedBytes === 0)
  })
})

describe('limits', () => {
  test('pauses reading while the request memory budget is exhausted', async () => {
    const { calls, Produce } = manualProduce()
    const records = Buffer.alloc(400_000, 1)
    const budget = new ByteBudget(1_000_000)
    const fixture = await startNetFixture({ Produce }, { budget })
    const first = await fixture.connect()
    const second = await fixture.connect()
    first.write(Buffer.concat([produceFrame(1, records), produceFrame(2, records)]))
    await until(() => calls.length === 2)
    second.write(Buffer.concat([produceFrame(3, records), produceFrame(4, records)]))
    await until(() => budget.waitingCount === 1)
    expect(calls.length).toBe(2)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 3)
    expect(await first.nextId()).toBe(1)
    calls[1]!.resolve(PRODUCE_RESPONSE)
    await until(() => calls.length === 4)
    for (const call of calls) call.resolve(PRODUCE_RESPONSE)
    expect(await second.nextId()).toBe(3)
    expect(await second.nextId()).toBe(4)
    await until(() => budget.usedBytes === 0)
  })

  test('removes closed connections from the queue for request memory', async () => {
    const { calls, Produce } = manualProduce()
    const records = Buffer.alloc(100_000, 1)
    const environment = new ManualEnvironment()
    const budget = new ByteBudget(150_000)
    const fixture = await startNetFixture({ Produce }, { budget, environment })
    const first = await fixture.connect()
    const second = await fixture.connect()
    const third = await fixture.connect()
    first.write(produceFrame(1, records))
    await until(() => calls.length === 1)
    second.write(produceFrame(2, records))
    third.write(produceFrame(3, records))
    await until(() => budget.waitingCount === 2)
    const closed = fixture.listener.close(1000)
    await Promise.all([second.closed, third.closed])
    expect(budget.waitingCount).toBe(0)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    expect(await first.nextId()).toBe(1)
    await closed
    expect(budget.usedBytes).toBe(0)
  })

  test('pauses a client that does not read responses, and disconnects it after 30 s', async () => {
    const environment = new ManualEnvironment()
    const body = Buffer.alloc(256 * 1024, 1)
    let handled = 0
    const fixture = await startNetFixture(
      {
        SaslAuthenticate: () => {
          handled++
          return { errorCode: 0, errorMessage: null, authBytes: body, sessionLifetimeMs: 0 }
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.socket.pause()
    const request = saslFrame()
    client.write(Buffer.concat(Array.from({ length: 400 }, () => request)))
    await until(() => handled > 0)
    for (let sweep = 0; fixture.listener.connectionCount > 0; sweep++) {
      expect(sweep).toBeLessThan(100)
      environment.advance(5000)
      await nextTurn()
    }
    expect(handled).toBeLessThan(200)
    expect(fixture.lines.some((line) => line.includes('stopped reading responses'))).toBe(true)
    expect(fixture.budget.usedBytes).toBe(0)
  })

  test('delivers all responses to a slow reader', async () => {
    const environment = new ManualEnvironment()
    const body = Buffer.alloc(1024 * 1024, 1)
    const fixture = await startNetFixture(
      {
        SaslAuthenticate: () => ({ errorCode: 0, errorMessage: null, authBytes: body, sessionLifetimeMs: 0 }),
      },
      { environment },
    )
    const client = await fixture.connect()
    const request = saslFrame()
    client.write(Buffer.concat(Array.from({ length: 30 }, () => request)))
    for (let index = 0; index < 30; index++) {
      client.socket.pause()
      for (let spins = 0; spins < 5; spins++) await nextTurn()
      environment.advance(5000)
      client.socket.resume()
      expect((await client.next()).length).toBeGreaterThan(body.length)
    }
  })

  test('disconnects a client that stalls mid-request after 30 s', async () => {
    const environment = new ManualEnvironment()
    const fixture = await startNetFixture({ Produce: () => NO_RESPONSE }, { environment })
    const client = await fixture.connect()
    client.write(produceFrame(1, Buffer.alloc(1000)).subarray(0, 500))
    await until(() => fixture.budget.usedBytes > 0)
    environment.advance(5000)
    environment.advance(25_000)
    expect(fixture.listener.connectionCount).toBe(1)
    environment.advance(10_000)
    await client.closed
    expect(fixture.budget.usedBytes).toBe(0)
    expect(fixture.lines.some((line) => line.includes('in the middle of a request'))).toBe(true)
  })

  test('B7: closes an idle connection after 10 minutes, unless a request is pending', async () => {
    const environment = new ManualEnvironment()
    const { calls, Produce } = manualProduce()
    const fixture = await startNetFixture({ Produce }, { environment, firstByteTimeoutMs: 0 })
    const idle = await fixture.connect()
    const waiting = await fixture.connect()
    waiting.write(produceFrame(1))
    await until(() => calls.length === 1 && fixture.listener.connectionCount === 2)
    environment.advance(9.5 * 60_000)
    expect(fixture.listener.connectionCount).toBe(2)
    environment.advance(31_000)
    await idle.closed
    environment.advance(20 * 60_000)
    expect(fixture.listener.connectionCount).toBe(1)
    calls[0]!.resolve(PRODUCE_RESPONSE)
    expect(await waiting.nextId()).toBe(1)
  })

  test('B7: applies the idle timeout to muted connections', async () => {
    const environment = new ManualEnvironment()
    const hour = 3_600_000
    const fixture = await startNetFixture(
      {
        Heartbeat: (_request, context) => {
          context.muteAfterResponse(hour)
          return HEARTBEAT_RESPONSE
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.write(heartbeatFrame(1))
    expect(await client.nextId()).toBe(1)
    environment.advance(9.5 * 60_000)
    expect(fixture.listener.connectionCount).toBe(1)
    environment.advance(41_000)
    await client.closed
  })

  test('B6: responds to a throttled request at once, then mutes the connection', async () => {
    const environment = new ManualEnvironment()
    let handled = 0
    const fixture = await startNetFixture(
      {
        Heartbeat: (_request, context) => {
          handled++
          context.muteAfterResponse(300)
          context.muteAfterResponse(100)
          return HEARTBEAT_RESPONSE
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.write(Buffer.concat([heartbeatFrame(1), heartbeatFrame(2)]))
    expect(await client.nextId()).toBe(1)
    environment.advance(299)
    await nextTurn()
    expect(handled).toBe(1)
    environment.advance(1)
    expect(await client.nextId()).toBe(2)
  })

  test('B6: applies the longest throttle time of pipelined requests', async () => {
    const environment = new ManualEnvironment()
    const mutes = [100, 300, 200]
    let handled = 0
    const fixture = await startNetFixture(
      {
        Produce: async (_request, context) => {
          context.muteAfterResponse(mutes[handled++] ?? 0)
          await nextTurn()
          return PRODUCE_RESPONSE
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.write(Buffer.concat([1, 2, 3].map((id) => produceFrame(id))))
    for (const id of [1, 2, 3]) expect(await client.nextId()).toBe(id)
    client.write(produceFrame(4))
    for (let spins = 0; spins < 5; spins++) await nextTurn()
    environment.advance(299)
    await nextTurn()
    expect(handled).toBe(3)
    environment.advance(1)
    expect(await client.nextId()).toBe(4)
  })
})

function saslFrame(): Buffer {
  return frameOf('SaslAuthenticate', 1, { authBytes: Buffer.from('x') })
}
