import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { DirectoryStore } from './directory-store.ts'
import { CHUNK_BYTES, EncryptedStore } from './encrypted-store.ts'
import { listObjects } from './object-store.ts'

const STORED_CHUNK_BYTES = CHUNK_BYTES + 28
const ALL = 4 * CHUNK_BYTES

function stores() {
  const raw = new DirectoryStore('/backups', new MemoryFileSystem(), systemEnvironment)
  return { raw, store: new EncryptedStore(raw, randomBytes(32), randomBytes) }
}

/** Yields `bytes` in pieces that reuse one buffer, as a backup does. */
async function* piecesInSharedBuffer(bytes: Buffer): AsyncGenerator<Buffer> {
  const piece = Buffer.alloc(50_000)
  for (let at = 0; at < bytes.length; at += piece.length) yield piece.subarray(0, bytes.copy(piece, 0, at))
}

it.each([0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES])(
  'returns the size and any range of an object of %i bytes',
  async (byteLength) => {
    const { store } = stores()
    const bytes = randomBytes(byteLength)
    await store.put('packs/a', bytes)
    await store.put('packs/b', piecesInSharedBuffer(bytes))
    expect((await listObjects(store, 'packs/')).map((object) => object.byteLength)).toEqual([
      byteLength,
      byteLength,
    ])
    for (const name of ['packs/a', 'packs/b'])
      for (const position of [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, byteLength].filter(
        (at) => at <= byteLength,
      ))
        for (const length of [0, 2, CHUNK_BYTES, ALL]) {
          const read = await store.get(name, position, length)
          expect(read.equals(bytes.subarray(position, position + length))).toBe(true)
        }
  },
)

it('never repeats a nonce or a ciphertext, even when a name is written again', async () => {
  const { raw, store } = stores()
  const starts = new Set<string>()
  for (let round = 0; round < 2; round++) {
    await store.put('packs/a', Buffer.alloc(2 * CHUNK_BYTES))
    const stored = await raw.get('packs/a', 0, ALL)
    for (const at of [0, 12, STORED_CHUNK_BYTES, STORED_CHUNK_BYTES + 12])
      starts.add(stored.toString('hex', at, at + 12))
    await store.delete('packs/a')
  }
  expect(starts.size).toBe(8)
})

const chunk = (stored: Buffer, index: number) =>
  stored.subarray(index * STORED_CHUNK_BYTES, (index + 1) * STORED_CHUNK_BYTES)

it.each<[string, (stored: Buffer, other: Buffer) => Buffer]>([
  ['a flipped bit', (stored) => stored.fill(stored[100_000]! ^ 1, 100_000, 100_001)],
  ['the content of another object', (_, other) => other],
  ['swapped chunks', (stored) => Buffer.concat([1, 0, 2].map((index) => chunk(stored, index)))],
  ['a missing chunk', (stored) => Buffer.concat([0, 2].map((index) => chunk(stored, index)))],
  ['truncation between chunks', (stored) => stored.subarray(0, 2 * STORED_CHUNK_BYTES)],
  ['truncation within a chunk', (stored) => stored.subarray(0, -1)],
  ['appended bytes', (stored) => Buffer.concat([stored, Buffer.from('x')])],
  ['no content', () => Buffer.alloc(0)],
])('rejects an object with %s', async (_, tamper) => {
  const { raw, store } = stores()
  for (const name of ['packs/a', 'packs/b']) await store.put(name, Buffer.alloc(2 * CHUNK_BYTES + 10))
  const tampered = tamper(await raw.get('packs/a', 0, ALL), await raw.get('packs/b', 0, ALL))
  await raw.delete('packs/a')
  await raw.put('packs/a', tampered)
  await expect(store.get('packs/a', 0, ALL)).rejects.toMatchObject({ kind: 'corrupt' })
})

it('yields to the event loop while it encrypts and decrypts the parts of an object', async () => {
  let nowMs = 0
  let pauses = 0
  const setTimer = (_: number, callback: () => void) => {
    pauses++
    return systemEnvironment.setTimer(0, callback)
  }
  const environment = { ...systemEnvironment, monotonicMs: () => (nowMs += 10), setTimer }
  const store = new EncryptedStore(stores().raw, randomBytes(32), randomBytes, environment)
  const bytes = randomBytes(3 * CHUNK_BYTES + 1)
  await store.put('a', [bytes.subarray(0, 512), bytes.subarray(512)])
  expect(pauses).toBeGreaterThanOrEqual(3)
  pauses = 0
  expect((await store.get('a', 0, ALL)).equals(bytes)).toBe(true)
  expect(pauses).toBe(3)
})
