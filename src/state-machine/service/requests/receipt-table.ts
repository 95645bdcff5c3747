import type { Steps } from '../../../base/time-slice.ts'

/*
 * A row, in memory and in the log. Integers are big-endian.
 *
 *   0  7 bytes  hash of the key
 *   7  3 bytes  hash of the request
 *  10  3 bytes  time of the request, in units of TIME_UNIT_MS since 1970, rounded up
 *  13  1 byte   length of the receipt, or LONG followed by a length of 4 bytes
 *  14           receipt
 */
export const KEY_HASH_BYTES = 7
export const HASHES_BYTES = 10
const TIME_AT = 10
const LENGTH_AT = 13
const HEADER_BYTES = 14
const LONG_HEADER_BYTES = 18
const LONG = 255
export const TIME_UNIT_MS = 300_000

const PAGE_BYTES_MAX = 8_192
const GROWTH_BYTES = 256
/** The estimated memory of a page, excluding the content of its buffer. */
const PAGE_OVERHEAD_BYTES = 300

/** Creates a row of a `ReceiptTable`. `hashes` has the hash of the key, then that of the request. */
export function encodeRow(hashes: Buffer, atMs: number, receipt: Buffer): Buffer {
  const headerBytes = receipt.length < LONG ? HEADER_BYTES : LONG_HEADER_BYTES
  const row = Buffer.allocUnsafe(headerBytes + receipt.length)
  row.set(hashes)
  writeTime(row, 0, atMs)
  row[LENGTH_AT] = Math.min(LONG, receipt.length)
  if (receipt.length >= LONG) row.writeUInt32BE(receipt.length, HEADER_BYTES)
  row.set(receipt, headerBytes)
  return row
}

function writeTime(rows: Buffer, at: number, atMs: number): void {
  rows.writeUIntBE(Math.max(0, Math.min(Math.ceil(atMs / TIME_UNIT_MS), 0xffffff)), at + TIME_AT, 3)
}

function timeOf(rows: Buffer, at: number): number {
  return rows.readUIntBE(at + TIME_AT, 3) * TIME_UNIT_MS
}

function endOf(rows: Buffer, at: number): number {
  const length = rows[at + LENGTH_AT]!
  return (
    at + (length < LONG ? HEADER_BYTES + length : LONG_HEADER_BYTES + rows.readUInt32BE(at + HEADER_BYTES))
  )
}

function compareKeys(left: Buffer, leftAt: number, right: Buffer, rightAt: number): number {
  let order = 0
  for (let index = 0; order === 0 && index < KEY_HASH_BYTES; index++)
    order = left[leftAt + index]! - right[rightAt + index]!
  return order
}

/** Rows in the order of their key hashes, in the first `length` bytes of a buffer. */
interface Page {
  rows: Buffer
  length: number
}

/** Returns the range of the row with the key at `keyAt`, or the empty range at which that row belongs. */
function seek({ rows, length }: Page, key: Buffer, keyAt = 0, from = 0): { start: number; end: number } {
  for (let start = from; start < length; start = endOf(rows, start)) {
    const order = compareKeys(rows, start, key, keyAt)
    if (order >= 0) return { start, end: order === 0 ? endOf(rows, start) : start }
  }
  return { start: length, end: length }
}

/**
 * The receipts of one user's idempotency keys (ADR 118). The rows are sorted into pages, so no operation rehashes
 * all of them. A page's buffer follows the size of its rows, so a half-full page wastes no memory.
 */
export class ReceiptTable {
  usedBytes = 0
  /** In key order. No page is empty. */
  readonly #pages: Page[] = []

  /** Looks up a key by the hashes of `encodeRow`. The receipt is valid until the table changes. */
  find(hashes: Buffer): { atMs: number; isSameRequest: boolean; receipt: Buffer } | null {
    const page = this.#pages[this.#pageIndexOf(hashes, 0)]
    if (page === undefined) return null
    const { start, end } = seek(page, hashes)
    if (start === end) return null
    const row = page.rows.subarray(start, end)
    return {
      atMs: timeOf(row, 0),
      isSameRequest: hashes.equals(row.subarray(0, HASHES_BYTES)),
      receipt: row.subarray(row[LENGTH_AT] === LONG ? LONG_HEADER_BYTES : HEADER_BYTES),
    }
  }

  /** Adds or replaces rows, which must be in key order. */
  set(rows: Buffer): void {
    for (let from = 0; from < rows.length; ) {
      const index = this.#pageIndexOf(rows, from)
      const page = this.#pages[index] ?? this.#insertPage(0, rows.subarray(0, 0))
      const next = this.#pages[index + 1]
      for (let at = 0; from < rows.length && (!next || compareKeys(rows, from, next.rows, 0) < 0); ) {
        const { start, end } = seek(page, rows, from, at)
        const rowEnd = endOf(rows, from)
        at = start + rowEnd - from
        if (page.length + at - end > page.rows.length) this.#resize(page, page.length + rows.length - from)
        if (at !== end && end < page.length) page.rows.copyWithin(at, end, page.length)
        page.length += at - end
        for (let to = start; to < at; ) page.rows[to++] = rows[from++]!
      }
      this.#fit(index)
    }
  }

  /** Removes the rows up to `expiredToMs`, and dates later ones back to `atMsMax`. Each step handles one page. */
  *removeExpired(expiredToMs: number, atMsMax: number): Steps<void> {
    for (let index = 0; index < this.#pages.length; ) {
      const page = this.#pages[index]!
      const { rows, length } = page
      page.length = 0
      for (let at = 0, end = 0; at < length; at = end) {
        end = endOf(rows, at)
        const atMs = timeOf(rows, at)
        if (atMs <= expiredToMs) continue
        if (atMs > atMsMax) writeTime(rows, at, atMsMax)
        if (page.length < at) rows.copyWithin(page.length, at, end)
        page.length += end - at
      }
      if (page.length > 0) this.#fit(index++)
      else {
        this.#pages.splice(index, 1)
        this.usedBytes -= PAGE_OVERHEAD_BYTES + rows.length
      }
      yield
    }
  }

  /** Yields copies of all rows for `set`, one page at a time. The table may change between the steps. */
  *checkpoint(): Generator<Buffer, void, undefined> {
    for (let index = 0; index < this.#pages.length; ) {
      const { rows, length } = this.#pages[index]!
      const next = this.#pages[index + 1]
      const nextKey = next && Buffer.from(next.rows.subarray(0, KEY_HASH_BYTES))
      yield Buffer.from(rows.subarray(0, length))
      if (nextKey === undefined) return
      index = this.#pageIndexOf(nextKey, 0)
    }
  }

  /** Splits a page that is too large, and frees the unused part of its buffer. */
  #fit(index: number): void {
    const page = this.#pages[index]!
    while (page.length > PAGE_BYTES_MAX && endOf(page.rows, 0) < page.length) {
      let middle = endOf(page.rows, 0)
      while (endOf(page.rows, middle) <= page.length / 2) middle = endOf(page.rows, middle)
      this.#insertPage(index + 1, page.rows.subarray(middle, page.length))
      page.length = middle
      this.#fit(index + 1)
    }
    if (page.rows.length - page.length >= GROWTH_BYTES) this.#resize(page, page.length)
  }

  #insertPage(index: number, rows: Buffer): Page {
    const page = { rows, length: rows.length }
    this.#pages.splice(index, 0, page)
    this.usedBytes += PAGE_OVERHEAD_BYTES + rows.length
    this.#resize(page, page.length)
    return page
  }

  #resize(page: Page, bytes: number): void {
    const rows = Buffer.allocUnsafeSlow(Math.ceil(bytes / GROWTH_BYTES) * GROWTH_BYTES)
    page.rows.copy(rows, 0, 0, page.length)
    this.usedBytes += rows.length - page.rows.length
    page.rows = rows
  }

  /** Returns the index of the last page that starts at or before the key, or 0 if there is none. */
  #pageIndexOf(key: Buffer, keyAt: number): number {
    let low = 0
    for (let high = this.#pages.length - 1; low < high; ) {
      const middle = (low + high + 1) >> 1
      if (compareKeys(this.#pages[middle]!.rows, 0, key, keyAt) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }
}
