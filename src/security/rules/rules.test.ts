import { describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import fc from '../../../test/support/property.ts'
import { type Caller, OPERATIONS, type Operation, type Scope } from '../../base/access.ts'
import { scopeOf } from '../api-keys/key-scope.ts'
import {
  type AccessRule,
  entryNameOf,
  RULE_OPERATIONS,
  type RuleOperation,
  subjectOf,
  termsOf,
  textNameOf,
} from './access-rule.ts'
import { memberEntryName } from './role-entries.ts'
import { Rules, type RulesOptions, superUsersOf } from './rules.ts'

const RULE: AccessRule = {
  type: 'topic',
  pattern: 'literal',
  name: 'orders',
  principal: 'User:alice',
  host: '*',
  operation: 'read',
  permission: 'allow',
}

function change(store: MemoryAccessStore, rule: AccessRule, isThere: boolean): void {
  void store.change([
    { table: 'rules', name: entryNameOf(rule), texts: [[textNameOf(rule), isThere ? '' : null]] },
  ])
}

function grant(store: MemoryAccessStore, user: string, role: string, isThere = true): void {
  void store.change([{ table: 'role', name: memberEntryName(user), texts: [[role, isThere ? '' : null]] }])
}

function caller(name: string, clientHost = '10.0.0.1', scope: Scope | null = null): Caller {
  return { principal: { name, scope }, clientHost }
}

const NOBODY_IS_SUPER: RulesOptions = { superUsers: new Set(), isOpen: false }

/** Rules with these in them, and a way to change them. */
function rulesWith(changes: readonly Partial<AccessRule>[], options = NOBODY_IS_SUPER) {
  const store = new MemoryAccessStore()
  const rules = new Rules(store, options)
  for (const one of changes) change(store, { ...RULE, ...one }, true)
  return { store, rules }
}

describe('a rule', () => {
  it('allows its operation, and what Kafka takes to be part of it', () => {
    const parts: Partial<Record<RuleOperation, readonly Operation[]>> = {
      all: OPERATIONS,
      read: ['describe'],
      write: ['describe'],
      delete: ['describe'],
      alter: ['describe'],
      'alter-configs': ['describe-configs'],
    }
    for (const operation of RULE_OPERATIONS) {
      const { rules } = rulesWith([{ operation }])
      const allowed = OPERATIONS.filter((asked) => rules.allows(caller('alice'), asked, 'topic', 'orders'))
      const expected = new Set<string>([operation, ...(parts[operation] ?? [])])
      expect(new Set(allowed), operation).toEqual(new Set(OPERATIONS.filter((each) => expected.has(each))))
    }
  })

  it('that denies counts for its own operation alone, and more than any that allows', () => {
    const { rules } = rulesWith([{ operation: 'all' }, { permission: 'deny', principal: 'User:*' }])
    expect(rules.allows(caller('alice'), 'read', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('alice'), 'describe', 'topic', 'orders')).toBe(true)
  })

  it('for a role holds for users who have it, as long as they do', () => {
    const { store, rules } = rulesWith([{ principal: 'Role:reader' }])
    const may = (name: string) => rules.allows(caller(name), 'read', 'topic', 'orders')
    expect(may('alice')).toBe(false)
    grant(store, 'alice', 'reader')
    expect([may('alice'), may('bob'), may('Role:reader'), may('reader')]).toEqual([true, false, false, false])
    grant(store, 'alice', 'reader', false)
    expect(may('alice')).toBe(false)
  })

  it('with a prefix of a star is not one for all', () => {
    const { rules } = rulesWith([{ pattern: 'prefixed', name: '*' }])
    expect(rules.allows(caller('alice'), 'read', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('alice'), 'read', 'topic', '*x')).toBe(true)
  })

  it('is the same after its way through the table, whatever is in its names', () => {
    const text = fc.string({ unit: fc.constantFrom('|', '%', '7', 'C', '2', '5', ':', 'ä', '\0') })
    fc.assert(
      fc.property(text, text, text, (name, principal, host) => {
        const rule: AccessRule = { ...RULE, name, principal, host }
        expect({ ...subjectOf(entryNameOf(rule)), ...termsOf(textNameOf(rule)) }).toEqual(rule)
      }),
    )
    for (const odd of [
      '',
      'topic',
      'topic|literal|User:a|x',
      'planet|literal|User:a|*|x',
      'topic|round|User:a|*|x',
    ])
      expect(subjectOf(odd)).toBe(null)
    for (const odd of ['', 'allow', 'allow|fly', 'perhaps|read']) expect(termsOf(odd)).toBe(null)
  })
})

describe('who asks', () => {
  it('may do everything as a super user, except what an API key leaves out', () => {
    const superUsers = superUsersOf('User:admin; User:CN=ops,O=x;Group:staff;')
    expect([...superUsers]).toEqual(['admin', 'CN=ops,O=x'])
    const { rules } = rulesWith([{ permission: 'deny', principal: 'User:*', name: '*' }], {
      superUsers,
      isOpen: false,
    })
    const scope: Scope = { includes: (operation) => operation === 'read', includesAny: () => false }
    expect(rules.allows(caller('admin'), 'write', 'topic', 'orders')).toBe(true)
    expect(rules.allowsAny(caller('admin'), 'write', 'topic')).toBe(true)
    expect(rules.allows(caller('admin', '::1', scope), 'write', 'topic', 'orders')).toBe(false)
    expect(rules.allows(caller('admin', '::1', scope), 'read', 'topic', 'orders')).toBe(true)
    expect(rules.allowsAny(caller('admin', '::1', scope), 'read', 'topic')).toBe(false)
    expect(rules.allows(caller('staff'), 'read', 'topic', 'orders')).toBe(false)
  })
})

/** The rules as a list, which is gone through for each question: slow, and plain to see. */
class PlainRules {
  readonly list: AccessRule[] = []
  readonly roles: (readonly [user: string, role: string])[] = []
  readonly isOpen: boolean

  constructor(isOpen: boolean) {
    this.isOpen = isOpen
  }

  allows({ principal, clientHost }: Caller, operation: Operation, type: string, name: string): boolean {
    const about = this.list.filter(
      (rule) =>
        rule.type === type &&
        (rule.pattern === 'prefixed' ? name.startsWith(rule.name) : rule.name === name || rule.name === '*'),
    )
    if (about.length === 0) return this.isOpen
    const principals = new Set([
      'User:*',
      `User:${principal.name}`,
      ...this.roles.filter(([user]) => user === principal.name).map(([, role]) => `Role:${role}`),
    ])
    const held = about.filter(
      ({ principal, host }) => principals.has(principal) && (host === '*' || host === clientHost),
    )
    const denied = held.some(
      (rule) => rule.permission === 'deny' && (rule.operation === operation || rule.operation === 'all'),
    )
    return !denied && held.some((rule) => rule.permission === 'allow' && includes(rule.operation, operation))
  }

  /** Tries all names that rules have, and for each one that goes on in a way that no rule knows. */
  allowsAny(caller: Caller, operation: Operation, type: string): boolean {
    const names = ['', ...this.list.map(({ name }) => name)].flatMap((name) => [name, `${name}\0new`])
    return names.some((name) => name !== '' && this.allows(caller, operation, type, name))
  }
}

function includes(held: RuleOperation, asked: Operation): boolean {
  if (held === 'all' || held === asked) return true
  if (asked === 'describe') return ['read', 'write', 'delete', 'alter'].includes(held)
  return asked === 'describe-configs' && held === 'alter-configs'
}

describe('rules that come and go', () => {
  it('answer as a list of them does', () => {
    const users = ['a', 'b', '*']
    const roles = ['r', 's']
    const hosts = ['1.1.1.1', '::1']
    const names = ['*', 'a', 'ab', 'abc', 'abd', 'b', 'bab', 'ba']
    const operations = ['read', 'describe', 'alter-configs', 'describe-configs'] as const
    const types = ['topic', 'schedule'] as const
    const rule: fc.Arbitrary<AccessRule> = fc.record({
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
    let questionCount = 0
    fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), fc.boolean(), (steps, isOpen) => {
        const store = new MemoryAccessStore()
        const plain = new PlainRules(isOpen)
        const rules = new Rules(store, { ...NOBODY_IS_SUPER, isOpen })
        for (const one of steps) take(store, plain, one)
        const late = new Rules(store, { ...NOBODY_IS_SUPER, isOpen })
        for (const user of ['a', 'b'])
          for (const host of hosts)
            for (const operation of operations)
              for (const type of types) {
                const asking = caller(user, host)
                const any = plain.allowsAny(asking, operation, type)
                if (rules.allowsAny(asking, operation, type) !== any)
                  expect.fail(`any ${type} for ${user} at ${host} to ${operation}: should be ${any}`)
                for (const name of [...names, 'abcd']) {
                  questionCount++
                  const expected = plain.allows(asking, operation, type, name)
                  for (const asked of [rules, late])
                    if (asked.allows(asking, operation, type, name) !== expected)
                      expect.fail(
                        `${type} ${name} for ${user} at ${host} to ${operation}: should be ${expected}`,
                      )
                }
              }
      }),
      { numRuns: 1500 },
    )
    expect(questionCount).toBeGreaterThan(400_000)
  })
})

type Step =
  | { readonly add: AccessRule }
  | { readonly remove: number }
  | { readonly user: string; readonly role: string; readonly has: boolean }

function take(store: MemoryAccessStore, plain: PlainRules, step: Step): void {
  if ('add' in step) {
    change(store, step.add, true)
    plain.list.push(step.add)
  } else if ('remove' in step) {
    const rule = plain.list[step.remove % plain.list.length]
    if (rule === undefined) return
    change(store, rule, false)
    const gone = JSON.stringify(rule)
    plain.list.splice(0, Infinity, ...plain.list.filter((other) => JSON.stringify(other) !== gone))
  } else {
    grant(store, step.user, step.role, step.has)
    const others = plain.roles.filter(([user, role]) => user !== step.user || role !== step.role)
    plain.roles.splice(0, Infinity, ...others, ...(step.has ? [[step.user, step.role] as const] : []))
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
  const WIDE: Partial<AccessRule>[] = [
    { name: '*', operation: 'all' },
    { name: '__', pattern: 'prefixed', operation: 'all' },
    { name: topic, pattern: 'prefixed', operation: 'all' },
  ]
  const allowed = (rules: Rules, who = caller('alice')) =>
    OPERATIONS.filter((operation) => rules.allows(who, operation, 'topic', topic))

  it('can only be described through a wildcard or a prefix', () => {
    const { rules } = rulesWith(WIDE)
    expect(allowed(rules)).toEqual(['describe', 'describe-configs'])
    expect(rules.allows(caller('alice'), 'read', 'topic', '__consumer_offsets')).toBe(true)
  })

  it('is not opened by allow.everyone.if.no.acl.found', () => {
    const cluster = { type: 'cluster', name: 'kafka-cluster', principal: 'User:bob' } as const
    const { rules } = rulesWith([cluster], { ...NOBODY_IS_SUPER, isOpen: true })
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
    const { rules } = rulesWith([], { superUsers: new Set(['alice']), isOpen: false })
    const key = (name: string) =>
      caller('alice', '10.0.0.1', scopeOf([{ type: 'topic', pattern: 'literal', name, operation: 'read' }]))
    expect(allowed(rules, key('*'))).toEqual(['describe'])
    expect(allowed(rules, key(topic))).toEqual(['read', 'describe'])
  })
})
