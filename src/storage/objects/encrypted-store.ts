import { type CipherGCM, createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import type { Environment } from '../../base/environment.ts'
import { runSteps, type Steps, TimeSlice } from '../../base/time-slice.ts'
import {
  type ObjectContent,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
} from './object-store.ts'

/** The length of every key: AES-256. */
export const BACKUP_KEY_BYTES = 32
/** The plaintext in each chunk except the last. A read downloads and decrypts whole chunks, however short it is. */
export const CHUNK_BYTES = 64 * 1024
const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16
const OVERHEAD_BYTES = NONCE_BYTES + TAG_BYTES
const STORED_CHUNK_BYTES = CHUNK_BYTES + OVERHEAD_BYTES

/**
 * Encrypts and authenticates the objects of another store with AES-256-GCM. Positions and lengths refer to
 * the plaintext.
 *
 *     object   chunk 0, chunk 1, ...; only the last has less than CHUNK_BYTES of plaintext, and it may have
 *     none
 *     chunk    nonce (12 random bytes), ciphertext, tag (16 bytes); the associated data is its index in
 *     decimal
 *     key      HKDF-SHA-256 of the store's key, with the object's name as context
 *
 * A renamed object or a moved chunk fails authentication, and a truncated object lacks its short last chunk.
 * Nonces are random because a name can be written again after a crash. Each object has its own key, so they
 * do not collide.
 */
export class EncryptedStore implements ObjectStore {
  readonly url: string
  readonly probe: ObjectStore['probe'] = (signal) => this.#store.probe(signal)
  readonly listUploads: ObjectStore['listUploads'] = (prefix) => this.#store.listUploads(prefix)
  readonly #store: ObjectStore
  readonly #key: Buffer
  readonly #randomBytes: (count: number) => Buffer
  readonly #run: <Result>(steps: Steps<Result>) => Result | Promise<Result>

  /** With `environment`, the store yields to the event loop while it encrypts or decrypts, as a broker must. */
  constructor(
    store: ObjectStore,
    key: Buffer,
    randomBytes: (count: number) => Buffer,
    environment?: Environment,
  ) {
    this.#run = environment === undefined ? runSteps : (steps) => new TimeSlice(environment).run(steps)
    this.url = store.url
    this.#store = store
    this.#key = key
    this.#randomBytes = randomBytes
  }

  versionOf(name: string, signal?: AbortSignal): Promise<string> {
    return this.#store.versionOf(name, signal)
  }

  async put(
    name: string,
    content: ObjectContent,
    signal?: AbortSignal,
    replacedVersion?: string,
  ): Promise<void> {
    const writer = new ChunkWriter(this.#keyOf(name), this.#randomBytes)
    if (Symbol.asyncIterator in content) return this.#store.put(name, encryptStream(content, writer), signal)
    // S3 writes a stream with several requests.
    return this.#store.put(
      name,
      await this.#run(encryptParts([content].flat(), writer)),
      signal,
      replacedVersion,
    )
  }

  async get(
    name: string,
    position: number,
    byteLength: number,
    signal?: AbortSignal,
    spare?: Buffer,
  ): Promise<Buffer> {
    if (byteLength === 0) return Buffer.alloc(0)
    const first = Math.floor(position / CHUNK_BYTES)
    const count = Math.ceil((position + byteLength) / CHUNK_BYTES) - first
    const stored = await this.#store.get(
      name,
      first * STORED_CHUNK_BYTES,
      count * STORED_CHUNK_BYTES,
      signal,
      spare,
    )
    const start = position - first * CHUNK_BYTES
    return (await this.#run(this.#decrypt(name, stored, first, count))).subarray(start, start + byteLength)
  }

  /** Decrypts `count` chunks in place, from the one with the index `first`. */
  *#decrypt(name: string, stored: Buffer, first: number, count: number): Steps<Buffer> {
    const key = this.#keyOf(name)
    let byteLength = 0
    for (let index = 0; index < count; index++) {
      const chunk = stored.subarray(index * STORED_CHUNK_BYTES, (index + 1) * STORED_CHUNK_BYTES)
      const plaintext = decrypt(key, first + index, chunk)
      if (plaintext === null)
        throw new StoreError(
          'corrupt',
          `${this.url}/${name} failed authentication: it is corrupt, or was modified or replaced without the encryption key`,
        )
      byteLength += plaintext.copy(stored, byteLength)
      if (plaintext.length < CHUNK_BYTES) break
      yield
    }
    return stored.subarray(0, byteLength)
  }

  async *scan(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject[]> {
    for await (const page of this.#store.scan(prefix, signal))
      yield page.map(({ key, byteLength }) => {
        const chunkCount = Math.floor(byteLength / STORED_CHUNK_BYTES) + 1
        return { key, byteLength: Math.max(0, byteLength - chunkCount * OVERHEAD_BYTES) }
      })
  }

  delete(name: string, signal?: AbortSignal): Promise<void> {
    return this.#store.delete(name, signal)
  }

  lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock> {
    return this.#store.lock(holder, timeoutMs, onWait)
  }

  #keyOf(name: string): Buffer {
    return deriveKey(this.#key, `object ${name}`)
  }
}

/**
 * Parses a 32-byte key in hex or base64, or returns null. Passphrases are rejected, because no slow hash protects
 * the key against guessing.
 */
export function parseEncryptionKey(text: string): Buffer | null {
  const key = text.trim()
  if (/^[0-9a-f]{64}$/i.test(key)) return Buffer.from(key, 'hex')
  return /^[\w+/-]{43}=?$/.test(key) ? Buffer.from(key, 'base64') : null
}

/** Derives an independent key for one purpose (HKDF-SHA-256, RFC 5869). */
export function deriveKey(key: Buffer, purpose: string): Buffer {
  return Buffer.from(hkdfSync('sha256', key, '', `millrace backup 1 ${purpose}`, BACKUP_KEY_BYTES))
}

/** Encrypts one object incrementally. It retains none of its input. */
class ChunkWriter {
  readonly #key: Buffer
  readonly #randomBytes: (count: number) => Buffer
  #cipher: CipherGCM | null = null
  #chunkBytes = 0
  #index = 0

  constructor(key: Buffer, randomBytes: (count: number) => Buffer) {
    this.#key = key
    this.#randomBytes = randomBytes
  }

  /** Encrypts `bytes`, and appends the result to `parts`. */
  *write(bytes: Buffer, parts: Buffer[]): Steps<void> {
    for (let position = 0; position < bytes.length; ) {
      const piece = bytes.subarray(position, position + CHUNK_BYTES - this.#chunkBytes)
      const ciphertext = this.#open(parts).update(piece)
      parts.push(ciphertext)
      position += piece.length
      this.#chunkBytes += piece.length
      if (this.#chunkBytes === CHUNK_BYTES) this.seal(parts)
      yield
    }
  }

  /** Ends the current chunk. The object ends if that is not full. */
  seal(parts: Buffer[]): Buffer[] {
    const cipher = this.#open(parts)
    cipher.final()
    parts.push(cipher.getAuthTag())
    this.#cipher = null
    this.#chunkBytes = 0
    return parts
  }

  #open(parts: Buffer[]): CipherGCM {
    if (this.#cipher !== null) return this.#cipher
    const nonce = this.#randomBytes(NONCE_BYTES)
    parts.push(nonce)
    this.#cipher = createCipheriv(CIPHER, this.#key, nonce, { authTagLength: TAG_BYTES })
    return this.#cipher.setAAD(Buffer.from(String(this.#index++)))
  }
}

function* encryptParts(content: readonly Buffer[], writer: ChunkWriter): Steps<Buffer[]> {
  const parts: Buffer[] = []
  for (const bytes of content) yield* writer.write(bytes, parts)
  return writer.seal(parts)
}

async function* encryptStream(content: AsyncIterable<Buffer>, writer: ChunkWriter): AsyncGenerator<Buffer> {
  for await (const bytes of content) {
    const parts: Buffer[] = []
    runSteps(writer.write(bytes, parts))
    if (parts.length > 0) yield Buffer.concat(parts)
  }
  yield Buffer.concat(writer.seal([]))
}

/** Decrypts one chunk of a backup object. Returns null if the chunk fails authentication. */
function decrypt(key: Buffer, index: number, chunk: Buffer): Buffer | null {
  if (chunk.length < OVERHEAD_BYTES) return null
  const decipher = createDecipheriv(CIPHER, key, chunk.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES })
  decipher.setAAD(Buffer.from(String(index)))
  decipher.setAuthTag(chunk.subarray(-TAG_BYTES))
  const plaintext = decipher.update(chunk.subarray(NONCE_BYTES, -TAG_BYTES))
  try {
    decipher.final()
    return plaintext
  } catch {
    return null
  }
}
