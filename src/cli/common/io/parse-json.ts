import { messageOf } from '../../../base/errors.ts'
import { parseJson } from '../../../base/exact-json.ts'
import { LINE_END } from '../../../base/text.ts'
import { CliError } from '../cli-error.ts'

/** V8's message for an unexpected token quotes the input, which can hold a secret, and has no position. */
const UNEXPECTED_TOKEN = /is not valid JSON$/

/**
 * Parses JSON from a file. `firstLine` is the number of the line on which the text starts.
 * @throws CliError with the line and column of a syntax error
 */
export function parseJsonFile(text: string, path: string, firstLine = 1): unknown {
  try {
    return parseJson(text)
  } catch (error) {
    if (error instanceof RangeError) throw new CliError(`cannot read ${path}: ${error.message}`)
    const lines = text.slice(0, errorPosition(text, messageOf(error))).split(LINE_END)
    throw new CliError(
      `${path} is not valid JSON: syntax error at line ${firstLine + lines.length - 1}, column ${lines.at(-1)!.length + 1}`,
    )
  }
}

function errorPosition(text: string, message: string): number {
  if (!UNEXPECTED_TOKEN.test(message)) return Number(/position (\d+)/.exec(message)?.[1] ?? text.length)
  // Bisect for the longest prefix without the token.
  let position = 0
  for (let end = text.length; end - position > 1; ) {
    const middle = (position + end) >>> 1
    try {
      JSON.parse(text.slice(0, middle))
      position = middle
    } catch (error) {
      if (UNEXPECTED_TOKEN.test(messageOf(error))) end = middle
      else position = middle
    }
  }
  return position
}
