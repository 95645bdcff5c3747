import { Ajv, type ValidateFunction } from 'ajv'
import type { FastifySchemaCompiler } from 'fastify'

/** Validators by the JSON text of their schema. Routes share them, and so do the brokers of one process. */
const validators = new Map<string, ValidateFunction>()

/**
 * Returns the compiler for request schemas. Compiling them all would stall a broker that is serving clients, so
 * each is compiled on first use.
 * @param isEager checks and compiles each schema immediately instead
 */
export function createValidatorCompiler(isEager: boolean): FastifySchemaCompiler<object> {
  const ajv = new Ajv({
    useDefaults: true,
    addUsedSchema: false,
    allowUnionTypes: true,
    verbose: true,
    meta: isEager,
    validateSchema: isEager,
    // This pass only removes unused variables from the generated validators, and slows down compilation.
    code: { optimize: false },
  })
  const compile = (schema: object): ValidateFunction => {
    const text = JSON.stringify(schema)
    if (!validators.has(text)) validators.set(text, ajv.compile(schema))
    return validators.get(text)!
  }
  return ({ schema }) => {
    let validate = isEager ? compile(schema) : undefined
    return (value) => {
      validate ??= compile(schema)
      return validate(value) || { error: validate.errors! }
    }
  }
}
