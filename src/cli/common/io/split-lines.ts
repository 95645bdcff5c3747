import { isUtf8 } from 'node:buffer'
import { decodeText } from '../../../base/text.ts'
import { CliError, usageError } from '../cli-error.ts'

/** Maximum length of an input line. It equals the size of the largest request that a broker accepts. */
export const LINE_BYTES_MAX = 100 * 1024 * 1024

const NEWLINE = 0x0a
const CARRIAGE_RETURN = 0x0d

/**
 * Splits binary data at each LF, and changes no other byte. The last line needs no newline. Yields the lines that
 * each chunk completes. Their buffers are never reused, so the caller can keep them.
 * @throws CliError if a line exceeds LINE_BYTES_MAX
 */
export async function* splitChunks(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer[]> {
  let parts: Buffer[] = []
  let partBytes = 0
  for await (const chunk of chunks) {
    const lines = splitChunk(chunk)
    const rest = lines.pop()!
    if (lines.length > 0) {
      if (partBytes > 0) lines[0] = Buffer.concat([...parts, lines[0]!])
      parts = []
      partBytes = 0
      yield lines
    }
    parts.push(rest)
    partBytes += rest.length
    if (partBytes > LINE_BYTES_MAX)
      throw new CliError(`an input line exceeds the limit of ${LINE_BYTES_MAX} bytes`)
  }
  if (partBytes > 0) yield [Buffer.concat(parts)]
}

function splitChunk(chunk: Buffer): Buffer[] {
  const lines: Buffer[] = []
  let start = 0
  for (let end = chunk.indexOf(NEWLINE); end >= 0; start = end + 1, end = chunk.indexOf(NEWLINE, start))
    lines.push(chunk.subarray(start, end))
  lines.push(chunk.subarray(start))
  return lines
}

/** Yields the lines of `splitChunks` one at a time. */
export async function* splitLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const lines of splitChunks(chunks)) yield* lines
}

/**
 * Validates a stream of text like `decodeText`, but without decoding it. Drops a leading byte order mark, and
 * turns each `LINE_END` into LF.
 * @throws CliError if the input is not UTF-8
 */
export async function* normalizeText(
  chunks: AsyncIterable<Buffer>,
  sourceName: string,
  toError = usageError,
): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0)
  let lastByte: number | undefined
  const normalize = (bytes: Buffer): Buffer => {
    if (!isUtf8(bytes) || bytes.includes(0)) decodeText(bytes, sourceName, toError)
    let start = lastByte === CARRIAGE_RETURN && bytes[0] === NEWLINE ? 1 : 0
    if (lastByte === undefined && bytes.toString('utf8', 0, 3) === '\ufeff') start = 3
    lastByte = bytes.at(-1) ?? lastByte
    if (!bytes.includes(CARRIAGE_RETURN)) return bytes.subarray(start)
    return Buffer.from(bytes.toString('latin1', start).replace(/\r\n?/g, '\n'), 'latin1')
  }
  for await (const chunk of chunks) {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    // The last character may continue in the next chunk. Its first byte is at least 0xc0, and the others 0x80.
    let end = bytes.length
    while (end > bytes.length - 4 && bytes[end - 1]! >= 0x80) if (bytes[--end]! >= 0xc0) break
    rest = bytes.subarray(end)
    yield normalize(bytes.subarray(0, end))
  }
  yield normalize(rest)
}

/**
 * Yields all lines of a stream of text, without their line ends.
 * @throws CliError if the input is not UTF-8, or a line exceeds LINE_BYTES_MAX
 */
export async function* readTextLines(
  chunks: AsyncIterable<Buffer>,
  sourceName: string,
): AsyncGenerator<string> {
  for await (const lines of splitChunks(normalizeText(chunks, sourceName))) yield* lines.map(String)
}
