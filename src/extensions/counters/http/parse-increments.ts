import { type Int64, parseInt64 } from '../../../base/int64.ts'
import { type FieldValidators, parseFields } from '../../../base/rate/limit-definition.ts'
import { COUNTER_NAME } from '../counter-increment.ts'
import { INVALID_COUNTER_NAME_MESSAGE } from '../counter-name.ts'
import { INCREMENTS_PER_REQUEST_MAX } from './counter-schemas.ts'

/** A counter increment from an HTTP request body. */
interface IncrementRequest {
  readonly name: string
  readonly by: Int64
  /** Whether the response includes the counter's new value. */
  readonly get: boolean
}

const FIELDS: FieldValidators<keyof IncrementRequest> = {
  name: { isValid: (value) => typeof value === 'string', requirement: 'be a string' },
  by: {
    isValid: (value) => parseAmount(value) !== null,
    requirement: 'be a signed 64-bit integer (send it as a string if it has more than 15 digits)',
  },
  get: { isValid: (value) => typeof value === 'boolean', requirement: 'be true or false' },
}

/**
 * Parses a request body with one counter increment or an array of them. Returns an error message if the body
 * is invalid.
 */
export function parseIncrements(body: unknown): readonly IncrementRequest[] | string {
  if (!Array.isArray(body)) {
    const increment = parseIncrement(body)
    return typeof increment === 'string' ? increment : [increment]
  }
  if (body.length === 0 || body.length > INCREMENTS_PER_REQUEST_MAX)
    return `a batch must contain 1 to ${INCREMENTS_PER_REQUEST_MAX} counter increments; got ${body.length}`
  const increments: IncrementRequest[] = []
  for (const item of body) {
    const increment = parseIncrement(item)
    if (typeof increment === 'string') return `counter increment at index ${increments.length}: ${increment}`
    increments.push(increment)
  }
  return increments
}

function parseIncrement(body: unknown): IncrementRequest | string {
  const input = parseFields<IncrementRequest>(body, FIELDS)
  if (typeof input === 'string') return input
  const { name, by = 1, get = false } = input
  if (name === undefined) return 'name is required: the name of the counter to increment'
  if (!COUNTER_NAME.test(name)) return INVALID_COUNTER_NAME_MESSAGE
  return { name, by: parseAmount(by)!, get }
}

function parseAmount(value: unknown): Int64 | null {
  if (typeof value === 'string') return parseInt64(value)
  return Number.isSafeInteger(value) ? (value as number) : null
}
