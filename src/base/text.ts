import { tryOrNull } from './errors.ts'

/** Creates the error that a caller throws for invalid input. The message is written for the user. */
type ErrorFactory = (message: string) => Error

/**
 * Decodes text that a user saved or typed, and drops a leading byte order mark. It also runs in a browser.
 * @param sourceName names the input in the error, such as a file's path
 * @throws the result of `toError` if the bytes are not UTF-8, or contain a NUL
 */
export function decodeText(bytes: Uint8Array, sourceName: string, toError: ErrorFactory = Error): string {
  const fail = (found: string) =>
    toError(
      `cannot read ${sourceName}: expected UTF-8 text, but found ${found}; save it as UTF-8 (in Excel, as "CSV UTF-8"; in PowerShell, with Out-File -Encoding utf8)`,
    )
  const text = tryOrNull(() => new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  if (text === null) throw fail('other bytes, as in UTF-16 or Windows-1252')
  // UTF-16 without a byte order mark can be valid UTF-8. No text has a NUL (POSIX, "Text File").
  if (text.includes('\0')) throw fail('a NUL byte, as in UTF-16 or binary data')
  return text
}

/** The line ends of Windows, Unix and old Macs. Java's `readLine` accepts the same three. */
export const LINE_END = /\r\n|\n|\r/

/** A line without its line end. The first line of the input has the number 1. */
interface TextLine {
  readonly number: number
  readonly text: string
}

/** Returns the lines that contain more than whitespace. It does not trim them. */
export function nonBlankLines(text: string): TextLine[] {
  return text
    .split(LINE_END)
    .flatMap((line, index) => (line.trim() === '' ? [] : { number: index + 1, text: line }))
}
