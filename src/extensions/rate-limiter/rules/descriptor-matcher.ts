/**
 * A compiled wildcard pattern. Returns the substrings captured by the wildcards, joined with `*`, or null if
 * the text does not match.
 */
type Pattern = (text: string) => string | null

/**
 * Compiles a pattern in which `*` matches any string, including the empty string. Matching never backtracks,
 * so its time depends only on the length of the text.
 */
export function compileWildcardPattern(pattern: string): Pattern {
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

/**
 * Returns the descriptor that a limit counts under `key`. Returns null unless `match` has one attribute with one
 * wildcard, which is when the key is the value itself.
 */
export function descriptorOfKey(
  match: Readonly<Record<string, string>>,
  key: string,
): Readonly<Record<string, string>> | null {
  const patterns = Object.entries(match)
  const parts = patterns.length === 1 ? patterns[0]![1].split('*') : []
  return parts.length === 2 ? { [patterns[0]![0]]: parts.join(key) } : null
}

/** Returns the rate limit key built from the wildcard captures, or null if the descriptor does not match. */
export type DescriptorMatcher = (descriptor: Readonly<Record<string, string>>) => string | null

/** Compiles the wildcard patterns in a rate limit's `match` field, for descriptors (request attributes). */
export function compileMatcher(match: Readonly<Record<string, string>> = {}): DescriptorMatcher {
  const patterns = Object.entries(match).map(([key, text]) => [key, compileWildcardPattern(text)] as const)
  return (descriptor) => {
    if (patterns.length === 0) return null
    const captures: string[] = []
    for (const [key, pattern] of patterns) {
      const capture = Object.hasOwn(descriptor, key) ? pattern(descriptor[key]!) : null
      if (capture === null) return null
      captures.push(capture)
    }
    return captures.length === 1 ? captures[0]! : JSON.stringify(captures)
  }
}
