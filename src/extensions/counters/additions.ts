import { type Int64, int64Of } from '../../base/int64.ts'
import { type Fields, fieldProblem } from '../../base/rate/definition.ts'
import { COUNTER_NAME } from '../../protocol/increment.ts'
import { COUNTER_NAME_FORM } from './counter-name.ts'
import { ADDITIONS_MAX } from './shapes.ts'

/** An addition as a client asks for it. */
interface Addition {
  readonly name: string
  readonly by: Int64
  /** Whether the new value is in the answer. */
  readonly get: boolean
}

const FIELDS: Fields<keyof Addition> = {
  name: { isRight: (value) => typeof value === 'string', form: 'be a string' },
  by: {
    isRight: (value) => amountOf(value) !== null,
    form: 'be a signed 64-bit integer (send it as a string if it has more than 15 digits)',
  },
  get: { isRight: (value) => typeof value === 'boolean', form: 'be true or false' },
}

/** The additions that a body describes, or what is wrong with it, for whoever wrote it. */
export function readAdditions(body: unknown): readonly Addition[] | string {
  if (!Array.isArray(body)) {
    const addition = additionOf(body)
    return typeof addition === 'string' ? addition : [addition]
  }
  if (body.length === 0 || body.length > ADDITIONS_MAX)
    return `a batch must contain 1 to ${ADDITIONS_MAX} counter increments; got ${body.length}`
  const additions: Addition[] = []
  for (const one of body as unknown[]) {
    const addition = additionOf(one)
    if (typeof addition === 'string') return `counter increment at index ${additions.length}: ${addition}`
    additions.push(addition)
  }
  return additions
}

function additionOf(body: unknown): Addition | string {
  const problem = fieldProblem(body, FIELDS)
  if (problem !== null) return problem
  const { name, by = 1, get = false } = body as { name?: string; by?: unknown; get?: boolean }
  if (name === undefined) return 'name is required: the name of the counter to increment'
  if (!COUNTER_NAME.test(name)) return COUNTER_NAME_FORM
  return { name, by: amountOf(by)!, get }
}

function amountOf(value: unknown): Int64 | null {
  if (typeof value === 'string') return int64Of(value)
  return Number.isSafeInteger(value) ? (value as number) : null
}
