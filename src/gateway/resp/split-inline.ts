/** A word, which may end with a quoted part, followed by white space. */
const WORD = /([^ \t\r\n"']*)(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\'|\\(?!'))*)')?[ \t\r\n]+/gsy
const ESCAPE = /\\(?:x([0-9a-fA-F]{2})|(.))/gs
const CONTROL_CHARACTERS: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }

/**
 * Splits an inline command, including its line break, with the quoting rules of redis-cli. Returns null if the
 * quotes are unbalanced.
 */
export function splitInline(line: string): string[] | null {
  const words: string[] = []
  let length = 0
  for (const [match, plain = '', doubleQuoted, singleQuoted] of line.matchAll(WORD)) {
    length += match.length
    const quoted = doubleQuoted?.replace(ESCAPE, decodeEscape) ?? singleQuoted?.replaceAll("\\'", "'")
    if (plain !== '' || quoted !== undefined) words.push(plain + (quoted ?? ''))
  }
  return length === line.length ? words : null
}

function decodeEscape(_match: string, hex: string | undefined, character: string): string {
  if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16))
  return CONTROL_CHARACTERS[character] ?? character
}
