import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import {
  type ApiKeyScope,
  type Caller,
  OPERATIONS,
  type Operation,
} from '../../model/security/access-control.ts'
import { createApiKeyScope } from '../api-keys/key-scope.ts'
import { AclAuthorizer, type AclAuthorizerOptions, parseSuperUsers } from './acl-authorizer.ts'
import {
  ACL_OPERATION_NAMES,
  type AclBinding,
  type AclOperation,
  aclEntryName,
  aclFieldName,
  parseAclEntryName,
  parseAclFieldName,
} from './acl-binding.ts'
import { memberEntryName } from './role-entries.ts'

const RULE: AclBinding = {
  type: 'topic',
  pattern: 'literal',
  name: 'orders',
  principal: 'User:alice',
  host: '*',
  operation: 'read',
  permission: 'allow',
}

function setAcl(store: MemoryAccessStore, rule: AclBinding, isPresent: boolean): void {
  void store.change([
    { table: 'rules', name: aclEntryName(rule), fields: [[aclFieldName(rule), isPresent ? '' : null]] },
  ])
}

function grant(store: MemoryAccessStore, user: string, role: string, isPresent = true): void {
  void store.change([{ table: 'role', name: memberEntryName(user), fields: [[role, isPresent ? '' : null]] }])
}

function caller(name: string, clientHost = '10.0.0.1', scope: ApiKeyScope | null = null): Caller {
  return { principal: { name, scope }, clientHost }
}

const NO_SUPER_USERS: AclAuthorizerOptions = { superUsers: new Set(), isAllowedIfNoAcl: false }

/**
 * Creates an ACL authorizer and its store. Each element of `changes` adds one ACL and overrides fields of the
 * default test ACL.
 */
function rulesWith(changes: readonly Partial<AclBinding>[], options = NO_SUPER_USERS) {
  const store = new MemoryAccessStore()
  const rules = new AclAuthorizer(store, options)
  for (const one of changes) setAcl(store, { ...RULE, ...one }, true)
  return { store, rules }
}

describe('ACL', () => {
  it('allows its operation and those that it implies in Kafka', () => {
    const implied: Partial<Record<AclOperation, readonly Operation[]>> = {
      all: OPERATIONS,
      read: ['describe'],
      write: ['describe'],
      delete: ['describe'],
      alter: ['describe'],
      'alter-configs': ['describe-configs'],
    }
    for (const operation of ACL_OPERATION_NAMES) {
      const { rules } = rulesWith([{ operation }])
      const allowed = OPERATIONS.filter((candidate) =>
        rules.allows(caller('alice'), candidate, 'topic', 'orders'),
      )
      const expected = new Set<string>([operation, ...(implied[operation] ?? [])])
      expect(new Set(allowed), operation).toEqual(new Set(OPERATIONS.filter((each) => expected.has(each))))
    }
  })

  it('gives deny precedence over allow, without denying implied operations', () => {
    const { rules } = rulesWith([{ operation: 'all' }, { permission: 'deny', principal: 'User:*' }])
    expect(rules.allows(caller('alice'), 'read', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('alice'), 'describe', 'topic', 'orders')).toBe(true)
  })

  it('applies to the current members of a role', () => {
    const { store, rules } = rulesWith([{ principal: 'Role:reader' }])
    const canRead = (name: string) => rules.allows(caller(name), 'read', 'topic', 'orders')
    expect(canRead('alice')).toBe(false)
    grant(store, 'alice', 'reader')
    expect([canRead('alice'), canRead('bob'), canRead('Role:reader'), canRead('reader')]).toEqual([
      true,
      false,
      false,
      false,
    ])
    grant(store, 'alice', 'reader', false)
    expect(canRead('alice')).toBe(false)
  })

  it('does not treat the prefix * as a wildcard', () => {
    const { rules } = rulesWith([{ pattern: 'prefixed', name: '*' }])
    expect(rules.allows(caller('alice'), 'read', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('alice'), 'read', 'topic', '*x')).toBe(true)
  })

  it('round-trips through the store with special characters in its names', () => {
    const text = fc.string({ unit: fc.constantFrom('|', '%', '7', 'C', '2', '5', ':', 'ä', '\0') })
    fc.assert(
      fc.property(text, text, text, (name, principal, host) => {
        const rule: AclBinding = { ...RULE, name, principal, host }
        expect({
          ...parseAclEntryName(aclEntryName(rule)),
          ...parseAclFieldName(aclFieldName(rule)),
        }).toEqual(rule)
      }),
    )
    for (const malformed of [
      '',
      'topic',
      'topic|literal|User:a|x',
      'planet|literal|User:a|*|x',
      'topic|round|User:a|*|x',
    ])
      expect(parseAclEntryName(malformed)).toBe(null)
    for (const malformed of ['', 'allow', 'allow|fly', 'perhaps|read'])
      expect(parseAclFieldName(malformed)).toBe(null)
  })
})

describe('super user', () => {
  it('has every permission, limited only by the scope of an API key', () => {
    const superUsers = parseSuperUsers('User:admin; User:CN=ops,O=x;Group:staff;')
    expect([...superUsers]).toEqual(['admin', 'CN=ops,O=x'])
    const { rules } = rulesWith([{ permission: 'deny', principal: 'User:*', name: '*' }], {
      superUsers,
      isAllowedIfNoAcl: false,
    })
    const scope: ApiKeyScope = {
      rules: [],
      includes: (operation) => operation === 'read',
      includesAny: () => false,
    }
    expect(rules.allows(caller('admin'), 'write', 'topic', 'orders')).toBe(true)
    expect(rules.allowsAny(caller('admin'), 'write', 'topic')).toBe(true)
    expect(rules.allows(caller('admin', '::1', scope), 'write', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('admin', '::1', scope), 'read', 'topic', 'orders')).toBe(true)
    expect(rules.allowsAny(caller('admin', '::1', scope), 'read', 'topic')).toBe(false)
    expect(rules.allows(caller('staff'), 'read', 'topic', 'orders')).toBe(false)
  })
})

/** A slow but simple reference model, which scans all ACLs for each check. */
class ReferenceAuthorizer {
  readonly list: AclBinding[] = []
  readonly roles: (readonly [user: string, role: string])[] = []
  readonly isOpen: boolean

  constructor(isOpen: boolean) {
    this.isOpen = isOpen
  }

  allows({ principal, clientHost }: Caller, operation: Operation, type: string, name: string): boolean {
    const matching = this.list.filter(
      (rule) =>
        rule.type === type &&
        (rule.pattern === 'prefixed' ? name.startsWith(rule.name) : rule.name === name || rule.name === '*'),
    )
    if (matching.length === 0) return this.isOpen
    const principals = new Set([
      'User:*',
      `User:${principal.name}`,
      ...this.roles.filter(([user]) => user === principal.name).map(([, role]) => `Role:${role}`),
    ])
    const applicable = matching.filter(
      ({ principal, host }) => principals.has(principal) && (host === '*' || host === clientHost),
    )
    const denied = applicable.some(
      (rule) => rule.permission === 'deny' && (rule.operation === operation || rule.operation === 'all'),
    )
    return (
      !denied && applicable.some((rule) => rule.permission === 'allow' && implies(rule.operation, operation))
    )
  }

  /**
   * Returns whether the operation is allowed on any resource of the type. Tries each name in the ACLs, alone
   * and with a suffix that no ACL contains.
   */
  allowsAny(caller: Caller, operation: Operation, type: string): boolean {
    const names = ['', ...this.list.map(({ name }) => name)].flatMap((name) => [name, `${name}\0new`])
    return names.some((name) => name !== '' && this.allows(caller, operation, type, name))
  }
}

function implies(granted: AclOperation, requested: Operation): boolean {
  if (granted === 'all' || granted === requested) return true
  if (requested === 'describe') return ['read', 'write', 'delete', 'alter'].includes(granted)
  return requested === 'describe-configs' && granted === 'alter-configs'
}

describe('random ACL and role changes', () => {
  it('give the same decisions as the reference model', () => {
    const users = ['a', 'b', '*']
    const roles = ['r', 's']
    const hosts = ['1.1.1.1', '::1']
    const names = ['*', 'a', 'ab', 'abc', 'abd', 'b', 'bab', 'ba']
    const operations = ['read', 'describe', 'alter-configs', 'describe-configs'] as const
    const types = ['topic', 'schedule'] as const
    const rule: fc.Arbitrary<AclBinding> = fc.record({
      type: fc.constantFrom(...types),
      pattern: fc.constantFrom('literal', 'prefixed'),
      name: fc.constantFrom(...names),
      principal: fc.constantFrom(...users.map((user) => `User:${user}`), 'Role:r', 'Role:s', 'Group:a', 'a'),
      host: fc.constantFrom('*', '*', ...hosts),
      operation: fc.constantFrom('all', ...operations),
      permission: fc.constantFrom('allow', 'allow', 'deny'),
    })
    const step = fc.oneof(
      { weight: 4, arbitrary: fc.record({ add: rule }) },
      { weight: 2, arbitrary: fc.record({ remove: fc.nat() }) },
      fc.record({ user: fc.constantFrom('a', 'b'), role: fc.constantFrom(...roles), has: fc.boolean() }),
    )
    let checkCount = 0
    fc.assert(
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      fc.property(fc.array(step, { maxLength: 12 }), fc.boolean(), (steps, isOpen) => {
        const store = new MemoryAccessStore()
        const model = new ReferenceAuthorizer(isOpen)
        const rules = new AclAuthorizer(store, { ...NO_SUPER_USERS, isAllowedIfNoAcl: isOpen })
        for (const one of steps) applyStep(store, model, one)
        const reloaded = new AclAuthorizer(store, { ...NO_SUPER_USERS, isAllowedIfNoAcl: isOpen })
        for (const user of ['a', 'b'])
          for (const host of hosts)
            for (const operation of operations)
              for (const type of types) {
                const client = caller(user, host)
                const any = model.allowsAny(client, operation, type)
                if (rules.allowsAny(client, operation, type) !== any)
                  expect.fail(`any ${type} for ${user} at ${host} to ${operation}: should be ${any}`)
                for (const name of [...names, 'abcd']) {
                  checkCount++
                  const expected = model.allows(client, operation, type, name)
                  for (const candidate of [rules, reloaded])
                    if (candidate.allows(client, operation, type, name) !== expected)
                      expect.fail(
                        `${type} ${name} for ${user} at ${host} to ${operation}: should be ${expected}`,
                      )
                }
              }
      }),
      { numRuns: 1500 },
    )
    expect(checkCount).toBeGreaterThan(400_000)
  })
})

it('explains each decision with a stored ACL that decides it, or with the absence of one', () => {
  const name = fc.constantFrom('*', 'a', 'ab', '__', '__audit')
  const rule = fc.record({
    name,
    pattern: fc.constantFrom('literal', 'prefixed'),
    principal: fc.constantFrom('User:alice', 'User:bob', 'User:*', 'Role:r', 'Role:s'),
    host: fc.constantFrom('*', '10.0.0.1', '::1'),
    operation: fc.constantFrom('all', 'read', 'describe', 'write'),
    permission: fc.constantFrom('allow', 'allow', 'deny'),
  })
  const reasons = new Set<string>()
  fc.assert(
    fc.property(fc.array(rule), fc.constantFrom('read', 'describe'), name, (acls, operation, topic) => {
      const request = [caller('alice'), operation, 'topic', topic] as const
      const authorizerOf = (list: readonly Partial<AclBinding>[]) => {
        const { store, rules } = rulesWith(list)
        grant(store, 'alice', 'r')
        return rules
      }
      const { reason, rule } = authorizerOf(acls).explain(...request)
      reasons.add(rule?.permission ?? reason)
      const isAllowed = authorizerOf(acls).allows(...request)
      expect(rule?.permission === 'allow').toBe(isAllowed)
      const exact = { name: topic, operation }
      if (rule === undefined) expect(authorizerOf([...acls, exact]).allows(...request)).toBe(true)
      else {
        expect(acls.map((acl) => ({ ...RULE, ...acl }))).toContainEqual(rule)
        expect(authorizerOf(isAllowed ? [rule] : [rule, exact]).allows(...request)).toBe(isAllowed)
      }
    }),
    { numRuns: 2_000 },
  )
  expect(reasons).toEqual(new Set(['allow', 'deny', 'default', 'protected-topic']))
})

type Step =
  | { readonly add: AclBinding }
  | { readonly remove: number }
  | { readonly user: string; readonly role: string; readonly has: boolean }

function applyStep(store: MemoryAccessStore, model: ReferenceAuthorizer, step: Step): void {
  if ('add' in step) {
    setAcl(store, step.add, true)
    model.list.push(step.add)
  } else if ('remove' in step) {
    const rule = model.list[step.remove % model.list.length]
    if (rule === undefined) return
    setAcl(store, rule, false)
    const removed = JSON.stringify(rule)
    model.list.splice(0, Infinity, ...model.list.filter((other) => JSON.stringify(other) !== removed))
  } else {
    grant(store, step.user, step.role, step.has)
    const others = model.roles.filter(([user, role]) => user !== step.user || role !== step.role)
    model.roles.splice(0, Infinity, ...others, ...(step.has ? [[step.user, step.role] as const] : []))
  }
}

describe.each([
  '__millrace_webhooks',
  '__millrace_delayed_copies',
  '__runs',
  '__webhook_attempts',
  '__webhook_calls',
  '__audit',
])('the protected topic %s', (topic) => {
  const WIDE: Partial<AclBinding>[] = [
    { name: '*', operation: 'all' },
    { name: '__', pattern: 'prefixed', operation: 'all' },
    { name: topic, pattern: 'prefixed', operation: 'all' },
  ]
  const allowed = (rules: AclAuthorizer, client = caller('alice')) =>
    OPERATIONS.filter((operation) => rules.allows(client, operation, 'topic', topic))

  it('can only be described through a wildcard or a prefix', () => {
    const { rules } = rulesWith(WIDE)
    expect(allowed(rules)).toEqual(['describe', 'describe-configs'])
    expect(rules.allows(caller('alice'), 'read', 'topic', '__consumer_offsets')).toBe(true)
  })

  it('is not opened by allow.everyone.if.no.acl.found', () => {
    const cluster = { type: 'cluster', name: 'kafka-cluster', principal: 'User:bob' } as const
    const { rules } = rulesWith([cluster], { ...NO_SUPER_USERS, isAllowedIfNoAcl: true })
    expect(allowed(rules)).toEqual(['describe', 'describe-configs'])
  })

  it('can be read with its exact name, unless a wildcard denies it', () => {
    expect(allowed(rulesWith([{ name: topic }]).rules)).toEqual(['read', 'describe'])
    expect(allowed(rulesWith([{ name: topic }, { name: '*', permission: 'deny' }]).rules)).toEqual([
      'describe',
    ])
  })

  it('can be read through a wildcard by a backup user, who has cluster-action', () => {
    const backup = { type: 'cluster', name: 'kafka-cluster', operation: 'cluster-action' } as const
    expect(allowed(rulesWith([...WIDE, backup]).rules)).toEqual(['read', 'describe', 'describe-configs'])
    expect(allowed(rulesWith([backup]).rules)).toEqual([])
  })

  it("is outside the wildcard scope of a super user's API key", () => {
    const { rules } = rulesWith([], { superUsers: new Set(['alice']), isAllowedIfNoAcl: false })
    const key = (name: string) =>
      caller(
        'alice',
        '10.0.0.1',
        createApiKeyScope([{ type: 'topic', pattern: 'literal', name, operation: 'read' }]),
      )
    expect(allowed(rules, key('*'))).toEqual(['describe'])
    expect(allowed(rules, key(topic))).toEqual(['read', 'describe'])
  })
})
