import { describe, expect, onTestFinished, test } from 'vitest'
import { MemoryNetwork } from '../../test/support/fakes/memory-network.ts'
import { nextTurn, promisesSettled, until } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from './environment.ts'
import type { ConnectionReader, Network, NetworkConnection } from './network.ts'
import { nodeNetwork } from './node-network.ts'

/** Two hosts on one network, and a way to wait on that network's clock. */
interface Setup {
  readonly near: Network
  readonly far: Network
  readonly host: string
  until(condition: () => boolean): Promise<void>
}

function inMemory(pieceBytesMax?: number): Setup {
  const environment = new ManualEnvironment({ seed: 7 })
  const network = new MemoryNetwork(environment, { delayMs: 2, pieceBytesMax })
  return {
    near: network.at('near'),
    far: network.at('far'),
    host: 'far',
    until: (condition) => until(condition, { environment, stepMs: 1 }),
  }
}

/** Records the received bytes, reading into buffers of `targetBytes` bytes. */
class RecordingReader implements ConnectionReader {
  readonly read: Buffer[] = []
  readonly ends: (Error | null)[] = []
  byteLength = 0
  #target = Buffer.alloc(0)
  readonly #targetBytes: number

  constructor(targetBytes = 1000) {
    this.#targetBytes = targetBytes
  }

  nextBuffer(): Buffer {
    this.#target = Buffer.allocUnsafe(this.#targetBytes)
    return this.#target
  }

  onRead(count: number): void {
    this.read.push(this.#target.subarray(0, count))
    this.byteLength += count
  }

  onClose(reason: Error | null): void {
    this.ends.push(reason)
  }

  get bytes(): Buffer {
    return Buffer.concat(this.read)
  }
}

async function connectPair({
  near,
  far,
  host,
  until: wait,
}: Setup): Promise<{ near: NetworkConnection; far: NetworkConnection }> {
  const accepted: NetworkConnection[] = []
  const listener = await far.listen(host, 0, (wire) => accepted.push(wire))
  let connected: NetworkConnection | null = null
  void near.connect(host, listener.port, 1000).then((wire) => {
    connected = wire
  })
  await wait(() => connected !== null && accepted.length === 1)
  onTestFinished(async () => {
    connected!.destroy()
    accepted[0]!.destroy()
    await listener.close()
  })
  return { near: connected!, far: accepted[0]! }
}

function pattern(byteLength: number): Buffer {
  const bytes = Buffer.alloc(byteLength)
  for (let index = 0; index < byteLength; index++) bytes[index] = (index * 7 + (index >> 8)) & 0xff
  return bytes
}

describe.each<[string, () => Setup]>([
  ['TCP loopback', () => ({ near: nodeNetwork, far: nodeNetwork, host: '127.0.0.1', until })],
  ['in memory', () => inMemory()],
  ['in memory, fragmented', () => inMemory(900)],
])('Network (%s)', (_name, setUp) => {
  test('delivers all bytes in order in both directions', async () => {
    const setup = setUp()
    const { near, far } = await connectPair(setup)
    const nearReader = new RecordingReader()
    const farReader = new RecordingReader(5000)
    near.start(nearReader)
    far.start(farReader)
    const bytes = pattern(100_000)
    let writtenCount = 0
    const written = (): void => void writtenCount++
    for (const wire of [near, far]) {
      wire.write([bytes.subarray(0, 10), bytes.subarray(10, 60_000)], written)
      wire.write([bytes.subarray(60_000)], written)
      expect(writtenCount).toBe(0)
    }
    await setup.until(() => nearReader.byteLength === bytes.length && farReader.byteLength === bytes.length)
    expect(nearReader.bytes.equals(bytes)).toBe(true)
    expect(farReader.bytes.equals(bytes)).toBe(true)
    await setup.until(() => writtenCount === 4)
    expect([near.bufferedBytes, far.bufferedBytes]).toEqual([0, 0])
  })

  test('buffers bytes that arrive before a reader is attached', async () => {
    const setup = setUp()
    const { near, far } = await connectPair(setup)
    let isWritten = false
    near.write([Buffer.from('early')], () => {
      isWritten = true
    })
    await setup.until(() => isWritten)
    const reader = new RecordingReader(2)
    far.start(reader)
    await setup.until(() => reader.byteLength === 5)
    expect(reader.bytes.toString()).toBe('early')
  })

  test('reports a close to the peer after all earlier bytes', async () => {
    const setup = setUp()
    const { near, far } = await connectPair(setup)
    const nearReader = new RecordingReader()
    const farReader = new RecordingReader()
    near.start(nearReader)
    far.start(farReader)
    near.write([pattern(3000)], () => near.destroy())
    await setup.until(() => farReader.ends.length > 0)
    expect(farReader.ends).toEqual([null])
    expect(farReader.byteLength).toBe(3000)
    expect(nearReader.ends).toEqual([])
  })

  test('applies backpressure to the writer until the reader starts', async () => {
    const setup = setUp()
    const { near, far } = await connectPair(setup)
    const reader = new RecordingReader(64 * 1024)
    near.start(new RecordingReader())
    const bytes = pattern(16 * 1024 * 1024)
    let isWritten = false
    near.write([bytes], () => {
      isWritten = true
    })
    for (let turnCount = 0; turnCount < 50; turnCount++) await nextTurn()
    expect([isWritten, reader.byteLength]).toEqual([false, 0])
    expect(near.bufferedBytes).toBeGreaterThan(0)
    far.start(reader)
    await setup.until(() => reader.byteLength === bytes.length)
    await setup.until(() => isWritten)
    expect(reader.bytes.equals(bytes)).toBe(true)
  })

  test('calls the callbacks of pending writes when the connection closes', async () => {
    const setup = setUp()
    const { near } = await connectPair(setup)
    near.start(new RecordingReader())
    let writtenCount = 0
    const written = (): void => void writtenCount++
    near.write([pattern(16 * 1024 * 1024)], written)
    near.write([pattern(10)], written)
    near.destroy()
    near.write([pattern(10)], written)
    await setup.until(() => writtenCount === 3)
  })

  test('fails with ECONNREFUSED if the port has no listener', async () => {
    const setup = setUp()
    const listener = await setup.far.listen(setup.host, 0, () => {})
    await listener.close()
    let code = ''
    void setup.near.connect(setup.host, listener.port, 1000).catch((error: { code: string }) => {
      code = error.code
    })
    await setup.until(() => code !== '')
    expect(code).toBe('ECONNREFUSED')
  })

  test('fails with EADDRINUSE if the port already has a listener', async () => {
    const { far, host } = setUp()
    const listener = await far.listen(host, 0, () => {})
    await expect(far.listen(host, listener.port, () => {})).rejects.toMatchObject({ code: 'EADDRINUSE' })
    await listener.close()
  })
})

describe('in-memory network faults', () => {
  const environment = new ManualEnvironment()
  const network = new MemoryNetwork(environment, { delayMs: 5 })
  const setup: Setup = {
    near: network.at('near'),
    far: network.at('far'),
    host: 'far',
    until: (condition) => until(condition, { environment, stepMs: 1 }),
  }

  test('delays only one direction during a one-way partition', async () => {
    const { near, far } = await connectPair(setup)
    const nearReader = new RecordingReader()
    const farReader = new RecordingReader()
    near.start(nearReader)
    far.start(farReader)
    network.block('near', 'far')
    near.write([Buffer.from('one')], () => {})
    far.write([Buffer.from('two')], () => {})
    environment.advance(10_000)
    expect([nearReader.bytes.toString(), farReader.bytes.toString()]).toEqual(['two', ''])
    network.unblock('near', 'far')
    environment.advance(0)
    expect(farReader.bytes.toString()).toBe('one')
  })

  test('times out a connection attempt across a partition', async () => {
    const listener = await setup.far.listen('far', 0, () =>
      expect.fail('accepted a connection across the partition'),
    )
    network.block('far', 'near')
    const failed = setup.near
      .connect('far', listener.port, 700)
      .catch((error: { code: string }) => error.code)
    environment.advance(700)
    await promisesSettled()
    expect(await failed).toBe('ETIMEDOUT')
    network.unblock('far', 'near')
  })

  test('resets connections on both sides', async () => {
    const { near, far } = await connectPair(setup)
    const nearReader = new RecordingReader()
    const farReader = new RecordingReader()
    near.start(nearReader)
    far.start(farReader)
    network.reset('far', 'near')
    environment.advance(0)
    expect([nearReader.ends, farReader.ends]).toMatchObject([
      [{ code: 'ECONNRESET' }],
      [{ code: 'ECONNRESET' }],
    ])
  })

  test('reports no close or error when a host loses power', async () => {
    const { near, far } = await connectPair(setup)
    const nearReader = new RecordingReader()
    const farReader = new RecordingReader()
    near.start(nearReader)
    far.start(farReader)
    network.powerOff('far')
    near.write([Buffer.from('hello?')], () => {})
    environment.advance(100_000)
    expect([nearReader.ends, farReader.ends, farReader.byteLength]).toEqual([[], [], 0])
  })
})
