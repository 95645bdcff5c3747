import { createCipheriv, createDecipheriv } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { nullIfDamaged } from '../files/storage-error.ts'
import { keyIdOf } from '../objects/data-encryption-key.ts'
import { deriveKey } from '../objects/encrypted-store.ts'
import type { DataKeys } from './segment-cipher.ts'
import { KEY_RING_NAMES, keyError } from './unencrypted-directory.ts'

/*
 * A key ring file. Integers are big-endian.
 *
 *     file    MAGIC · ID of the operator's key (8 bytes) · nonce (12) · entries · tag (16) · CRC-32C of the rest
 *     entry   data key ID uint32 · data key (32 bytes). The last entry is the current key.
 *
 * The entries are encrypted with AES-256-GCM, which also authenticates the bytes before them. The CRC tells damage from a
 * wrong key.
 */
const MAGIC = Buffer.from('MILLRACE-KEYRING')
const NONCE_POSITION = 24
const ENTRIES_POSITION = 36
const ENTRY_BYTES = 36
const TAG_BYTES = 16
const CRC_BYTES = 4

/** The data keys of one data directory, stored twice, and wrapped (encrypted) with the operator's key. */
export class KeyRing implements DataKeys {
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #randomBytes: (count: number) => Buffer
  readonly #changes = new SerialQueue()
  #entries: readonly Buffer[] = []
  #currentId: number | null = null
  #operatorKey: Buffer | null = null
  /** The expected contents of both files, or null if they must be written again. */
  #stored: Buffer | null = null

  constructor(fileSystem: FileSystem, path: string, randomBytes: (count: number) => Buffer) {
    this.#fileSystem = fileSystem
    this.#path = path
    this.#randomBytes = randomBytes
  }

  get currentId(): number {
    assert(this.#currentId !== null, 'a data key must be stored before it is used')
    return this.#currentId
  }

  get(id: number): Buffer | undefined {
    return this.#entries.findLast((entry) => entry.readUInt32BE() === id)?.subarray(4)
  }

  get dataKeyCount(): number {
    return this.#entries.length
  }

  /** The ID of the operator's key that wraps the data keys. */
  get operatorKeyId(): string {
    return keyIdOf(this.#operatorKey!)
  }

  /**
   * Reads the files, and writes nothing. Resolves to false if there are none.
   * @throws StorageError `unsupported-format` if both are damaged, or if `keys` lacks the key of either
   */
  async load(keys: readonly Buffer[]): Promise<boolean> {
    const files: Buffer[] = []
    let exists = false
    for (const name of KEY_RING_NAMES) {
      const path = `${this.#path}/${name}`
      if ((await this.#fileSystem.stat(path)) === null) continue
      exists = true
      const bytes = await readFileIfExists(this.#fileSystem, path).catch(nullIfDamaged)
      if (bytes !== null && isIntact(bytes)) files.push(bytes)
    }
    if (!exists) return false
    if (files.length === 0)
      throw keyError(
        this.#path,
        `${KEY_RING_NAMES.join(' and ')} are damaged or unreadable: put back a copy of one`,
      )
    const rings = files.map((bytes) => this.#unwrap(bytes, keys))
    // After a crash between the two writes, the first file is the newer one.
    const { key, entries } = rings[0]!
    const others = rings[1]?.entries.filter((other) => !entries.some((entry) => entry.equals(other))) ?? []
    this.#use(key, [...others, ...entries])
    this.#stored = files[0]!
    return true
  }

  /**
   * Makes the first of `keys` the operator's key. If it is a new one, also adds a data key. Repairs the files if needed.
   * The caller must hold the directory's lock.
   * @throws StorageError if a write fails, or if `keys` lacks the key in use. The keys in use then stay valid.
   */
  update(keys: readonly Buffer[]): Promise<void> {
    return this.#changes.run(async () => {
      const inUse = this.#operatorKey
      if (inUse !== null) this.#findKey(keys, keyIdOf(inUse))
      if (inUse?.equals(keys[0]!))
        return (await this.#isStored()) ? undefined : this.#store(inUse, this.#entries)
      let entry = this.#randomBytes(ENTRY_BYTES)
      while (this.get(entry.readUInt32BE()) !== undefined) entry = this.#randomBytes(ENTRY_BYTES)
      await this.#store(keys[0]!, [...this.#entries, entry])
    })
  }

  /** Permanently removes the data keys that are older than `id`. No file may use them. */
  dropKeysBefore(id: number): Promise<void> {
    return this.#changes.run(() => {
      const index = this.#entries.findIndex((entry) => entry.readUInt32BE() === id)
      return this.#store(this.#operatorKey!, this.#entries.slice(Math.max(0, index)))
    })
  }

  async #isStored(): Promise<boolean> {
    for (const name of KEY_RING_NAMES) {
      const bytes = await readFileIfExists(this.#fileSystem, `${this.#path}/${name}`).catch(nullIfDamaged)
      if (bytes === null || !this.#stored?.equals(bytes)) return false
    }
    return true
  }

  #use(key: Buffer, entries: readonly Buffer[]): void {
    this.#operatorKey = key
    this.#entries = entries
    this.#currentId = entries.at(-1)!.readUInt32BE()
  }

  async #store(key: Buffer, entries: readonly Buffer[]): Promise<void> {
    const nonce = this.#randomBytes(ENTRIES_POSITION - NONCE_POSITION)
    const header = Buffer.from([...MAGIC, ...Buffer.from(keyIdOf(key), 'hex'), ...nonce])
    const cipher = createCipheriv('aes-256-gcm', deriveKey(key, 'key ring'), nonce).setAAD(header)
    const parts = [
      header,
      ...entries.map((entry) => cipher.update(entry)),
      cipher.final(),
      cipher.getAuthTag(),
    ]
    const bytes = Buffer.from([...parts, Buffer.alloc(CRC_BYTES)].flatMap((part) => [...part]))
    bytes.writeUInt32BE(crc32c(bytes, 0, bytes.length - CRC_BYTES), bytes.length - CRC_BYTES)
    this.#stored = null
    for (const name of KEY_RING_NAMES) await replaceFileAtomically(this.#fileSystem, this.#path, name, bytes)
    this.#stored = bytes
    this.#use(key, entries)
  }

  #unwrap(bytes: Buffer, keys: readonly Buffer[]): { key: Buffer; entries: Buffer[] } {
    const key = this.#findKey(keys, bytes.toString('hex', MAGIC.length, NONCE_POSITION))
    const nonce = bytes.subarray(NONCE_POSITION, ENTRIES_POSITION)
    const tagPosition = bytes.length - CRC_BYTES - TAG_BYTES
    const decipher = createDecipheriv('aes-256-gcm', deriveKey(key, 'key ring'), nonce)
    decipher.setAAD(bytes.subarray(0, ENTRIES_POSITION)).setAuthTag(bytes.subarray(tagPosition, -CRC_BYTES))
    const entries: Buffer[] = []
    for (let at = ENTRIES_POSITION; at < tagPosition; at += ENTRY_BYTES)
      entries.push(decipher.update(bytes.subarray(at, at + ENTRY_BYTES)))
    try {
      decipher.final()
    } catch {
      throw keyError(this.#path, `${KEY_RING_NAMES.join(' or ')} was modified: put back a copy`)
    }
    return { key, entries }
  }

  #findKey(keys: readonly Buffer[], id: string): Buffer {
    const key = keys.find((candidate) => keyIdOf(candidate) === id)
    if (key !== undefined) return key
    throw keyError(
      this.#path,
      `wrong encryption key: the data directory requires key ${id}, but the key file or command has ${keys.map(keyIdOf).join(', ')}. To rotate, list the new key first and the old key below it`,
    )
  }
}

function isIntact(bytes: Buffer): boolean {
  const end = bytes.length - CRC_BYTES
  return (
    end >= ENTRIES_POSITION + ENTRY_BYTES + TAG_BYTES && crc32c(bytes, 0, end) === bytes.readUInt32BE(end)
  )
}
