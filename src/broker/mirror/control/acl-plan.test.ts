import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { runSteps } from '../../../base/time-slice.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { AclOperation } from '../../../security/acl/acl-binding.ts'
import { AclPlanner, type LocalAccess, markerOf, readLocalAccess, type Target } from './acl-plan.ts'
import { RULES_MAX, type Rule } from './acl-rules.ts'
import { parseSourceAcl, type SourceAcl } from './source-acls.ts'

type Roles = Readonly<Record<string, readonly string[]>>

/** Parses `PERMISSION OPERATION PRINCIPAL`, where a principal without a type is a user. */
function ruleOf(text: string): Rule {
  const [permission, operation, name] = text.split(' ') as [Rule['permission'], AclOperation, string]
  return { permission, operation, principal: name.includes(':') ? name : `User:${name}`, host: '*' }
}
const textOf = (rule: Rule) =>
  `${rule.isPending ? 'pending' : rule.permission} ${rule.operation} ${rule.principal.replace('User:', '')}`

/** The copies on one topic, to which each round applies its plan. */
class Mirror {
  rules: readonly Rule[] = []
  roles = new Map<string, readonly string[]>()
  otherPrincipals = new Set<string>()
  isOpen = false
  isOpenAtSource: boolean | null = false
  state: Target['state'] = 'following'

  round(source: readonly string[], roles: Roles = {}) {
    const acls = source.map(ruleOf).map((rule): SourceAcl => {
      const flaw = rule.principal.startsWith('Group:') ? 'odd' : null
      return { ...rule, type: 'topic', pattern: 'literal', name: 't', flaw }
    })
    const local: LocalAccess = {
      copies: { topic: new Map([['t', this.rules]]), group: new Map() },
      others: [],
      roles: this.roles,
      otherPrincipals: this.otherPrincipals,
    }
    const membersOf = (role: string) => (role === 'huge' ? null : (roles[role] ?? []))
    const access = { acls, membersOf, isAllowedIfNoAcl: this.isOpenAtSource }
    const planner = new AclPlanner({ name: 'l' } as Link, access, local, this.isOpen)
    const plan = planner.plan({ type: 'topic', name: 't', sourceName: 't', state: this.state })
    this.rules = plan.wanted
    this.roles = new Map([...planner.roles.values()].map(({ name, wanted }) => [name, wanted]))
    const severities = planner.problems.map(({ severity }) => severity)
    return { ...plan, rules: [...new Set(plan.wanted.map(textOf))].sort(), severities }
  }

  allows(user: string, operation: string, isGranted: boolean): boolean {
    return allows(
      this.rules.filter(({ isPending }) => isGranted || !isPending),
      Object.fromEntries(this.roles),
      user,
      operation,
    )
  }
}

function allows(rules: readonly Rule[], roles: Roles, user: string, operation: string): boolean {
  const own = rules.filter(
    ({ principal }) =>
      [`User:${user}`, 'User:*'].includes(principal) ||
      roles[principal.replace(/^(Role|Group):/, '')]?.includes(user),
  )
  const has = (permission: string, ...operations: string[]) =>
    own.some((rule) => rule.permission === permission && [...operations, 'all'].includes(rule.operation))
  return (
    !has('deny', operation) && has('allow', operation, ...(operation === 'describe' ? ['read', 'write'] : []))
  )
}

describe('a deny rule that cannot be copied', () => {
  it.each([
    ['deny read Group:g', ['pending write bob']],
    ['deny read Role:huge', ['pending write bob']],
    ['deny read Role:taken', ['pending write bob']],
    ['deny write Group:g', ['allow read *']],
    ['deny describe Group:g', []],
    ['deny all Group:g', []],
    ['deny alter Group:g', ['allow read *', 'pending write bob']],
  ])('withholds the allow rules that it limits: %s', (deny, rules) => {
    const mirror = new Mirror()
    mirror.otherPrincipals.add('Role:taken@l')
    const allowed = ['allow read *', 'allow write bob']
    mirror.round(allowed)
    const plan = mirror.round([...allowed, deny])
    expect(plan).toMatchObject({ rules, severities: ['error'] })
  })

  it('differs from such an allow rule, which is only a warning', () => {
    expect(new Mirror().round(['allow read Group:g', 'allow read bob'])).toMatchObject({
      rules: ['allow read bob'],
      severities: ['warning'],
    })
  })
})

it('gives a topic with too many ACLs no allow rules, and keeps its deny rules', () => {
  const mirror = new Mirror()
  mirror.round(['allow read *', 'deny read eve'])
  const many = Array.from({ length: RULES_MAX + 1 }, (_, index) => `deny read u${index}`)
  expect(mirror.round(many)).toMatchObject({
    rules: ['deny read eve'],
    severities: ['error'],
    isTooLarge: true,
  })
})

it.each([
  [false, [], ['deny all Link:l']],
  [null, [], ['deny all Link:l']],
  [true, [], []],
  [true, ['allow read Group:g'], ['deny all Link:l']],
])(
  'closes a topic that would be open here (open at the source: %s, with %j)',
  (isOpenAtSource, source, rules) => {
    expect(Object.assign(new Mirror(), { isOpen: true, isOpenAtSource }).round(source).rules).toEqual(rules)
  },
)

it('allows no write before the grant, and never more than the source, after any change of rules and roles', () => {
  const random = seededRandom(1)
  const pick = <Item>(items: readonly Item[]) => items[Math.floor(random() * items.length)]!
  const users = ['ann', 'bob', 'eve']
  const principals = [...users, '*', 'Role:r', 'Role:s', 'Group:g']
  const someRule = () =>
    `${pick(['allow', 'allow', 'deny'])} ${pick(['read', 'write', 'all'])} ${pick(principals)}`
  for (let run = 0; run < 1_000; run++) {
    const mirror = new Mirror()
    const roles = { r: ['ann', 'bob'], s: ['bob', 'eve'], g: ['eve'] }
    let source: string[] = []
    for (let step = 0; step < 6; step++) {
      source = [...source.filter(() => random() < 0.7), someRule(), someRule()]
      if (run % 2 === 1) roles[pick(['r', 's'] as const)] = users.filter(() => random() < 0.5)
      mirror.round(source, roles)
      for (const user of users)
        for (const operation of ['read', 'write', 'delete']) {
          const isAllowed = allows(source.map(ruleOf), roles, user, operation)
          // The rules for a group of the source cannot be copied.
          if (mirror.allows(user, operation, true) || !source.join().includes('Group'))
            expect(mirror.allows(user, operation, true), `${run} ${user} ${operation}`).toBe(isAllowed)
          expect(mirror.allows(user, operation, false)).toBe(
            operation !== 'write' && mirror.allows(user, operation, true),
          )
        }
    }
  }
})

it.each([
  [{}, { flaw: null }],
  [{ host: '10.0.0.1' }, { flaw: null }],
  [{ host: '2001:db8:0:0:0:0:0:1' }, { flaw: null, host: '2001:db8::1' }],
  [{ host: '2001:db8::1' }, { flaw: expect.stringContaining('host') }],
  [{ host: '10.0.0.0/8' }, { flaw: expect.stringContaining('host') }],
  [{ principal: 'Role:admins' }, { flaw: expect.stringContaining('principal') }],
  [{ principal: `User:${'x'.repeat(1_000)}` }, { flaw: expect.stringContaining('characters') }],
  [{ operation: 99 }, { flaw: expect.stringContaining('code'), operation: 'all' }],
  [{ permissionType: 0 }, { flaw: expect.stringContaining('code'), permission: 'deny' }],
  [{ patternType: 9 }, { flaw: expect.stringContaining('code'), pattern: 'prefixed', name: '' }],
])("interprets Kafka's ACL number %#", (fields, expected) => {
  const resource = { resourceType: 2, resourceName: 't', patternType: 3 }
  const acl = { ...resource, principal: 'User:a', host: '*', operation: 3, permissionType: 3, ...fields }
  expect(parseSourceAcl(acl, acl, 'kafka')).toMatchObject(expected)
})

it("separates a link's copies and roles from those of users and other links", () => {
  const link = { name: 'l', sourceClusterId: 'c' } as Link
  const own = markerOf(link)
  const foreign = markerOf({ ...link, name: 'other' })
  const entry = (name: string, field: string, value: string) => [name, new Map([[field, value]])] as const
  const rules = new Map([
    entry('topic|literal|User:ann|*|t', 'allow|read', own),
    entry('topic|literal|Pending:User:ann|*|t', 'allow|write', own),
    entry('topic|literal|User:bob|*|t', 'allow|read', ''),
    entry('topic|literal|Pending:User:eve|*|t', 'allow|write', foreign),
    entry('cluster|literal|Role:admin@l|*|kafka-cluster', 'allow|alter', ''),
  ])
  const roles = new Map([
    entry('user|ann', 'r@l', own),
    entry('role|r@l', 'exists', own),
    entry('role|local@l', 'exists', ''),
  ])
  const local = runSteps(readLocalAccess({ entries: (table) => (table === 'rules' ? rules : roles) }, link))
  expect(local.copies.topic.get('t')!.map(textOf)).toEqual(['allow read ann', 'pending write ann'])
  expect(local.others.map(textOf)).toEqual(['allow read bob'])
  expect([...local.roles]).toEqual([['r@l', ['ann']]])
  expect([...local.otherPrincipals]).toEqual(['User:bob', 'Pending:User:eve', 'Role:admin@l', 'Role:local@l'])
})
