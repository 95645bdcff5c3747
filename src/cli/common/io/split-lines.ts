import { createTextDecoder, LINE_END } from '../../../base/text.ts'
import { CliError, usageError } from '../cli-error.ts'

/** Maximum length of an input line. It equals the size of the largest request that a broker accepts. */
export const LINE_BYTES_MAX = 100 * 1024 * 1024

const NEWLINE = 0x0a

/**
 * Splits binary data at each LF, and changes no other byte. The last line needs no newline. Yielded buffers are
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
    checkLineLength(partBytes)
  }
  if (partBytes > 0) yield Buffer.concat(parts)
}

/**
 * Decodes a stream of text like `decodeText`, and yields all its lines without their line ends.
 * @throws CliError if the input is not UTF-8, or a line exceeds LINE_BYTES_MAX
 */
export async function* readTextLines(
  chunks: AsyncIterable<Buffer>,
  sourceName: string,
  toError = usageError,
): AsyncGenerator<string> {
  const decode = createTextDecoder(sourceName, toError)
  let partial = ''
  let endsWithCr = false
  for await (const chunk of chunks) {
    const text = decode(chunk)
    const lines = (endsWithCr && text[0] === '\n' ? text.slice(1) : text).split(LINE_END)
    endsWithCr = text.endsWith('\r')
    lines[0] = partial + lines[0]
    partial = lines.pop()!
    checkLineLength(partial.length)
    for (const line of lines) yield line
  }
  partial += decode()
  if (partial !== '') yield partial
}

function checkLineLength(length: number): void {
  if (length > LINE_BYTES_MAX)
    throw new CliError(`an input line exceeds the limit of ${LINE_BYTES_MAX} bytes`)
}
