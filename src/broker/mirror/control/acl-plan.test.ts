import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { AclOperation } from '../../../security/acl/acl-binding.ts'
import { AclPlanner, type LocalAccess, type Target } from './acl-plan.ts'
import { RULES_MAX, type Rule } from './acl-rules.ts'
import { parseSourceAcl, type SourceAcl } from './source-acls.ts'

type Roles = Readonly<Record<string, readonly string[]>>

/** Parses `PERMISSION OPERATION PRINCIPAL`, where a principal without a type is a user. */
function ruleOf(text: string): Rule {
  const [permission, operation, name] = text.split(' ') as [Rule['permission'], AclOperation, string]
  return { permission, operation, principal: name.includes(':') ? name : `User:${name}`, host: '*' }
}
const textOf = (rule: Rule) => `${rule.permission} ${rule.operation} ${rule.principal.replace('User:', '')}`

/** The copies on one topic, to which each round applies its plan. */
class Mirror {
  rules: readonly Rule[] = []
  roles = new Map<string, readonly string[]>()
  otherPrincipals = new Set<string>()
  isOpen = false
  isOpenAtSource: boolean | null = false
  state: Target['state'] = 'holding'

  round(source: readonly string[], roles: Roles = {}, releasedKey?: string) {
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
    const plan = planner.plan({ type: 'topic', name: 't', sourceName: 't', state: this.state }, releasedKey)
    this.rules = plan.wanted
    this.roles = new Map([...planner.roles.values()].map(({ name, after }) => [name, [...after]]))
    const severities = planner.problems.map(({ severity }) => severity)
    return { ...plan, rules: [...new Set(plan.wanted.map(textOf))].sort(), severities }
  }

  allows(user: string, operation: string): boolean {
    return allows(this.rules, Object.fromEntries(this.roles), user, operation)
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
    ['deny read Group:g', ['allow write bob']],
    ['deny read Role:huge', ['allow write bob']],
    ['deny read Role:taken', ['allow write bob']],
    ['deny write Group:g', ['allow read *']],
    ['deny describe Group:g', []],
    ['deny all Group:g', []],
    ['deny alter Group:g', ['allow read *', 'allow write bob']],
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

describe('a revocation of write', () => {
  const WRITERS = { w: ['ann', 'bob'] }
  it.each<[string, string[], Roles, string[], Roles]>([
    ['a deleted allow rule', ['allow write bob'], {}, [], {}],
    ['a deleted rule for all operations', ['allow all bob'], {}, [], {}],
    ['a deny rule', ['allow write bob'], {}, ['allow write bob', 'deny write *'], {}],
    ['a deny rule for all operations', ['allow all *'], {}, ['allow all *', 'deny all bob'], {}],
    ['--producer', ['allow write bob'], {}, ['allow write bob', 'deny write bob', 'deny describe bob'], {}],
    ["a role's deleted rule", ['allow write Role:w'], WRITERS, [], WRITERS],
    ['leaving a role', ['allow all Role:w'], WRITERS, ['allow all Role:w'], { w: ['ann'] }],
    [
      'joining a role',
      ['allow all *', 'deny all Role:w'],
      { w: ['eve'] },
      ['allow all *', 'deny all Role:w'],
      { w: ['eve', 'bob'] },
    ],
  ])('is held until it is released: %s', (_, before, rolesBefore, after, rolesAfter) => {
    const mirror = new Mirror()
    mirror.round(before, rolesBefore)
    mirror.round(after, rolesAfter)
    const { heldKey, severities } = mirror.round(after, rolesAfter)
    const access = () => ['write', 'describe', 'read'].map((operation) => mirror.allows('bob', operation))
    expect([access(), severities, mirror.allows('eve', 'write') && 'w' in rolesAfter]).toEqual([
      [true, true, false],
      ['warning'],
      false,
    ])
    expect(mirror.round(after, rolesAfter, heldKey!).severities).toEqual([])
    expect(mirror.allows('bob', 'write')).toBe(false)
  })

  it('gives nothing to a denied user who joins a role', () => {
    const mirror = new Mirror()
    mirror.round(['allow all Role:w'], WRITERS)
    mirror.round(['allow all Role:w', 'deny write eve'], { w: [...WRITERS.w, 'eve'] })
    expect([mirror.allows('eve', 'write'), mirror.allows('bob', 'write')]).toEqual([false, true])
  })

  it('gives nothing to a user who leaves a denied role', () => {
    const mirror = new Mirror()
    mirror.round(['allow write *', 'deny write Role:banned'], { banned: ['eve'] })
    mirror.round([])
    expect([mirror.allows('eve', 'write'), mirror.allows('bob', 'write')]).toEqual([false, true])
  })

  it("does not keep another user's deleted deny rule", () => {
    const mirror = new Mirror()
    mirror.round(['allow write ann', 'allow write bob', 'deny all bob'])
    mirror.round(['allow write bob'])
    expect(mirror.allows('bob', 'write')).toBe(true)
  })

  it('is none if the user keeps the permission through a role', () => {
    const mirror = new Mirror()
    mirror.round(['allow write bob'])
    expect(mirror.round(['allow write Role:w'], WRITERS)).toMatchObject({
      rules: ['allow write Role:w@l'],
      heldKey: null,
    })
  })
})

it('never grants more than the source, except write to a user who had it, after any change of rules and roles', () => {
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
      const writers = users.filter((user) => mirror.allows(user, 'write'))
      source = [...source.filter(() => random() < 0.7), someRule(), someRule()]
      if (run % 2 === 1) roles[pick(['r', 's'] as const)] = users.filter(() => random() < 0.5)
      mirror.round(source, roles)
      for (const user of users)
        for (const operation of ['read', 'write', 'delete']) {
          const isKept = operation === 'write' && writers.includes(user)
          const isAllowed = isKept || allows(source.map(ruleOf), roles, user, operation)
          if (mirror.allows(user, operation)) expect(isAllowed, `${run} ${user} ${operation}`).toBe(true)
          else if (isKept) expect(source.join(), `${run} ${user}`).toMatch(/deny \w+ Group/)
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
