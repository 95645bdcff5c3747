/** A rule as DescribeAcls tells of it, with Kafka's numbers. */
export interface Rule {
  readonly type: number
  readonly pattern: number
  readonly name: string
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permission: number
}

/** Kafka's numbers of resource types. */
export const TYPE = { topic: 2, group: 3, cluster: 4, transaction: 5, token: 6, user: 7 } as const
/** Kafka's numbers of operations. */
export const MAY = {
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

/** The operations that include each, where they are allowed. */
const IMPLIED_BY: ReadonlyMap<number, readonly number[]> = new Map([
  [MAY.describe, [MAY.read, MAY.write, MAY.delete, MAY.alter]],
  [MAY.describeConfigs, [MAY.alterConfigs]],
])

/** All rules at one time, and what they mean: the whole list is gone through for every question. */
export class Rights {
  readonly #rules: readonly Rule[]
  readonly #superUser: string

  constructor(rules: readonly Rule[], superUser: string) {
    this.#rules = rules
    this.#superUser = superUser
  }

  allows(user: string, host: string, operation: number, type: number, name: string): boolean {
    if (user === this.#superUser) return true
    const matching = this.#rules.filter(
      (rule) =>
        rule.type === type &&
        (rule.pattern === PREFIXED ? name.startsWith(rule.name) : rule.name === '*' || rule.name === name) &&
        (rule.principal === 'User:*' || rule.principal === `User:${user}`) &&
        (rule.host === '*' || rule.host === host),
    )
    const isMeant = (rule: Rule, operations: readonly number[]): boolean =>
      rule.operation === MAY.all || operations.includes(rule.operation)
    if (matching.some((rule) => rule.permission === DENY && isMeant(rule, [operation]))) return false
    const including = [operation, ...(IMPLIED_BY.get(operation) ?? [])]
    return matching.some((rule) => rule.permission === ALLOW && isMeant(rule, including))
  }
}

/** Somebody who may have caused what has happened, with the rights that they had when they asked and have now. */
export interface Actor {
  /** null: they have not shown who they are, and may do nothing. */
  readonly user: string | null
  readonly host: string
  readonly rights: readonly Rights[]
}

export function may({ user, host, rights }: Actor, operation: number, type: number, name: string): boolean {
  return user !== null && rights.some((these) => these.allows(user, host, operation, type, name))
}
