import { OPERATIONS, type Operation } from '../../model/security/access-control.ts'
import type { SecurityEntry } from '../security-store.ts'
import { ACL_WILDCARD, type AclOperation, parseAclFieldName } from './acl-binding.ts'

const OPERATION_BITS = Object.fromEntries(
  OPERATIONS.map((operation, index) => [operation, 1 << index]),
) as unknown as Readonly<Record<Operation, number>>
const ALL_BITS = (1 << OPERATIONS.length) - 1

/** The operations that an allow ACL implies, such as `describe` for `read`. Deny ACLs imply nothing. */
const IMPLIED_OPERATIONS: Readonly<Partial<Record<AclOperation, number>>> = {
  read: OPERATION_BITS.describe,
  write: OPERATION_BITS.describe,
  delete: OPERATION_BITS.describe,
  alter: OPERATION_BITS.describe,
  'alter-configs': OPERATION_BITS['describe-configs'],
}

export function operationBitOf(operation: Operation): number {
  return OPERATION_BITS[operation]
}

/** The operations that a set of ACLs allows and denies, as bit masks. */
export interface AclGrant {
  readonly allowed: number
  readonly denied: number
}

const NO_GRANT: AclGrant = { allowed: 0, denied: 0 }

/** Returns the operations that a stored ACL entry allows, including implied ones, and denies. */
export function aclGrantOf(entry: SecurityEntry): AclGrant {
  let allowed = 0
  let denied = 0
  for (const field of entry.keys()) {
    const action = parseAclFieldName(field)
    if (action === null) continue
    const { operation, permission } = action
    const bits = operation === 'all' ? ALL_BITS : OPERATION_BITS[operation]
    if (permission === 'deny') denied |= bits
    else allowed |= bits | (IMPLIED_OPERATIONS[operation] ?? 0)
  }
  return { allowed, denied }
}

/**
 * The result of an ACL evaluation in which no ACL applies. Results are bit flags, so they can be combined
 * with OR.
 */
export const ACL_NONE = 0
/** Result flag: the resource has at least one ACL, possibly for another principal. */
export const ACL_PRESENT = 1
export const ACL_ALLOWED = 2
export const ACL_DENIED = 4

/** The ACLs of one principal on one resource pattern, indexed by host. */
export class PrincipalAcls {
  #anyHost: AclGrant | null = null
  #byHost: Map<string, AclGrant> | null = null

  get isEmpty(): boolean {
    return this.#anyHost === null && this.#byHost === null
  }

  set(host: string, grant: AclGrant | null): void {
    if (host === ACL_WILDCARD) this.#anyHost = grant
    else if (grant !== null) {
      this.#byHost ??= new Map()
      this.#byHost.set(host, grant)
    } else if (this.#byHost?.delete(host) === true && this.#byHost.size === 0) this.#byHost = null
  }

  /** Returns the `ACL_ALLOWED` and `ACL_DENIED` flags that apply to an operation from a host. */
  evaluate(host: string, operationBit: number): number {
    let { allowed, denied } = this.#anyHost ?? NO_GRANT
    const hostGrant = this.#byHost?.get(host)
    if (hostGrant !== undefined) {
      allowed |= hostGrant.allowed
      denied |= hostGrant.denied
    }
    return (
      ((allowed & operationBit) === 0 ? ACL_NONE : ACL_ALLOWED) |
      ((denied & operationBit) === 0 ? ACL_NONE : ACL_DENIED)
    )
  }
}
