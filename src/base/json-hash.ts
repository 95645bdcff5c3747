const SEED = 0x9747b28c | 0
const SPACE = 0x20
const QUOTE = 0x22
const COMMA = 0x2c
const OPEN_BRACKET = 0x5b
const BACKSLASH = 0x5c
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d

/**
 * Returns a 32-bit hash of a JSON object or array that ignores the order of each object's members, or null if
 * the bytes are neither. Does not validate the JSON, and does not resist chosen collisions.
 * @param skipsWhitespace Also ignores whitespace outside strings, which is safe only for valid JSON.
 */
export function unorderedJsonHash(json: Uint8Array, skipsWhitespace = false): number | null {
  if (json[0] !== OPEN_BRACE && json[0] !== OPEN_BRACKET) return null
  /** The three variables below for each enclosing object. */
  const enclosing: number[] = []
  let hash = SEED
  let memberSum = 0
  let arrayDepth = 0
  let isInString = false
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!
    if (isInString || byte === QUOTE) {
      if (byte === QUOTE) isInString = !isInString
      hash = byte === BACKSLASH ? mix(mix(hash, byte), json[++at] ?? 0) : mix(hash, byte)
    } else if (byte === OPEN_BRACE) {
      enclosing.push(hash, memberSum, arrayDepth)
      hash = SEED
      memberSum = arrayDepth = 0
    } else if (enclosing.length > 0 && byte === COMMA && arrayDepth === 0) {
      memberSum = (memberSum + mix(hash, byte)) | 0
      hash = SEED
    } else if (enclosing.length > 0 && byte === CLOSE_BRACE) {
      const objectHash = memberSum + mix(hash, COMMA)
      arrayDepth = enclosing.pop()!
      memberSum = enclosing.pop()!
      hash = mix(enclosing.pop()!, objectHash)
    } else if (!skipsWhitespace || byte > SPACE) {
      arrayDepth += Number(byte === OPEN_BRACKET) - Number(byte === CLOSE_BRACKET)
      hash = mix(hash, byte)
    }
  }
  return enclosing.length === 0 ? hash : null
}

function mix(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x5bd1e995)
  return product ^ (product >>> 15)
}
