/**
 * A compiled wildcard pattern. Returns the substrings captured by the wildcards, joined with `*`, or null if
 * the text does not match.
 */
type WildcardPattern = (text: string) => string | null

/**
 * Compiles a pattern in which `*` matches any string, including the empty string. Matching never backtracks,
 * so its time depends only on the length of the text.
 */
export function compileWildcardPattern(pattern: string): WildcardPattern {
  const parts = pattern.split('*')
  if (parts.length === 1) return (text) => (text === pattern ? '' : null)
  const head = parts[0]!
  const tail = parts.at(-1)!
  const middle = parts.slice(1, -1)
  return (text) => {
    if (text.length < head.length + tail.length || !text.startsWith(head) || !text.endsWith(tail)) return null
    const end = text.length - tail.length
    let from = head.length
    const captures: string[] = []
    for (const part of middle) {
      const index = text.indexOf(part, from)
      if (index < 0 || index + part.length > end) return null
      captures.push(text.slice(from, index))
      from = index + part.length
    }
    captures.push(text.slice(from, end))
    return captures.join('*')
  }
}
