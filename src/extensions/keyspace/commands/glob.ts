import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { WorkMeter } from '../limit-error.ts'

const STEPS_PER_WORK_UNIT = 32

/**
 * Matches a Redis glob pattern: `*`, `?`, `[a-c]`, `[^a]` and `\` escapes. Only the latest `*` is retried, so
 * the cost is at most the product of both lengths. `meter.spend` may throw to end the match. As in Redis, an
 * empty text matches only the empty pattern.
 */
export function matchesGlob(pattern: ByteString, text: ByteString, meter: WorkMeter): boolean {
  if (text === '') return pattern === ''
  meter.spend(1 / 4)
  let patternIndex = 0
  let textIndex = 0
  let retryPatternIndex = -1
  let retryTextIndex = 0
  for (let steps = 0; ; steps++) {
    if (steps >= STEPS_PER_WORK_UNIT) {
      meter.spend(Math.floor(steps / STEPS_PER_WORK_UNIT))
      steps %= STEPS_PER_WORK_UNIT
    }
    if (pattern[patternIndex] === '*') {
      if (++patternIndex === pattern.length) return true
      retryPatternIndex = patternIndex
      retryTextIndex = textIndex
      continue
    }
    if (textIndex === text.length) return patternIndex >= pattern.length
    const length = matchToken(pattern, patternIndex, signedByteAt(text, textIndex))
    steps += Math.abs(length) - 1
    if (length > 0) {
      patternIndex += length
      textIndex++
    } else if (retryPatternIndex === -1) return false
    else {
      patternIndex = retryPatternIndex
      textIndex = ++retryTextIndex
    }
  }
}

/** Returns the length of the token at `start`, negated if the token does not match `byte`. */
function matchToken(pattern: ByteString, start: number, byte: number): number {
  if (start >= pattern.length) return -1
  if (pattern[start] === '?') return 1
  if (pattern[start] === '[') return matchClass(pattern, start, byte)
  const length = isEscapeAt(pattern, start) ? 2 : 1
  return signedByteAt(pattern, start + length - 1) === byte ? length : -length
}

/** A class without a closing bracket extends to the end of the pattern. */
function matchClass(pattern: ByteString, start: number, byte: number): number {
  const isNegated = pattern[start + 1] === '^'
  let isListed = false
  let index = start + (isNegated ? 2 : 1)
  for (; index < pattern.length && pattern[index] !== ']'; index++) {
    const isEscaped = isEscapeAt(pattern, index)
    const from = signedByteAt(pattern, isEscaped ? ++index : index)
    if (!isEscaped && index + 2 < pattern.length && pattern[index + 1] === '-') index += 2
    const to = signedByteAt(pattern, index)
    isListed ||= byte >= Math.min(from, to) && byte <= Math.max(from, to)
  }
  const length = index + 1 - start
  return isListed === isNegated ? -length : length
}

function isEscapeAt(pattern: ByteString, index: number): boolean {
  return pattern[index] === '\\' && index + 1 < pattern.length
}

/** Redis on x86-64 compares the bounds of a range as signed bytes. */
function signedByteAt(text: ByteString, index: number): number {
  return (text.charCodeAt(index) << 24) >> 24
}
