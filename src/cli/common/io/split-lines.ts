import { CliError } from '../cli-error.ts'

/** Maximum length of an input line. It equals the size of the largest request that a broker accepts. */
export const LINE_BYTES_MAX = 100 * 1024 * 1024

const NEWLINE = 0x0a

/**
 * Splits a byte stream into lines without their newlines. The last line needs no newline. Yielded buffers are
 * never reused, so the caller can keep them.
 * @throws CliError if a line exceeds LINE_BYTES_MAX
 */
export async function* splitLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let parts: Buffer[] = []
  let partBytes = 0
  for await (const chunk of chunks) {
    let start = 0
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      const tail = chunk.subarray(start, end)
      yield parts.length === 0 ? tail : Buffer.concat([...parts, tail])
      parts = []
      partBytes = 0
      start = end + 1
    }
    if (start === chunk.length) continue
    parts.push(chunk.subarray(start))
    partBytes += chunk.length - start
    if (partBytes > LINE_BYTES_MAX)
      throw new CliError(`an input line exceeds the limit of ${LINE_BYTES_MAX} bytes`)
  }
  if (partBytes > 0) yield Buffer.concat(parts)
}
