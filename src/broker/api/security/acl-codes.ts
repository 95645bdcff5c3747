import { KAFKA_RESOURCE_TYPES, OPERATIONS } from '../../../model/security/access-control.ts'
import { PATTERN_TYPES } from '../../../security/acl/acl-binding.ts'

/** The UNKNOWN code of Kafka's ACL enums. Apache Kafka closes the connection if a request contains it. */
export const ACL_CODE_UNKNOWN = 0
/** The ANY code of Kafka's ACL enums, which matches every value in a filter. */
export const ACL_CODE_ANY = 1

/** Maps the values of an ACL field to and from Kafka's protocol codes, which are consecutive. */
class EnumCodes<Value extends string> {
  readonly #firstCode: number
  readonly #values: readonly Value[]

  constructor(firstCode: number, values: readonly Value[]) {
    this.#firstCode = firstCode
    this.#values = values
  }

  /** Returns the protocol code of `value`, or `ACL_CODE_UNKNOWN` if Kafka has no such value. */
  codeOf(value: string): number {
    const index = (this.#values as readonly string[]).indexOf(value)
    return index < 0 ? ACL_CODE_UNKNOWN : this.#firstCode + index
  }

  valueOf(code: number): Value | null {
    return this.#values[code - this.#firstCode] ?? null
  }
}

export const ACL_RESOURCE_CODES = new EnumCodes(2, KAFKA_RESOURCE_TYPES)
export const ACL_PATTERN_CODES = new EnumCodes(3, PATTERN_TYPES)
export const ACL_FILTER_PATTERN_CODES = new EnumCodes(1, ['any', 'match', ...PATTERN_TYPES] as const)
export const ACL_OPERATION_CODES = new EnumCodes(2, ['all', ...OPERATIONS] as const)
export const ACL_PERMISSION_CODES = new EnumCodes(2, ['deny', 'allow'] as const)
