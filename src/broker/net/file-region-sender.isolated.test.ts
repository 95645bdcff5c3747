import { createHash } from 'node:crypto'
import { closeSync, openSync, readdirSync, readFileSync, truncateSync, writeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import {
  frameOf,
  type NetFixture,
  type RawClient,
  socketPair,
  startNetFixture,
  TestRegion,
} from '../../../test/support/fixtures/net-fixture.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import type { BytePart, ByteSource, FileRegion } from '../../base/byte-source.ts'
import type { IncomingResponseOf, ResponseOf } from '../../protocol/api.ts'
import { API_TABLE, decodeResponse } from '../../protocol/api.ts'
import {
  defaultFetchRequest,
  defaultFetchResponse,
  defaultFetchResponseResponse,
  defaultFetchResponseResponsePartition,
} from '../../protocol/generated/produce-fetch.ts'
import { FileRegionSender, RegionTruncatedError } from './file-region-sender.ts'
import { DRAIN_PROBE_BYTES, loadSendfileSyscalls, type SendfileSyscalls } from './sendfile-syscalls.ts'

const MIB = 1024 * 1024
const FILE_BYTES = 100 * MIB
const kernel = loadSendfileSyscalls()

let directory: string
let path: string
let smallPath: string

beforeAll(() => {
  directory = testDirectory()
  path = join(directory, 'large')
  smallPath = join(directory, 'small')
  writeNumbers(path, FILE_BYTES)
  writeNumbers(smallPath, MIB)
})

/** Writes a non-repeating pattern, so that any lost, duplicated or reordered byte changes the hash. */
function writeNumbers(file: string, byteLength: number): void {
  const fd = openSync(file, 'w')
  const block = new Uint32Array(MIB / 4)
  for (let position = 0; position < byteLength; position += MIB) {
    for (let index = 0; index < block.length; index++) block[index] = (position / 4 + index) * 2654435761
    writeSync(fd, block)
  }
  closeSync(fd)
}

function hashOf(client: Socket, byteLength: number): Promise<string> {
  const hash = createHash('sha1')
  let bytes = 0
  return new Promise((resolve) => {
    client.on('data', (chunk: Buffer) => {
      hash.update(chunk)
      bytes += chunk.length
      if (bytes === byteLength) resolve(hash.digest('hex'))
    })
  })
}

function send(sender: FileRegionSender, socket: Socket, region: FileRegion): Promise<Error | null> {
  return new Promise((resolve) => {
    sender.send(socket, region, (error) => {
      region.release()
      resolve(error)
    })
  })
}

function openDescriptors(): number {
  return process.platform === 'linux' ? readdirSync('/proc/self/fd').length : 0
}

function sourceOf(parts: readonly BytePart[]): ByteSource {
  return { byteLength: parts.reduce((sum, part) => sum + part.byteLength, 0), parts }
}

/** Returns the real system calls with the given overrides. */
function callsWith(changes: Partial<SendfileSyscalls>): SendfileSyscalls {
  return { ...kernel!, ...changes }
}

describe.runIf(kernel !== null)('sendfile', () => {
  test('sends a large region intact, mostly without copying', async () => {
    const offset = 12_345
    const byteLength = FILE_BYTES - 54_321
    const expected = createHash('sha1')
      .update(readFileSync(path).subarray(offset, offset + byteLength))
      .digest('hex')
    const pair = await socketPair()
    let timesFull = 0
    const calls = callsWith({
      isCached: () => true,
      sendSync(socketFd, fileFd, position, requestedBytes) {
        const sentBytes = kernel!.sendSync(socketFd, fileFd, position, requestedBytes)
        if (sentBytes < requestedBytes) timesFull++
        return sentBytes
      },
    })
    const sender = new FileRegionSender(calls)
    const received = hashOf(pair.client, byteLength)
    expect(await send(sender, pair.socket, new TestRegion(path, offset, byteLength))).toBe(null)
    expect(await received).toBe(expected)
    expect(sender.sendfileBytes + sender.copiedBytes).toBe(byteLength)
    expect(sender.sendfileBytes).toBeGreaterThan(sender.copiedBytes)
    expect(sender.copiedBytes).toBeLessThanOrEqual(DRAIN_PROBE_BYTES * timesFull)
  })

  test('sends data that is not in the page cache from a pool thread', async () => {
    const expected = createHash('sha1').update(readFileSync(path)).digest('hex')
    const pair = await socketPair()
    const sender = new FileRegionSender(callsWith({ isCached: () => false }))
    const received = hashOf(pair.client, FILE_BYTES)
    const before = openDescriptors()
    const region = new TestRegion(path, 0, FILE_BYTES)
    expect(await send(sender, pair.socket, region)).toBe(null)
    expect(await received).toBe(expected)
    expect(sender.sendfileBytes).toBeGreaterThan(FILE_BYTES * 0.95)
    expect(openDescriptors()).toBeLessThanOrEqual(before)
  })

  test('reads cached data for a TLS client without a pool thread', async () => {
    const expected = createHash('sha1').update(readFileSync(path)).digest('hex')
    const pair = await socketPair()
    Object.assign(pair.socket, { encrypted: true })
    const sender = new FileRegionSender(kernel)
    const received = hashOf(pair.client, FILE_BYTES)
    const region = new TestRegion(path, 0, FILE_BYTES)
    let readBytes = 0
    const read = region.read.bind(region)
    region.read = (target, position) => {
      readBytes += target.length
      return read(target, position)
    }
    expect(await send(sender, pair.socket, region)).toBe(null)
    expect(await received).toBe(expected)
    expect(sender.copiedBytes).toBe(FILE_BYTES)
    expect(readBytes).toBeLessThan(FILE_BYTES / 2)
  })

  test('falls back to copying if sendfile fails', async () => {
    const expected = createHash('sha1').update(readFileSync(smallPath)).digest('hex')
    const pair = await socketPair()
    let tries = 0
    const sendNow = () => {
      tries++
      return -1
    }
    const sender = new FileRegionSender(callsWith({ isCached: () => true, sendSync: sendNow }))
    const received = hashOf(pair.client, MIB)
    expect(await send(sender, pair.socket, new TestRegion(smallPath, 0, MIB))).toBe(null)
    expect(await received).toBe(expected)
    expect(sender.copiedBytes).toBe(MIB)
    expect(tries).toBe(3)
  })

  test('falls back to copying if the socket descriptor cannot be duplicated', async () => {
    const expected = createHash('sha1').update(readFileSync(smallPath)).digest('hex')
    const pair = await socketPair()
    const sender = new FileRegionSender(callsWith({ isCached: () => false, duplicate: () => -1 }))
    const received = hashOf(pair.client, MIB)
    expect(await send(sender, pair.socket, new TestRegion(smallPath, 0, MIB))).toBe(null)
    expect(await received).toBe(expected)
    expect([sender.sendfileBytes, sender.copiedBytes]).toEqual([0, MIB])
  })

  test('keeps the descriptor of a destroyed socket open until the call returns', async () => {
    const pair = await socketPair()
    const pendingCalls: (() => void)[] = []
    let sentOn = -1
    const sender = new FileRegionSender(
      callsWith({
        isCached: () => false,
        send: (socketFd, _fileFd, _position, _bytes, done) => {
          sentOn = socketFd
          pendingCalls.push(() => done(-1))
        },
      }),
    )
    const region = new TestRegion(smallPath, 0, MIB)
    const before = openDescriptors()
    const sent = send(sender, pair.socket, region)
    await until(() => pendingCalls.length === 1)
    expect(sentOn).not.toBe((pair.socket as unknown as { _handle: { fd: number } })._handle.fd)
    pair.socket.destroy()
    await nextTurn()
    expect(readdirSync('/proc/self/fd')).toContain(String(sentOn))
    expect(region.released).toBe(0)
    pendingCalls[0]!()
    expect(await sent).toBeInstanceOf(Error)
    expect(region.released).toBe(1)
    expect(readdirSync('/proc/self/fd')).not.toContain(String(sentOn))
    expect(openDescriptors()).toBeLessThan(before)
  })

  test('runs at most two disk-bound calls concurrently', async () => {
    const pairs = await Promise.all([socketPair(), socketPair(), socketPair(), socketPair()])
    const pendingCalls: (() => void)[] = []
    const sender = new FileRegionSender(
      callsWith({
        isCached: () => false,
        send: (_socketFd, _fileFd, _position, bytes, done) => pendingCalls.push(() => done(bytes)),
      }),
    )
    const sent = pairs.map((pair) => send(sender, pair.socket, new TestRegion(smallPath, 0, MIB)))
    await nextTurn()
    expect(pendingCalls.length).toBe(2)
    pairs[2]!.socket.destroy()
    pendingCalls[0]!()
    expect(pendingCalls.length).toBe(3)
    for (const done of pendingCalls.slice(1)) done()
    const results = await Promise.all(sent)
    expect(results.map((result) => result === null)).toEqual([true, true, false, true])
  })
})

describe('the read/write fallback', () => {
  test('sends a large region intact', async () => {
    const expected = createHash('sha1').update(readFileSync(path)).digest('hex')
    const pair = await socketPair()
    const sender = new FileRegionSender(null)
    const received = hashOf(pair.client, FILE_BYTES)
    expect(await send(sender, pair.socket, new TestRegion(path, 0, FILE_BYTES))).toBe(null)
    expect(await received).toBe(expected)
    expect([sender.sendfileBytes, sender.copiedBytes]).toEqual([0, FILE_BYTES])
  })

  test('sends regions that have no file descriptor', async () => {
    const bytes = Buffer.from('0123456789')
    const region: FileRegion = {
      fd: -1,
      position: 0,
      byteLength: 10,
      read: (target, offset) => Promise.resolve(bytes.copy(target, 0, offset, Math.min(10, offset + 3))),
      release() {},
    }
    const pair = await socketPair()
    const sender = new FileRegionSender(kernel)
    const received = hashOf(pair.client, 10)
    expect(await send(sender, pair.socket, region)).toBe(null)
    expect(await received).toBe(createHash('sha1').update(bytes).digest('hex'))
    expect(sender.copiedBytes).toBe(10)
  })

  test.each([['with', kernel] as const, ['without', null] as const])(
    'fails if the file is shorter than the region (%s sendfile)',
    async (_name, calls) => {
      const truncatedPath = join(directory, 'cut')
      writeNumbers(truncatedPath, MIB)
      truncateSync(truncatedPath, 1000)
      const pair = await socketPair()
      const result = await send(
        new FileRegionSender(calls),
        pair.socket,
        new TestRegion(truncatedPath, 0, MIB),
      )
      expect(result).toBeInstanceOf(RegionTruncatedError)
    },
  )
})

describe('responses with file regions', () => {
  const apiVersion = 11

  function fetchResponse(parts: readonly BytePart[]): ResponseOf<'Fetch'> {
    const partition = defaultFetchResponseResponsePartition()
    const partitions = [
      { ...partition, records: sourceOf(parts) },
      { ...partition, records: Buffer.from('in between') },
      { ...partition, records: sourceOf([]) },
    ]
    return {
      ...defaultFetchResponse(),
      responses: [{ ...defaultFetchResponseResponse(), topic: 'topic', partitions }],
    }
  }

  function startFetchFixture(parts: () => BytePart[], sender: FileRegionSender): Promise<NetFixture> {
    return startNetFixture({ Fetch: () => fetchResponse(parts()) }, { sender })
  }

  function fetchFrame(correlationId: number): Buffer {
    return frameOf('Fetch', correlationId, { ...defaultFetchRequest(), maxBytes: 1 }, apiVersion)
  }

  async function nextFetch(client: RawClient, correlationId: number): Promise<IncomingResponseOf<'Fetch'>> {
    return decodeResponse(API_TABLE.Fetch, apiVersion, correlationId, await client.next())
  }

  test.each([['with', kernel] as const, ['without', null] as const])(
    'sends buffers and regions in order across responses (%s sendfile)',
    async (_name, calls) => {
      const file = readFileSync(smallPath)
      const regions: TestRegion[] = []
      const regionOf = (position: number, byteLength: number) => {
        const region = new TestRegion(smallPath, position, byteLength)
        regions.push(region)
        return region
      }
      const fixture = await startFetchFixture(
        () => [
          file.subarray(0, 100),
          regionOf(100, 300_000),
          regionOf(300_100, 1),
          file.subarray(300_101, 400_000),
          regionOf(400_000, MIB - 400_000),
        ],
        new FileRegionSender(calls),
      )
      const client = await fixture.connect()
      client.write(Buffer.concat([1, 2, 3, 4, 5].map(fetchFrame)))
      for (const id of [1, 2, 3, 4, 5]) {
        const partitions = (await nextFetch(client, id)).responses[0]!.partitions
        expect(partitions[0]!.records!.equals(file)).toBe(true)
        expect(partitions[1]!.records!.toString()).toBe('in between')
        expect(partitions[2]!.records!.length).toBe(0)
      }
      await until(() => fixture.budget.usedBytes === 0)
      expect(regions.map((region) => region.released)).toEqual(Array(15).fill(1))
      if (calls === null) expect(fixture.sender.sendfileBytes).toBe(0)
      else expect(fixture.sender.sendfileBytes).toBeGreaterThan(fixture.sender.copiedBytes)
    },
  )

  test.each([['with', kernel] as const, ['without', null] as const])(
    'leaks no descriptor if the client disconnects mid-response (%s sendfile)',
    async (_name, calls) => {
      const regions: TestRegion[] = []
      const fixture = await startFetchFixture(() => {
        const region = new TestRegion(path, 0, FILE_BYTES)
        regions.push(region)
        return [region, Buffer.from('tail'), regions[0]!]
      }, new FileRegionSender(calls))
      const before = openDescriptors()
      for (let round = 0; round < 10; round++) {
        regions.length = 0
        const client = await fixture.connect()
        client.write(fetchFrame(round))
        await new Promise((resolve) => client.socket.once('readable', resolve).once('data', resolve))
        client.socket.destroy()
        await until(() => fixture.listener.connectionCount === 0 && fixture.budget.usedBytes === 0)
        expect(regions.map((region) => region.released)).toEqual([2])
      }
      expect(openDescriptors()).toBeLessThanOrEqual(before)
    },
  )

  test('sends a region only after all earlier buffers are flushed', async () => {
    const large = Buffer.alloc(12 * MIB, 7)
    const regions: TestRegion[] = []
    const fixture = await startFetchFixture(() => {
      regions.push(new TestRegion(smallPath, 0, MIB))
      return [large, regions.at(-1)!]
    }, new FileRegionSender(kernel))
    const client = await fixture.connect()
    client.write(Buffer.concat([fetchFrame(1), fetchFrame(2)]))
    for (const id of [1, 2]) {
      const records = (await nextFetch(client, id)).responses[0]!.partitions[0]!.records!
      expect(records.subarray(0, large.length).equals(large)).toBe(true)
      expect(records.subarray(large.length).equals(readFileSync(smallPath))).toBe(true)
    }
  })

  test.runIf(kernel !== null)(
    'releases an in-flight region once, after the call returns, if the client disconnects',
    async () => {
      const pendingCalls: (() => void)[] = []
      const calls = callsWith({
        isCached: () => false,
        send: (_socketFd, _fileFd, _position, _bytes, done) => pendingCalls.push(() => done(-1)),
      })
      const regions: TestRegion[] = []
      const fixture = await startFetchFixture(() => {
        regions.push(new TestRegion(smallPath, 0, 100), new TestRegion(smallPath, 100, 100))
        return regions
      }, new FileRegionSender(calls))
      const client = await fixture.connect()
      client.write(fetchFrame(1))
      await until(() => pendingCalls.length === 1)
      client.socket.destroy()
      await until(() => fixture.listener.connectionCount === 0)
      expect(regions.map((region) => region.released)).toEqual([0, 1])
      expect(fixture.budget.usedBytes).toBeGreaterThan(0)
      pendingCalls[0]!()
      expect(regions.map((region) => region.released)).toEqual([1, 1])
      expect(fixture.budget.usedBytes).toBe(0)
    },
  )

  test('releases the regions of a response that completes after a disconnect', async () => {
    const response = deferred<ResponseOf<'Fetch'>>()
    let handled = false
    const fixture = await startNetFixture({
      Fetch: () => {
        handled = true
        return response.promise
      },
    })
    const client = await fixture.connect()
    client.write(fetchFrame(1))
    await until(() => handled)
    client.socket.destroy()
    await until(() => fixture.listener.connectionCount === 0)
    const region = new TestRegion(smallPath, 0, 100)
    response.resolve(fetchResponse([region]))
    await until(() => fixture.budget.usedBytes === 0)
    expect(region.released).toBe(1)
  })

  test('closes the connection if the file is shorter than the region', async () => {
    const truncatedPath = join(directory, 'cut-answer')
    writeNumbers(truncatedPath, MIB)
    truncateSync(truncatedPath, 1000)
    let region: TestRegion | null = null
    const fixture = await startFetchFixture(() => {
      region = new TestRegion(truncatedPath, 0, MIB)
      return [region]
    }, new FileRegionSender(kernel))
    const client = await fixture.connect()
    client.write(fetchFrame(1))
    await client.closed
    expect(client.frameCount).toBe(0)
    expect(fixture.lines.at(-1)).toContain('the segment file ended before the requested byte range')
    expect(region!.released).toBe(1)
  })
})
