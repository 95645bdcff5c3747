/** An ACL as DescribeAcls returns it, with Kafka's numeric codes. */
export interface AclEntry {
  readonly type: number
  readonly pattern: number
  readonly name: string
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permission: number
}

/** Kafka's resource type codes. */
export const RESOURCE_TYPE = { topic: 2, group: 3, cluster: 4, transaction: 5, token: 6, user: 7 } as const
/** Kafka's ACL operation codes. */
export const OPERATION = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
  createTokens: 13,
  describeTokens: 14,
  twoPhaseCommit: 15,
} as const
export const LITERAL = 3
export const PREFIXED = 4
export const DENY = 2
export const ALLOW = 3

export const CLUSTER = 'kafka-cluster'

/** For each operation, the operations whose allow ACLs imply it. */
const IMPLIED_BY: ReadonlyMap<number, readonly number[]> = new Map([
  [OPERATION.describe, [OPERATION.read, OPERATION.write, OPERATION.delete, OPERATION.alter]],
  [OPERATION.describeConfigs, [OPERATION.alterConfigs]],
])

/** A reference authorizer that scans a snapshot of all ACLs for each check. */
export class AclModel {
  readonly #acls: readonly AclEntry[]
  readonly #superUser: string

  constructor(acls: readonly AclEntry[], superUser: string) {
    this.#acls = acls
    this.#superUser = superUser
  }

  allows(user: string, host: string, operation: number, type: number, name: string): boolean {
    if (user === this.#superUser) return true
    const matching = this.#acls.filter(
      (acl) =>
        acl.type === type &&
        (acl.pattern === PREFIXED ? name.startsWith(acl.name) : acl.name === '*' || acl.name === name) &&
        (acl.principal === 'User:*' || acl.principal === `User:${user}`) &&
        (acl.host === '*' || acl.host === host),
    )
    const coversOperation = (acl: AclEntry, operations: readonly number[]): boolean =>
      acl.operation === OPERATION.all || operations.includes(acl.operation)
    if (matching.some((acl) => acl.permission === DENY && coversOperation(acl, [operation]))) return false
    const implying = [operation, ...(IMPLIED_BY.get(operation) ?? [])]
    return matching.some((acl) => acl.permission === ALLOW && coversOperation(acl, implying))
  }
}

/** A client that may have caused a change, with the permissions before and after its request. */
export interface Actor {
  /** The user, or null for an unauthenticated client, which has no permissions. */
  readonly user: string | null
  readonly host: string
  readonly permissions: readonly AclModel[]
}

export function may(
  { user, host, permissions }: Actor,
  operation: number,
  type: number,
  name: string,
): boolean {
  return user !== null && permissions.some((model) => model.allows(user, host, operation, type, name))
}
