import { freeBuffer } from '../../base/free-buffer.ts'
import { type FileSystem, type OpenFile, withFile } from '../files/file-system.ts'
import { nullIfDamaged, StorageError } from '../files/storage-error.ts'
import { isHeldPath } from './held-entries.ts'
import {
  alignToPage,
  decodeEntry,
  decodeRoundHeader,
  decryptRound,
  isChecksumValid,
  PAGE_BYTES,
  ROUND_HEADER_BYTES,
  type RoundHeader,
  SALT_BYTES,
  type StoredEntry,
  saltOf,
} from './wal-format.ts'

const READ_BYTES = 1048576

/** Adjacent valid rounds with consecutive numbers. An intact file has one span. */
interface Span {
  readonly position: number
  readonly firstNumber: number
  readonly isHeld: boolean
  /** The position after the last round. */
  end: number
  last: RoundHeader
  hasSummary: boolean
}

/** The valid rounds of a WAL file or a held file, and what is known about the rest. */
export interface ScannedFile {
  readonly path: string
  readonly salt: Buffer
  readonly byteLength: number
  readonly spans: readonly Span[]
  /** The position of a read error that may hide rounds after the last valid one. */
  readonly unreadableTail: number | undefined
  /** Whether a read error may hide any round. */
  readonly hasReadError: boolean
  /** Whether rounds after the last valid one may be missing, in a way that no torn write explains. */
  readonly isTruncated: boolean
  /** The position of an invalid round after the last valid one. A torn write and later corruption look alike there. */
  readonly tornTail: number | null
}

/** The rounds that a WAL has lost, other than by a torn write. */
export interface WalDamage {
  /** With `position`, the location of the last loss. */
  readonly path: string
  readonly position: number
  /** Whether valid rounds show the logs of all lost ones. */
  readonly isAttributed: boolean
  /** The number of the first valid round that follows a lost one, or infinity. */
  readonly firstNumberAfter: number
  /** The most that the lost rounds before a valid one can have held. Infinite if a truncation has removed any. */
  readonly lostBytesMax: number
}

/** Reads a file through one buffer. A page with a bad sector reads as zeros, and `unreadable` has its position. */
class FileWindow {
  readonly byteLength: number
  readonly unreadable = new Set<number>()
  readonly #file: OpenFile
  #buffer = Buffer.alloc(0)
  #start = 0
  #end = 0

  constructor(file: OpenFile, byteLength: number) {
    this.#file = file
    this.byteLength = byteLength
  }

  /** Resolves to the bytes `[start, end)` that the file has. They are valid until the next call. */
  async read(start: number, wantedEnd: number): Promise<Buffer> {
    const end = Math.min(wantedEnd, this.byteLength)
    if (start >= end) return this.#buffer.subarray(0, 0)
    if (start < this.#start || end > this.#end) await this.#load(start - (start % PAGE_BYTES), end)
    return this.#buffer.subarray(start - this.#start, end - this.#start)
  }

  async #load(start: number, end: number): Promise<void> {
    const length = Math.min(Math.max(alignToPage(end - start), READ_BYTES), this.byteLength - start)
    if (length > this.#buffer.length) {
      this.free()
      this.#buffer = Buffer.allocUnsafeSlow(length)
    }
    const bytes = this.#buffer.subarray(0, length)
    this.#start = start
    this.#end = start + length
    if ((await this.#file.read(bytes, start).catch(nullIfDamaged)) === length) return
    for (let at = 0; at < length; at += PAGE_BYTES) {
      const page = bytes.subarray(at, at + PAGE_BYTES)
      if ((await this.#file.read(page, start + at).catch(nullIfDamaged)) === page.length) continue
      page.fill(0)
      this.unreadable.add(start + at)
    }
  }

  async readHeader(position: number, salt: Buffer): Promise<RoundHeader | null> {
    return decodeRoundHeader(await this.read(position, position + ROUND_HEADER_BYTES), salt)
  }

  /** Resolves to the round at `position` if it is valid and ends by `endMax`. Otherwise, the next call reads it again. */
  async readRound(position: number, endMax: number, salt: Buffer): Promise<Buffer | null> {
    const header = await this.readHeader(position, salt)
    const round = await this.read(position, Math.min(endMax, position + (header?.byteLength ?? 0)))
    if (header !== null && (await isChecksumValid(header, async (start) => round.subarray(start))))
      return round
    this.#end = 0
    return null
  }

  free(): void {
    if (this.#buffer.length > READ_BYTES) freeBuffer(this.#buffer)
  }
}

function withWindow<T>(
  fileSystem: FileSystem,
  path: string,
  use: (window: FileWindow) => Promise<T>,
): Promise<T> {
  return withFile(fileSystem, path, 'read', async (file) => {
    const window = new FileWindow(file, await file.byteLength())
    return use(window).finally(() => window.free())
  })
}

/** Finds the valid rounds of a file, including those after damage. */
export function scanWalFile(fileSystem: FileSystem, path: string, hasMarker: boolean): Promise<ScannedFile> {
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  return withWindow(fileSystem, path, async (window) => {
    const { byteLength } = window
    const isHeld = isHeldPath(path)
    const salt = isHeld ? Buffer.alloc(SALT_BYTES) : saltOf(path)
    if (isHeld) salt.set(await window.read(0, SALT_BYTES))
    const spans: Span[] = []
    let firstEnd = 0
    for (let position = 0; position < byteLength; ) {
      const round = await window.readHeader(position, salt)
      const read = (start: number, end: number) =>
        window.read(position + start, position + Math.min(end, start + READ_BYTES - PAGE_BYTES))
      if (round === null || !(await isChecksumValid(round, read))) {
        position += PAGE_BYTES
        continue
      }
      const end = position + alignToPage(round.byteLength)
      const span = spans.at(-1)
      const { number, hasSummary } = round
      if (span?.end === position && span.last.number === number - 1)
        Object.assign(span, { end, last: round, hasSummary: span.hasSummary || hasSummary })
      else spans.push({ position, firstNumber: number, isHeld, end, last: round, hasSummary })
      firstEnd ||= end
      position = end
    }
    const { end = 0, last } = spans.at(-1) ?? {}
    const partial = await window.readHeader(end, salt)
    const unreadable = [...window.unreadable]
    const unreadableTail = unreadable.find((at) => at === end || (at > end && partial !== null))
    const hasReadError = unreadableTail !== undefined || unreadable.some((at) => at < end)
    // A marker shows that the first round was durable, with the space after it.
    const hasLostFirstWrite =
      hasMarker && (last === undefined ? !hasReadError : byteLength < firstEnd + ROUND_HEADER_BYTES)
    // No crash leaves a file shorter than it was before the round in which it ends.
    const endsIn =
      byteLength < end + ROUND_HEADER_BYTES
        ? last
        : byteLength < end + (partial?.byteLength ?? 0)
          ? partial
          : null
    const isTruncated = hasLostFirstWrite || (last !== undefined && byteLength < (endsIn?.fileBytes ?? 0))
    const tornTail = partial !== null || (await followsWithOtherSalt(window, end, last)) ? end : null
    return { path, salt, byteLength, spans, unreadableTail, hasReadError, isTruncated, tornTail }
  })
}

/** Recognizes the round after `last` by its number, in case its salt is corrupt. A reused file has only lower numbers. */
async function followsWithOtherSalt(
  window: FileWindow,
  position: number,
  last: RoundHeader | undefined,
): Promise<boolean> {
  const header = await window.read(position, position + ROUND_HEADER_BYTES)
  const number = decodeRoundHeader(header, header.subarray(0, SALT_BYTES))?.number
  return last !== undefined && number === last.number + 1
}

/**
 * Finds the rounds that are lost in `files`, which are sorted oldest first. A round starts only after the previous one is
 * durable, so a loss before a valid round is not a torn write. The next round shows the logs of one lost round, and a
 * summary those of all.
 */
export function findDamage(files: readonly ScannedFile[]): WalDamage | null {
  let location: { path: string; position: number } | null = null
  let isAttributed = true
  let firstNumberAfter = Infinity
  let lostBytesMax = 0
  let previous: number | null = null
  let bytesAfterPrevious = 0
  for (const { path, spans, byteLength, isTruncated } of files) {
    let end = 0
    for (const span of spans) {
      const { firstNumber: number, position } = span
      if (previous === null ? position > 0 : number !== previous + 1) {
        location = { path, position }
        isAttributed &&= previous === number - 2
        firstNumberAfter = Math.min(firstNumberAfter, number)
        lostBytesMax += bytesAfterPrevious + position - end
      }
      isAttributed ||= span.hasSummary
      previous = span.last.number
      bytesAfterPrevious = 0
      end = span.end
    }
    if (spans.length > 0) bytesAfterPrevious = isTruncated ? Infinity : Math.max(0, byteLength - end)
  }
  // A read error or a truncation is not a torn write either, and no later round shows what it hides.
  for (const { path, spans, unreadableTail, isTruncated } of files) {
    if (unreadableTail === undefined && !isTruncated) continue
    const position = unreadableTail ?? spans.at(-1)?.end ?? 0
    // A file without a valid round may be the oldest.
    if (spans.length === 0)
      return { path, position, isAttributed: false, firstNumberAfter: 0, lostBytesMax: Infinity }
    if (path === files.at(-1)!.path)
      return { path, position, isAttributed: false, firstNumberAfter, lostBytesMax }
  }
  return location && { ...location, isAttributed, firstNumberAfter, lostBytesMax }
}

/**
 * Visits the entries of the rounds that `scanWalFile` has found. `round` is valid until the visit has finished.
 * @throws StorageError `unreadable` if a round is no longer valid, or `unsupported-format` if its key is missing
 */
export async function forEachEntry(
  fileSystem: FileSystem,
  files: readonly ScannedFile[],
  visit: (entry: StoredEntry, round: Buffer, span: Span) => Promise<unknown> | null,
): Promise<void> {
  for (const { path, salt, spans } of files.filter((file) => file.spans.length > 0))
    await withWindow(fileSystem, path, async (window) => {
      for (const span of spans)
        for (let position = span.position; position < span.end; ) {
          // A read error can be temporary.
          const round =
            (await window.readRound(position, span.end, salt)) ??
            (await window.readRound(position, span.end, salt))
          if (round === null) {
            const message = 'the write-ahead log became unreadable during its replay: start the broker again'
            throw new StorageError('unreadable', path, message, { position })
          }
          decryptRound(path, round, salt, fileSystem.cipher)
          for (let at = ROUND_HEADER_BYTES; at < round.length; ) {
            const entry = decodeEntry(round, at)
            const pending = visit(entry, round, span)
            if (pending !== null) await pending
            at = entry.start + entry.byteLength
          }
          position += alignToPage(round.length)
        }
    })
}
