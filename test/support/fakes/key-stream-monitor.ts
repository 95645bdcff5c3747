import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { getOrCreate } from '../../../src/base/collections.ts'
import { encryptSegments } from '../../../src/storage/encryption/encrypted-file-system.ts'
import { type FileSystem, wrapFile, wrapFileSystem } from '../../../src/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'

const HEADER_BYTES = 4096
const STREAM_BYTES = 32

const DATA_KEY = Buffer.alloc(32, 'data key')

/**
 * Checks every attempt to write to a segment file, below the encryption. It parses headers without the product's code.
 * Keep one monitor across restarts: it remembers bytes that were truncated, lost or never stored.
 */
export class KeyStreamMonitor {
  /** The ciphertext by salt and position. */
  readonly #written = new Map<string, number[]>()
  readonly #violations: string[] = []

  get streamCount(): number {
    return this.#written.size
  }

  /** Returns the encrypted view of `disk` for one process. */
  encrypt(disk: MemoryFileSystem): FileSystem {
    const keys = { currentId: 1, get: (id: number) => (id === 1 ? DATA_KEY : undefined) }
    return encryptSegments(this.#observe(disk), keys, randomBytes)
  }

  /** @throws AssertionError if a byte was written without a key stream, or two different bytes shared one */
  check(): void {
    assert.deepEqual(this.#violations.slice(0, 3), [])
  }

  #observe(disk: MemoryFileSystem): FileSystem {
    const handles = new Set<{ path: string }>()
    return wrapFileSystem(disk, {
      open: async (path, mode) => {
        const file = await disk.open(path, mode)
        if (!/\.(log|torn|aborted)\b/.test(path)) return file
        const handle = { path }
        handles.add(handle)
        const observed =
          (method: 'write' | 'writeSynced') => (buffers: readonly Buffer[], position: number) => {
            this.#record(handle.path, disk.peek(handle.path), Buffer.concat(buffers), position)
            return file[method](buffers, position)
          }
        return wrapFile(file, { write: observed('write'), writeSynced: observed('writeSynced') })
      },
      async rename(from, to) {
        await disk.rename(from, to)
        for (const handle of handles) if (handle.path === from) handle.path = to
      },
    })
  }

  #record(path: string, file: Buffer, bytes: Buffer, filePosition: number): void {
    if (filePosition < HEADER_BYTES) {
      const isHeader = filePosition > 0 || bytes.toString('latin1', 0, 8) === 'MILLRACE'
      if (!isHeader || filePosition + bytes.length !== HEADER_BYTES)
        this.#violations.push(`${path}: not encrypted`)
      return
    }
    const streams = []
    for (let at = STREAM_BYTES; at < HEADER_BYTES / 2 && file.readUInt32BE(at) === 1; at += STREAM_BYTES)
      streams.push({
        start: file.readUInt32BE(at + 4),
        end: file.readUInt32BE(at + 8),
        salt: file.toString('hex', at + 12, at + 28),
      })
    for (const [index, byte] of bytes.entries()) {
      const position = filePosition - HEADER_BYTES + index
      const stream = streams.findLast(({ start, end }) => start <= position && position < end)
      if (stream === undefined) return void this.#violations.push(`${path} at ${position}: no key stream`)
      const written = getOrCreate(this.#written, stream.salt, () => [])
      written[position] ??= byte
      if (written[position] !== byte)
        return void this.#violations.push(`${path} at ${position}: a key stream was used twice`)
    }
  }
}
