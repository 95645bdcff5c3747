import { Ajv, type ValidateFunction } from 'ajv'
import type { FastifySchemaCompiler } from 'fastify'
import { getOrCreate } from '../../base/collections.ts'

/** Validators by the JSON text of their schema. Routes share them, and so do the brokers of one process. */
const validators = new Map<string, ValidateFunction>()

/**
 * Returns the compiler for request schemas. Compiling them all takes about 250 ms, so each is compiled on
 * first use. openapi.test.ts checks that they are valid.
 */
export function createValidatorCompiler(): FastifySchemaCompiler<object> {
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

  return ({ schema }) => {
    let validate: ValidateFunction | undefined
    return (value) => {
      validate ??= getOrCreate(validators, JSON.stringify(schema), () => ajv.compile(schema))
      return validate(value) || { error: validate.errors! }
    }
  }
}
