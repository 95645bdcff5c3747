import { describe, expect, test } from 'vitest'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  type NetFixture,
  PRODUCE_RESPONSE,
  produceFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { UnwritableError } from '../../protocol/writer.ts'
import { FrameBufferPool } from './frame-buffer-pool.ts'
import { CLOSE_CONNECTION, NO_RESPONSE, type RequestContext } from './handler.ts'

describe('request frames', () => {
  /** Returns a byte pattern that is unique to the client. */
  const recordsOf = (client: number, bytes: number): Buffer => {
    const records = Buffer.alloc(bytes)
    for (let index = 0; index < bytes; index++) records[index] = index * (2 * client + 3) + client
    return records
  }

  test('arrive intact and in order from concurrent clients that write random-sized chunks', async () => {
    const sizes = [10, 3000, 32_000, 33_000, 65_535, 65_536, 70_000, 200_000, 1_048_576, 1_400_000, 2_500_000]
    const seen: Buffer[][] = [[], [], []]
    const memory = new FrameBufferPool({ recycling: true, poisonByte: 0xee })
    const fixture = await startNetFixture(
      {
        Produce: async (request) => {
          const records = request.topicData[0]!.partitionData[0]!.records as Buffer
          await nextTurn()
          seen[records.readUInt8(0)]!.push(Buffer.from(records))
          return PRODUCE_RESPONSE
        },
      },
      { memory },
    )
    const random = new ManualEnvironment({ seed: 5 })
    const orders = [0, 1, 2].map(() => [...sizes, ...sizes].sort(() => random.random() - 0.5))
    const run = async (order: readonly number[], index: number): Promise<void> => {
      const client = await fixture.connect()
      const stream = Buffer.concat(order.map((bytes, id) => produceFrame(id, recordsOf(index, bytes))))
      for (let at = 0; at < stream.length; ) {
        const count =
          1 + Math.floor(random.random() * [10, 5000, 100_000, 1_000_000][Math.floor(random.random() * 4)]!)
        client.write(stream.subarray(at, at + count))
        at += count
        if (random.random() < 0.5) await nextTurn()
      }
      for (const id of order.keys()) expect(await client.nextId()).toBe(id)
    }
    await Promise.all(orders.map(run))
    for (const [index, order] of orders.entries()) {
      expect(seen[index]!.map(({ length }) => length)).toEqual(order)
      expect(seen[index]!.every((records, at) => records.equals(recordsOf(index, order[at]!)))).toBe(true)
    }
    await until(() => fixture.budget.usedBytes === 0)
  })

  test('are not lost when reading pauses for memory, an earlier request or throttling', async () => {
    const seen: number[] = []
    const environment = new ManualEnvironment()
    const fixture = await startNetFixture(
      {
        Produce: async (request, context) => {
          const records = request.topicData[0]!.partitionData[0]!.records as Buffer
          expect(records.equals(recordsOf(1, records.length))).toBe(true)
          seen.push(records.length)
          if (seen.length === 3) context.muteAfterResponse(100)
          await nextTurn()
          return PRODUCE_RESPONSE
        },
        Heartbeat: async () => {
          await nextTurn()
          return HEARTBEAT_RESPONSE
        },
      },
      { environment, budget: new ByteBudget(150_000) },
    )
    const client = await fixture.connect()
    const sizes = [100, 100_000, 100_000, 120_000, 50, 90_000]
    const frames = sizes.map((bytes, id) => [
      produceFrame(2 * id, recordsOf(1, bytes)),
      heartbeatFrame(2 * id + 1),
    ])
    client.write(Buffer.concat(frames.flat()))
    for (let id = 0; id < 2 * sizes.length; id++) {
      const next = client.nextId()
      if (id > 4) {
        for (let spins = 0; spins < 3; spins++) await nextTurn()
        environment.advance(100)
      }
      expect(await next).toBe(id)
    }
    expect(seen).toEqual(sizes)
  })
})

describe('a frame buffer', () => {
  const records = Buffer.alloc(100_000, 1)
  const frameBytes = 128 * 1024

  async function pooledBytesAfter(
    Produce: (
      context: RequestContext,
    ) => typeof NO_RESPONSE | typeof CLOSE_CONNECTION | Promise<ResponseOf<'Produce'>>,
    whileHandling: (fixture: NetFixture, memory: FrameBufferPool) => Promise<void> = async () => {},
  ): Promise<number> {
    const memory = new FrameBufferPool({ recycling: true })
    let handled = 0
    const handler = (_request: unknown, context: RequestContext) => {
      handled++
      return Produce(context)
    }
    const fixture = await startNetFixture({ Produce: handler }, { memory })
    const client = await fixture.connect()
    client.write(produceFrame(1, records))
    await until(() => handled === 1)
    await whileHandling(fixture, memory)
    await until(() => fixture.budget.usedBytes === 0)
    return memory.idleBytes
  }

  test('is recycled only after the Produce response is sent', async () => {
    const response = deferred<ResponseOf<'Produce'>>()
    const idleBytes = await pooledBytesAfter(
      () => response.promise,
      async (_fixture, memory) => {
        await nextTurn()
        expect(memory.idleBytes).toBe(0)
        response.resolve(PRODUCE_RESPONSE)
      },
    )
    expect(idleBytes).toBe(frameBytes)
  })

  test('is recycled if the handler sends no response or closes the connection', async () => {
    expect(await pooledBytesAfter(() => NO_RESPONSE)).toBe(frameBytes)
    expect(await pooledBytesAfter(() => CLOSE_CONNECTION)).toBe(frameBytes)
  })

  test('is not recycled while the handler outlives the connection', async () => {
    const response = deferred<ResponseOf<'Produce'>>()
    const idleBytes = await pooledBytesAfter(
      () => response.promise,
      async (fixture, memory) => {
        const closed = fixture.listener.close(0)
        ;(fixture.environment as ManualEnvironment).advance(0)
        await closed
        expect(memory.idleBytes).toBe(0)
        response.resolve(PRODUCE_RESPONSE)
      },
    )
    expect(idleBytes).toBe(frameBytes)
  })

  test('is never recycled if the handler retains it or fails', async () => {
    const retaining = async (context: RequestContext) => {
      context.keepFrame()
      return PRODUCE_RESPONSE
    }
    const failing = async () => {
      throw new UnwritableError('injected failure')
    }
    expect(await pooledBytesAfter(retaining)).toBe(0)
    expect(await pooledBytesAfter(failing)).toBe(0)
  })

  test('is never recycled for APIs other than Produce', async () => {
    const memory = new FrameBufferPool({ recycling: true })
    const retained: Buffer[] = []
    const fixture = await startNetFixture(
      {
        SaslAuthenticate: ({ authBytes }) => {
          retained.push(authBytes)
          return { errorCode: 0, errorMessage: null, authBytes: Buffer.alloc(0), sessionLifetimeMs: 0 }
        },
      },
      { memory },
    )
    const client = await fixture.connect()
    for (const fill of [1, 2, 3]) {
      client.write(frameOf('SaslAuthenticate', fill, { authBytes: Buffer.alloc(100_000, fill) }))
      expect(await client.nextId()).toBe(fill)
    }
    expect(memory.idleBytes).toBe(0)
    expect(retained.map((bytes) => bytes.every((byte) => byte === bytes[0]))).toEqual([true, true, true])
  })
})
