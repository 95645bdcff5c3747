import { expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { groupBy } from '../../../base/collections.ts'
import { runSteps } from '../../../base/time-slice.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { SecurityTable } from '../../../security/security-store.ts'
import { AclPlanner, markerOf, readLocalAccess } from './acl-plan.ts'
import type { Rule } from './acl-rules.ts'
import { ACL_STEPS, AclUpdate } from './acl-steps.ts'
import type { SourceAcl } from './source-acls.ts'

const LINK = { name: 'l', sourceClusterId: 'c' } as Link
const USERS = ['ann', 'bob', 'eve']

/** Returns each `USER OPERATION` that the rules allow, including the pending ones. */
function permissionsOf(rules: readonly Rule[], membersOf: (role: string) => readonly string[]): string[] {
  return USERS.flatMap((user) =>
    ['read', 'write'].flatMap((operation) => {
      const matching = rules.filter(
        (rule) =>
          [operation, 'all'].includes(rule.operation) &&
          (['User:*', `User:${user}`].includes(rule.principal) ||
            membersOf(rule.principal.slice(5)).includes(user)),
      )
      return matching.length > 0 && matching.every(({ permission }) => permission === 'allow')
        ? `${user} ${operation}`
        : []
    }),
  )
}

it('gives each user at most the old or the new permissions, whichever changes the metadata rejects', () => {
  const random = seededRandom(1)
  const pick = <Item>(items: readonly Item[]) => items[Math.floor(random() * items.length)]!
  for (let run = 0; run < 100; run++) {
    const stored = {
      rules: new Map<string, Map<string, string>>(),
      role: new Map<string, Map<string, string>>(),
    }
    const read = () =>
      runSteps(readLocalAccess({ entries: (table: SecurityTable) => stored[table as 'role'] }, LINK))
    const permissions = () => {
      const { copies, roles } = read()
      return permissionsOf(copies.topic.get('t') ?? [], (role) => roles.get(role) ?? [])
    }
    for (let round = 0; round < 4; round++) {
      const acls = Array.from(
        { length: 4 },
        (): SourceAcl => ({
          type: 'topic',
          pattern: 'literal',
          name: 't',
          host: '*',
          flaw: null,
          permission: pick(['allow', 'allow', 'deny']),
          operation: pick(['read', 'write', 'all']),
          principal: pick(['User:ann', 'User:bob', 'User:*', 'Role:r', 'Role:s']),
        }),
      )
      const roles = new Map(['r', 's'].map((role) => [role, USERS.filter(() => random() < 0.5)]))
      const membersOf = (role: string) => roles.get(role) ?? []
      const wanted = permissionsOf(acls, membersOf)
      const allowed = [...permissions(), ...wanted]
      const planner = new AclPlanner(LINK, { acls, membersOf, isAllowedIfNoAcl: false }, read(), false)
      const plan = planner.plan({ type: 'topic', name: 't', sourceName: 't', state: 'following' })
      const update = new AclUpdate([plan], planner, markerOf(LINK))
      const failureRate = pick([0, 0.2])
      for (const { step, table } of ACL_STEPS) {
        const entries = groupBy(runSteps(update.changesOf(step, stored.rules)), ({ entry }) => entry)
        const rejected = [...entries].flatMap(([name, changes]) => {
          if (random() < failureRate) return changes
          const fields = stored[table].get(name) ?? new Map<string, string>()
          for (const { field, value } of changes)
            if (value === null) fields.delete(field)
            else fields.set(field, value)
          if (fields.size === 0) stored[table].delete(name)
          else stored[table].set(name, fields)
          expect(
            permissions().filter((one) => !allowed.includes(one)),
            `${run} ${round} ${step}`,
          ).toEqual([])
          return []
        })
        if (!update.endStep(step, rejected)) break
      }
      if (failureRate === 0) expect(permissions()).toEqual(wanted)
    }
  }
})
