/** Header names that look like a delay header, as lower-case letters, and how many typos each may have. */
const LOOKALIKES: readonly { readonly letters: string; readonly editsMax: number }[] = [
  { letters: 'deliverat', editsMax: 2 },
  { letters: 'deliverafter', editsMax: 2 },
  { letters: 'deliverytime', editsMax: 0 },
  { letters: 'deliverydelay', editsMax: 0 },
  { letters: 'delay', editsMax: 0 },
  { letters: 'delayms', editsMax: 0 },
  { letters: 'delayseconds', editsMax: 0 },
  { letters: 'delayuntil', editsMax: 0 },
]

const NAME_BYTES_MAX = 32
const LOWER_CASE_BIT = 0x20
const A = 0x61
const X = 0x78
const Z = 0x7a

/**
 * Scratch buffer with the lower-case letters of the header name that is being checked for a misspelling of
 * `deliver-at` or `deliver-after`.
 */
const letters = new Uint8Array(NAME_BYTES_MAX)
let letterCount = 0

/**
 * Whether a header name was probably meant as `deliver-at` or `deliver-after`, such as `Deliver_At`,
 * `deliver-afer` or `x-delay`. Ignores case, punctuation and a leading `x`. Does not allocate.
 */
export function resemblesDelayHeader(bytes: Buffer, start: number, length: number): boolean {
  if (length > NAME_BYTES_MAX) return false
  letterCount = 0
  for (let position = start; position < start + length; position++) {
    const letter = bytes[position]! | LOWER_CASE_BIT
    if (letter >= A && letter <= Z && (letter !== X || position > start)) letters[letterCount++] = letter
  }
  for (const lookalike of LOOKALIKES)
    if (isWithinEditDistance(lookalike.letters, 0, 0, lookalike.editsMax)) return true
  return false
}

/**
 * Whether the Levenshtein distance between the rest of `word` and the rest of `letters` is at most `edits`.
 */
function isWithinEditDistance(word: string, wordFrom: number, lettersFrom: number, edits: number): boolean {
  if (Math.abs(word.length - wordFrom - (letterCount - lettersFrom)) > edits) return false
  let wordIndex = wordFrom
  let letterIndex = lettersFrom
  while (
    wordIndex < word.length &&
    letterIndex < letterCount &&
    word.charCodeAt(wordIndex) === letters[letterIndex]
  ) {
    wordIndex++
    letterIndex++
  }
  if (wordIndex === word.length || letterIndex === letterCount) return true
  return (
    edits > 0 &&
    (isWithinEditDistance(word, wordIndex + 1, letterIndex + 1, edits - 1) ||
      isWithinEditDistance(word, wordIndex + 1, letterIndex, edits - 1) ||
      isWithinEditDistance(word, wordIndex, letterIndex + 1, edits - 1))
  )
}
