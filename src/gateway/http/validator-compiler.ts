import { Ajv, type ValidateFunction } from 'ajv'
import { getOrCreate } from '../../base/collections.ts'
import type { Steps } from '../../base/time-slice.ts'
import { exactDuration, readDurationMs } from '../../base/units.ts'

type DataContext = Parameters<ValidateFunction>[1]

/** Validators by the JSON text of their schema. Routes share them, and so do the brokers of one process. */
const validators = new Map<string, ValidateFunction>()
const bySchema = new WeakMap<object, ValidateFunction>()

/** Ajv's first use of each keyword is slow. These schemas spread that cost over short steps. */
const WARM_UP_SCHEMAS = [
  { type: 'string', maxLength: 1, pattern: 'a' },
  {
    type: 'object',
    required: ['a'],
    additionalProperties: false,
    properties: { a: { type: 'integer', minimum: 1, default: 1 } },
  },
  { anyOf: [{ enum: ['a'] }, { type: 'array', maxItems: 1, items: { type: 'boolean' } }] },
]

const ajv = new Ajv({
  useDefaults: true,
  addUsedSchema: false,
  allowUnionTypes: true,
  verbose: true,
  meta: false,
  validateSchema: false,
  // This pass only removes unused variables from the generated validators, and slows down compilation.
  code: { optimize: false },
})

// The keyword of the schemas that `duration` returns.
ajv.addKeyword({
  keyword: 'x-duration',
  type: 'string',
  modifying: true,
  errors: false,
  validate({ words }: { words: readonly string[] }, text: string, _schema: unknown, context?: DataContext) {
    if (/^[1-9]\d{0,8}(ms|[smhd])$/.test(text) || words.includes(text)) return true
    const ms = readDurationMs(text)
    if (ms === null || !Number.isInteger(ms)) return false
    context!.parentData[context!.parentDataProperty] = exactDuration(ms)
    return true
  },
})

/** Returns the validator of a schema, which is compiled on first use. */
export function compileSchema(schema: object): ValidateFunction {
  return getOrCreate(bySchema, schema, () =>
    getOrCreate(validators, JSON.stringify(schema), () => ajv.compile(schema)),
  )
}

/** Like `compileSchema`, in short steps. */
export function* compileInSteps(schema: object): Steps<ValidateFunction> {
  for (const each of [...WARM_UP_SCHEMAS, schema]) {
    const validate = compileSchema(each)
    yield
    // V8 compiles the generated function on its first call.
    validate(null)
    yield
  }
  return compileSchema(schema)
}
