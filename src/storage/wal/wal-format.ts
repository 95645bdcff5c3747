import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'
import type { Uuid } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import type { BlockCipher } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/*
 * A WAL file is named `wal.<salt in hex>`, and is a sequence of rounds. A round is one synced write. It starts at a page
 * boundary, so that a torn write cannot damage an earlier round. Integers are big-endian.
 *
 *     round   salt (16 bytes) · CRC-32C of the rest uint32 · length uint32 · number int64 · keyId uint32
 *             · filePages uint24 · flags uint8 · entries, which may be encrypted · zeros up to the next page
 *     entry   ref uint32 · epoch uint32 · baseOffset int64 · endOffset int64 · position uint32 · length uint32
 *             · partition uint32 · topicId (16 bytes) · batches
 *
 * `filePages` is the durable size of the file before the round. No crash can leave the file shorter.
 *
 * A file gets a new random salt each time it is reused. Neither its old rounds, nor the records of a producer in them,
 * can thus pass for a new round.
 */

export const PAGE_BYTES = 4096
export const SALT_BYTES = 16
export const ROUND_HEADER_BYTES = 40
const ENTRY_HEADER_BYTES = 52
const CRC_END = 20
const ENCRYPTED = 1
const HAS_SUMMARY = 2

/** The place of consecutive batches in a log. */
export interface WalEntry {
  /** The log's `JournalGroup.ref`. */
  readonly ref: number
  /** With `partition`, identifies the log if the journal is lost. */
  readonly topicId: Uuid
  readonly partition: number
  /** The log's `JournalGroup.walEpoch` at the time of the append. */
  readonly epoch: number
  /** The base offset of the segment. */
  readonly baseOffset: number
  /** The offset after the last batch. */
  readonly endOffset: number
  /** The position of the first batch in the segment. */
  readonly position: number
}

/** An entry that was read from a WAL file. An entry that repeats the place of an earlier one has no bytes. */
export interface StoredEntry extends WalEntry {
  /** The position of the batches in the round. */
  readonly start: number
  readonly byteLength: number
  /** Whether the round was encrypted. The segment was then encrypted too. */
  readonly isEncrypted: boolean
}

/** The header of a round. It is unverified until `isChecksumValid` has accepted the round. */
export interface RoundHeader {
  /** Counts the rounds of one process, across files. */
  readonly number: number
  /** The size of the round, without the zeros after it. */
  readonly byteLength: number
  /** The durable size of the file before the round. */
  readonly fileBytes: number
  /** Whether the round repeats the place of the latest entry of every log in the WAL. */
  readonly hasSummary: boolean
  readonly crc: number
}

/** Collects the entries of a round in a buffer that is reused for later rounds. */
export class RoundEncoder {
  #buffer = Buffer.alloc(0)
  #end = ROUND_HEADER_BYTES
  #flags = 0

  get byteLength(): number {
    return this.#end
  }

  /** Copies `batches`, which have `byteLength` bytes in all. */
  add(entry: WalEntry, batches: readonly Buffer[], byteLength: number): void {
    const at = this.#end
    this.#reserve(at + ENTRY_HEADER_BYTES + byteLength)
    const buffer = this.#buffer
    writeInt32(buffer, at, entry.ref)
    writeInt32(buffer, at + 4, entry.epoch)
    writeInt64(buffer, at + 8, entry.baseOffset)
    writeInt64(buffer, at + 16, entry.endOffset)
    writeInt32(buffer, at + 24, entry.position)
    writeInt32(buffer, at + 28, byteLength)
    writeInt32(buffer, at + 32, entry.partition)
    buffer.write(entry.topicId, at + 36, 'latin1')
    this.#end += ENTRY_HEADER_BYTES
    for (const batch of batches) {
      buffer.set(batch, this.#end)
      this.#end += batch.length
    }
  }

  /** See `RoundHeader.hasSummary`. */
  addSummary(latestEntries: Iterable<WalEntry>): void {
    for (const entry of latestEntries) this.add(entry, [], 0)
    this.#flags |= HAS_SUMMARY
  }

  /** Returns the round as whole pages, which are valid until the next `add`. Use each `number` once per salt. */
  finish(salt: Buffer, number: number, cipher: BlockCipher | undefined, fileBytes = 0): Buffer {
    const end = this.#end
    const pages = this.#buffer.subarray(0, alignToPage(end)).fill(0, end)
    const keyId = cipher?.currentKeyId() ?? 0
    cipher?.apply(keyId, salt, number, pages.subarray(ROUND_HEADER_BYTES, end))
    pages.set(salt)
    writeInt32(pages, 20, end)
    writeInt64(pages, 24, number)
    writeInt32(pages, 32, keyId)
    pages.writeUIntBE(fileBytes / PAGE_BYTES, 36, 3)
    pages[39] = this.#flags | (cipher === undefined ? 0 : ENCRYPTED)
    writeInt32(pages, SALT_BYTES, crc32c(pages, CRC_END, end))
    return pages
  }

  /** Starts the next round. */
  clear(): void {
    this.#end = ROUND_HEADER_BYTES
    this.#flags = 0
  }

  #reserve(byteLength: number): void {
    if (byteLength <= this.#buffer.length) return
    const larger = Buffer.allocUnsafeSlow(alignToPage(2 * byteLength))
    this.#buffer.copy(larger)
    this.#buffer = larger
  }
}

/** Decodes the first `ROUND_HEADER_BYTES` of a page. Returns null if no round of the file starts there. */
export function decodeRoundHeader(bytes: Buffer, salt: Buffer): RoundHeader | null {
  if (bytes.length < ROUND_HEADER_BYTES || salt.compare(bytes, 0, SALT_BYTES) !== 0) return null
  return {
    number: readInt64(bytes, 24),
    byteLength: readInt32(bytes, 20) >>> 0,
    fileBytes: bytes.readUIntBE(36, 3) * PAGE_BYTES,
    hasSummary: (bytes[39]! & HAS_SUMMARY) !== 0,
    crc: readInt32(bytes, SALT_BYTES) >>> 0,
  }
}

/**
 * Checks a round piece by piece, because a corrupt length can span the whole file.
 * @param read Resolves to some of the bytes `[start, end)` of the round, from `start` on. Empty at the end of the file.
 */
export async function isChecksumValid(
  header: RoundHeader,
  read: (start: number, end: number) => Promise<Buffer>,
): Promise<boolean> {
  let crc = 0
  for (let at = CRC_END; at < header.byteLength; ) {
    const piece = await read(at, header.byteLength)
    if (piece.length === 0) return false
    crc = crc32c(piece, 0, piece.length, crc)
    at += piece.length
  }
  return header.byteLength >= ROUND_HEADER_BYTES && crc === header.crc
}

/**
 * Decrypts the entries of a valid round in place, if they are encrypted.
 * @throws StorageError `unsupported-format` if the round's key is missing
 */
export function decryptRound(
  path: string,
  round: Buffer,
  salt: Buffer,
  cipher: BlockCipher | undefined,
): void {
  if ((round[39]! & ENCRYPTED) === 0) return
  if (cipher === undefined)
    throw new StorageError('unsupported-format', path, 'the write-ahead log is encrypted: specify its key')
  cipher.apply(readInt32(round, 32) >>> 0, salt, readInt64(round, 24), round.subarray(ROUND_HEADER_BYTES))
}

/** Decodes the entry at position `at` of a decrypted round. The next one follows its batches. */
export function decodeEntry(round: Buffer, at: number): StoredEntry {
  return {
    ref: readInt32(round, at) >>> 0,
    epoch: readInt32(round, at + 4) >>> 0,
    baseOffset: readInt64(round, at + 8),
    endOffset: readInt64(round, at + 16),
    position: readInt32(round, at + 24) >>> 0,
    byteLength: readInt32(round, at + 28) >>> 0,
    partition: readInt32(round, at + 32),
    topicId: round.toString('latin1', at + 36, at + ENTRY_HEADER_BYTES) as Uuid,
    start: at + ENTRY_HEADER_BYTES,
    isEncrypted: (round[39]! & ENCRYPTED) !== 0,
  }
}

export function saltOf(path: string): Buffer {
  return Buffer.from(path.slice(-2 * SALT_BYTES), 'hex')
}

export function alignToPage(byteLength: number): number {
  return Math.ceil(byteLength / PAGE_BYTES) * PAGE_BYTES
}
