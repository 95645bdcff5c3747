/*
 * JavaScript port of the Produce path of limit.c. Shows the minimum cost of that work on Node, without broker
 * logic.
 *
 * Serves one connection at a time. Reads up to 256 KiB into reused buffers, verifies each batch's CRC-32C,
 * writes up to 1 MiB with one fdatasync, then responds.
 *
 *     node minimal-produce-server.js FILE
 */
import { fdatasync, openSync, writev } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { type DirectReader, enableDirectRead } from '../../src/base/socket-direct-read.ts'
import { crc32c } from '../../src/protocol/crc32c.ts'

const READ_BYTES = 256 * 1024
const GROUP_BYTES = 1024 * 1024
const SLAB_BYTES = 4 * 1024 * 1024
const QUEUED_BYTES_MAX = 8 * 1024 * 1024
const API_VERSIONS = 18
/** Minimal response: size, correlation ID 1 and error code 0. Load generators read nothing else. */
const VERSIONS_RESPONSE = Buffer.from([0, 0, 0, 12, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0])
const PRODUCE_RESPONSE = Buffer.alloc(51)
PRODUCE_RESPONSE.set([0, 0, 0, 47, 0, 0, 0, 1, 0, 2, 1, 2])
PRODUCE_RESPONSE[42] = 1

interface Slab {
  readonly bytes: Buffer
  /** One reference per unwritten batch, plus one for the connection that reads into the slab. */
  refCount: number
}

interface Batch {
  readonly slab: Slab
  readonly bytes: Buffer
}

const freeSlabs: Slab[] = []

function acquireSlab(): Slab {
  const slab = freeSlabs.pop() ?? { bytes: Buffer.allocUnsafeSlow(SLAB_BYTES), refCount: 0 }
  slab.refCount = 1
  return slab
}

function releaseSlab(slab: Slab): void {
  if (--slab.refCount === 0) freeSlabs.push(slab)
}

class Connection implements DirectReader {
  readonly #socket: Socket
  readonly #file: number
  #slab = acquireSlab()
  #filled = 0
  #parsed = 0
  #queue: Batch[] = []
  #queuedBytes = 0
  #isBusy = false

  constructor(accepted: Socket, file: number) {
    const socket = enableDirectRead(accepted, this)
    if (socket === null) throw new Error('direct socket reads are not supported by this Node version')
    this.#socket = socket
    this.#file = file
    socket.on('error', () => {})
    socket.resume()
  }

  nextBuffer(): Buffer {
    if (SLAB_BYTES - this.#filled < READ_BYTES) {
      const next = acquireSlab()
      const rest = this.#slab.bytes.copy(next.bytes, 0, this.#parsed, this.#filled)
      releaseSlab(this.#slab)
      this.#slab = next
      this.#filled = rest
      this.#parsed = 0
    }
    return this.#slab.bytes.subarray(this.#filled, this.#filled + READ_BYTES)
  }

  onRead(count: number): void {
    const { bytes } = this.#slab
    this.#filled += count
    while (this.#filled - this.#parsed >= 4) {
      const size = bytes.readInt32BE(this.#parsed)
      if (this.#filled - this.#parsed - 4 < size) break
      const frame = this.#parsed + 4
      this.#parsed = frame + size
      if (bytes.readInt16BE(frame) === API_VERSIONS) this.#socket.write(VERSIONS_RESPONSE)
      else this.#enqueue(batchOf(bytes, frame))
    }
    this.#write()
    if (this.#queuedBytes > QUEUED_BYTES_MAX) this.#socket.pause()
  }

  #enqueue(bytes: Buffer): void {
    this.#slab.refCount++
    this.#queue.push({ slab: this.#slab, bytes })
    this.#queuedBytes += bytes.length
  }

  #write(): void {
    if (this.#isBusy || this.#queue.length === 0) return
    this.#isBusy = true
    let bytes = 0
    let count = 0
    for (const batch of this.#queue) {
      if (count > 0 && bytes + batch.bytes.length > GROUP_BYTES) break
      bytes += batch.bytes.length
      count++
    }
    const group = this.#queue.splice(0, count)
    const buffers = group.map((batch) => batch.bytes)
    writev(this.#file, buffers, null, (error, written) => {
      if (error !== null || written !== bytes) throw error ?? new Error('short write')
      for (const { slab } of group) releaseSlab(slab)
      fdatasync(this.#file, (failure) => {
        if (failure !== null) throw failure
        this.#respond(count, bytes)
      })
    })
  }

  #respond(count: number, bytes: number): void {
    const responses = Buffer.allocUnsafe(count * PRODUCE_RESPONSE.length)
    for (let index = 0; index < count; index++)
      PRODUCE_RESPONSE.copy(responses, index * PRODUCE_RESPONSE.length)
    this.#socket.write(responses)
    this.#queuedBytes -= bytes
    this.#isBusy = false
    this.#write()
    if (this.#queuedBytes <= QUEUED_BYTES_MAX) this.#socket.resume()
  }
}

/** Extracts the batch from a single-partition Produce request and verifies its checksum. */
function batchOf(bytes: Buffer, frame: number): Buffer {
  let at = frame + 8
  at += 2 + bytes.readInt16BE(at) + 1 + 1 + 2 + 4 + 1
  const uvarint = (): number => {
    let value = 0
    for (let shift = 0; ; shift += 7) {
      const byte = bytes[at++]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }
  const nameBytes = uvarint() - 1
  at += nameBytes + 1 + 4
  const count = uvarint() - 1
  const batch = bytes.subarray(at, at + count)
  if (crc32c(batch, 21, count) !== batch.readUInt32BE(17)) throw new Error('batch checksum mismatch')
  return batch
}

const file = openSync(process.argv[2]!, 'w+')
const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => new Connection(socket, file))
server.listen(0, '127.0.0.1', () => {
  const address = server.address()
  console.log(`port ${typeof address === 'object' && address !== null ? address.port : 0}`)
})
