import { describe, expect, expectTypeOf, test } from 'vitest'
import type { NetFixture } from '../../../test/support/fixtures/net-fixture.ts'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  produceFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { assert } from '../../base/assert.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { API_TABLE } from '../../protocol/api.ts'
import { defaultApiVersionsResponse } from '../../protocol/generated/connection.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import { UnwritableError } from '../../protocol/writer.ts'
import { FrameBufferPool } from './frame-buffer-pool.ts'
import { type Handler, type HandlersFor, NO_RESPONSE } from './handler.ts'
import { KafkaExchange } from './kafka-exchange.ts'
import { createDispatcher } from './request-dispatcher.ts'

let fixture: NetFixture

const stubHandlers = { Heartbeat: () => HEARTBEAT_RESPONSE, ApiVersions: () => defaultApiVersionsResponse() }

/**
 * Sends bytes on a new connection and waits for it to close. Returns the response count and the last log
 * line.
 */
async function sendUntilClosed(bytes: Buffer): Promise<{ responses: number; line: string }> {
  const client = await fixture.connect()
  client.write(bytes)
  await client.closed
  return { responses: client.frameCount, line: fixture.lines.at(-1) ?? '' }
}

function rawFrame(hex: string): Buffer {
  const body = Buffer.from(hex, 'hex')
  const size = Buffer.alloc(4)
  size.writeInt32BE(body.length)
  return Buffer.concat([size, body])
}

describe('ApiVersions', () => {
  test('A2: responds to an unknown version in version 0, with UNSUPPORTED_VERSION and its range', async () => {
    fixture = await startNetFixture(stubHandlers)
    const client = await fixture.connect()
    for (const version of ['0005', '0063', 'ffff']) {
      client.write(rawFrame(`0012${version}00000007ffff00`))
      expect((await client.next()).toString('hex')).toBe('00000007002300000001001200000004')
    }
    client.write(heartbeatFrame(8))
    expect(await client.nextId()).toBe(8)
  })

  test('A1: omits tagged fields from the response header even in flexible versions', async () => {
    fixture = await startNetFixture(stubHandlers)
    const client = await fixture.connect()
    client.write(frameOf('ApiVersions', 9, { clientSoftwareName: 'kit', clientSoftwareVersion: '1' }))
    const frame = await client.next()
    expect(frame.readInt32BE(0)).toBe(9)
    const response = API_TABLE.ApiVersions.readResponse(
      new Reader(frame, 4),
      API_TABLE.ApiVersions.versionMax,
    )
    expect(response).toEqual(defaultApiVersionsResponse())
  })
})

describe('invalid requests and responses', () => {
  test('A8: closes the connection on an unsupported API, version or key', async () => {
    fixture = await startNetFixture(stubHandlers)
    for (const hex of ['000300010000000affff00000000', '000c00630000000affff00', '270f00000000000affff']) {
      const { responses, line } = await sendUntilClosed(rawFrame(hex))
      expect(responses).toBe(0)
      expect(line).toContain('unsupported request')
    }
  })

  test('A7: closes the connection on a malformed header or a truncated request', async () => {
    fixture = await startNetFixture(stubHandlers)
    for (const hex of ['', '00', '001200630000000a', '00120063000000 07ffffffffffffff'.replace(' ', '')])
      expect((await sendUntilClosed(rawFrame(hex))).line).toContain('malformed request header')
    const fullFrame = heartbeatFrame(1).subarray(4)
    for (let length = 14; length < fullFrame.length; length++) {
      const { responses, line } = await sendUntilClosed(
        rawFrame(fullFrame.subarray(0, length).toString('hex')),
      )
      expect(responses).toBe(0)
      expect(line === '' || line.includes('malformed request') || line.includes('suppressed')).toBe(true)
    }
  })

  test('A7: skips unknown tagged fields in the header and body', async () => {
    fixture = await startNetFixture(stubHandlers)
    const client = await fixture.connect()
    // Heartbeat 4, two unknown tags in the header, one in the body.
    client.write(
      rawFrame('000c00040000000b0000020102aabb0200' + '0267' + '00000001' + '026d' + '00' + '010503010203'),
    )
    expect(await client.nextId()).toBe(11)
  })

  test('ignores trailing bytes after the body', async () => {
    fixture = await startNetFixture(stubHandlers)
    const client = await fixture.connect()
    client.write(rawFrame(`${heartbeatFrame(12).subarray(4).toString('hex')}010203`))
    expect(await client.nextId()).toBe(12)
  })

  test('closes only the affected connection on an expected handler error', async () => {
    const errors = [new UnwritableError('string is too long'), new MalformedError('nested bytes')]
    fixture = await startNetFixture({
      Heartbeat: (request) => {
        if (request.groupId === 'sync') throw errors[0]!
        return request.groupId === 'async' ? Promise.reject(errors[1]) : HEARTBEAT_RESPONSE
      },
    })
    const other = await fixture.connect()
    expect((await sendUntilClosed(heartbeatFrame(1, 'sync'))).line).toContain('string is too long')
    expect((await sendUntilClosed(heartbeatFrame(1, 'async'))).line).toContain('nested bytes')
    other.write(heartbeatFrame(2, 'fine'))
    expect(await other.nextId()).toBe(2)
    expect(fixture.budget.usedBytes).toBe(0)
  })

  test('closes the connection if the response cannot be encoded', async () => {
    fixture = await startNetFixture({
      SaslHandshake: () => ({ errorCode: 0, mechanisms: ['x'.repeat(40_000)] }),
    })
    expect((await sendUntilClosed(frameOf('SaslHandshake', 1, { mechanism: 'PLAIN' }))).line).toContain(
      'request failed',
    )
  })
})

describe('unexpected errors', () => {
  test.each(['sync', 'async'])(
    'a handler failure (%s) closes only its connection and logs the stack trace',
    async (mode) => {
      fixture = await startNetFixture({
        Heartbeat: (request) => {
          if (request.groupId === 'sync')
            return (undefined as unknown as { respond(): typeof HEARTBEAT_RESPONSE }).respond()
          return request.groupId === 'async'
            ? Promise.reject(new RangeError('out of range'))
            : HEARTBEAT_RESPONSE
        },
      })
      const otherClient = await fixture.connect()
      const { responses, line } = await sendUntilClosed(heartbeatFrame(1, mode))
      expect(responses).toBe(0)
      expect(line).toContain('request failed with an internal broker error')
      expect(line).toContain('dispatcher.test.ts')
      otherClient.write(heartbeatFrame(2, 'fine'))
      expect(await otherClient.nextId()).toBe(2)
      expect(fixture.budget.usedBytes).toBe(0)
      expect(fixture.counters[0]!.failures).toBe(1)
    },
  )

  test('a thrown non-Error value is logged and closes the connection', async () => {
    fixture = await startNetFixture({ Heartbeat: () => Promise.reject('a word') })
    expect((await sendUntilClosed(heartbeatFrame(1))).line).toContain('a word')
  })

  test('a failed buffer allocation closes only the affected connection', async () => {
    const memory = new FrameBufferPool()
    const take = memory.acquire.bind(memory)
    memory.acquire = (bytesMin, bytesBest) => {
      if (bytesMin > 1_000_000) throw new RangeError('Array buffer allocation failed')
      return take(bytesMin, bytesBest)
    }
    fixture = await startNetFixture({ ...stubHandlers, Produce: () => NO_RESPONSE }, { memory })
    const otherClient = await fixture.connect()
    const { line } = await sendUntilClosed(produceFrame(1, Buffer.alloc(2_000_000)))
    expect(line).toContain('Array buffer allocation failed')
    otherClient.write(heartbeatFrame(2))
    expect(await otherClient.nextId()).toBe(2)
    expect(fixture.budget.usedBytes).toBe(0)
  })

  test('an onClose listener that throws does not stop the other listeners', async () => {
    let wasCalled = false
    fixture = await startNetFixture({
      Heartbeat: (_request, { connection }) => {
        connection.onClose(() => {
          throw new TypeError('no such thing')
        })
        connection.onClose(() => {
          wasCalled = true
        })
        return HEARTBEAT_RESPONSE
      },
    })
    const client = await fixture.connect()
    client.write(heartbeatFrame(1))
    await client.next()
    client.socket.destroy()
    await until(() => wasCalled && fixture.listener.connectionCount === 0)
    expect(fixture.lines.at(-1)).toContain('no such thing')
  })
})

test('propagates an assertion failure from a handler', async () => {
  fixture = await startNetFixture(stubHandlers)
  const dispatcher = createDispatcher({
    handlers: {
      Heartbeat: () => {
        assert(false, 'broken')
      },
    },
    environment: new ManualEnvironment(),
    logger: silentLogger,
  })
  const owner = { info: {} as never, onSettled() {}, onCharged() {}, tryPark: () => true, onFinished() {} }
  const exchange = new KafkaExchange(owner, 0, null)
  expect(() => dispatcher.dispatch(exchange, heartbeatFrame(1).subarray(4))).toThrow('broken')
  expect(exchange.outcome).toBe('pending')
})

test('records request counts, errors and latency per API', async () => {
  const environment = new ManualEnvironment()
  fixture = await startNetFixture(
    {
      Heartbeat: async (request) => {
        if (request.groupId === 'fault') throw new UnwritableError('fault')
        environment.advance(12)
        await nextTurn()
        return request.groupId === 'unknown' ? { ...HEARTBEAT_RESPONSE, errorCode: 25 } : HEARTBEAT_RESPONSE
      },
    },
    { environment, isTimed: true },
  )
  const client = await fixture.connect()
  client.write(Buffer.concat([heartbeatFrame(1), heartbeatFrame(2, 'unknown'), heartbeatFrame(3, 'fault')]))
  await client.closed
  const [counters] = fixture.counters
  expect(counters).toMatchObject({ name: 'Heartbeat', requests: 3, responses: 2, failures: 1 })
  expect([...counters!.errors]).toEqual([[25, 1]])
  expect(counters!.durations).toMatchObject({ count: 2, sum: 24 })
})

test('charges event loop time to quotas, returns the throttle time and mutes the client', async () => {
  const environment = new ManualEnvironment()
  const charged: (string | number)[] = []
  const quotas = {
    isActive: true,
    recordRequestTime: (_request: unknown, api: string, ms: number) => void charged.push(api, ms),
    recordAndGetThrottleMs: (_request: unknown, api: string, requestBytes: number) => {
      charged.push(api, requestBytes)
      return 70
    },
  }
  const handlers = {
    Heartbeat: async () => {
      environment.advance(12)
      await nextTurn()
      environment.advance(100)
      return HEARTBEAT_RESPONSE
    },
  }
  fixture = await startNetFixture(handlers, { environment, quotas })
  const client = await fixture.connect()
  const frame = heartbeatFrame(1)
  client.write(Buffer.concat([frame, heartbeatFrame(2)]))
  const response = await client.next()
  // The throttle time follows the correlation id and the tagged fields of the header.
  expect(response.readInt32BE(5)).toBe(70)
  expect(charged).toEqual(['Heartbeat', 12, 'Heartbeat', frame.length - 4, 'Heartbeat', 0])
  environment.advance(69)
  await nextTurn()
  expect(charged.length).toBe(6)
  environment.advance(1)
  expect(await client.nextId()).toBe(2)
})

test('a missing handler or a wrong response type is a compile error', async () => {
  fixture = await startNetFixture(stubHandlers)
  expectTypeOf<{ Heartbeat: Handler<'Heartbeat'> }>().toExtend<HandlersFor<'Heartbeat'>>()
  expectTypeOf<{ Heartbeat: Handler<'Heartbeat'> }>().not.toExtend<HandlersFor<'Heartbeat' | 'Produce'>>()
  expectTypeOf<{ Heartbeat: () => { errorCode: string } }>().not.toExtend<HandlersFor<'Heartbeat'>>()
})
