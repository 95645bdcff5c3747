import { Ajv, type ValidateFunction } from 'ajv'
import type { FastifySchemaCompiler } from 'fastify'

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
  return ({ schema }) => {
    let validate: ValidateFunction | undefined = isEager ? ajv.compile(schema) : undefined
    return (value) => {
      validate ??= ajv.compile(schema)
      return validate(value) || { error: validate.errors! }
    }
  }
}
