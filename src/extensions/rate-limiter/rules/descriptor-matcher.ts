import { compileWildcardPattern } from '../../../base/wildcard-pattern.ts'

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
