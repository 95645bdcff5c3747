import type { Caller } from '../../src/model/security/access-control.ts'
import { AclAuthorizer } from '../../src/security/acl/acl-authorizer.ts'
import { type AclBinding, aclEntryName, aclFieldName } from '../../src/security/acl/acl-binding.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { integer } from '../harness/options.ts'
import { MemoryAccessStore } from '../support/fakes/memory-access-store.ts'

const CHECKS = 200
const ROUNDS = 4_000
const NESTED = 20

const prefixed = { pattern: 'prefixed' } as const
const KINDS: Readonly<Record<string, (index: number) => Partial<AclBinding>>> = {
  'a topic each, one user': (index) => ({ name: `team-${index % 100}.orders-${index}` }),
  'a prefix each, one user': (index) => ({ ...prefixed, name: `team-${index % 100}.orders-${index}.` }),
  'a prefix and a user each': (index) => ({
    ...prefixed,
    name: `team-${index % 100}.orders-${index}.`,
    principal: `User:user-${index}`,
  }),
  'one topic, a user each': (index) => ({ name: 'orders', principal: `User:user-${index}` }),
  'one topic, an address each': (index) => ({ name: 'orders', host: `10.0.${index >> 8}.${index & 255}` }),
  [`${NESTED} nested prefixes`]: (index) => ({
    ...prefixed,
    name: 'n'.repeat(1 + (index % NESTED)),
    principal: `User:user-${index}`,
  }),
}

function ruleOf(change: Partial<AclBinding>): AclBinding {
  return {
    type: 'topic',
    pattern: 'literal',
    name: 'orders',
    principal: 'User:alice',
    host: '*',
    operation: 'read',
    permission: 'allow',
    ...change,
  } as AclBinding
}

/**
 * Measures an authorization check against large ACL sets of several kinds. Names are fresh strings, as if
 * decoded from a request. The fastest of many short rounds excludes interference from other processes. Each
 * round uses 200 topics, which fit in the CPU cache.
 */
export const harness = defineHarness({
  options: { count: integer('the number of ACLs', 10_000) },
  async run({ count }) {
    for (const [kind, changeOf] of Object.entries(KINDS)) {
      const store = new MemoryAccessStore()
      const rules = new AclAuthorizer(store, { superUsers: new Set(), isAllowedIfNoAcl: false })
      const storingMs = performance.now()
      for (let index = 0; index < count; index++) {
        const rule = ruleOf(changeOf(index))
        void store.change([{ table: 'rules', name: aclEntryName(rule), fields: [[aclFieldName(rule), '']] }])
      }
      const changeUs = ((performance.now() - storingMs) / count) * 1e3
      const checks = Array.from({ length: CHECKS }, (_, index) => {
        const { principal, host, name, pattern } = ruleOf(changeOf((index * 7919) % count))
        const user = { name: principal.slice('User:'.length), scope: null }
        const caller: Caller = { principal: user, clientHost: host === '*' ? '10.0.0.1' : host }
        return { caller, name: Buffer.from(pattern === 'prefixed' ? `${name}eu` : name) }
      })
      const roundNs: number[] = []
      for (let round = 0; round < ROUNDS; round++) {
        const names = checks.map(({ name }) => name.toString('latin1'))
        const beginMs = performance.now()
        for (let index = 0; index < CHECKS; index++)
          if (!rules.allows(checks[index]!.caller, 'read', 'topic', names[index]!)) throw new Error(kind)
        roundNs.push(((performance.now() - beginMs) / CHECKS) * 1e6)
      }
      const [fastest, median] = [0, ROUNDS / 2].map((at) => roundNs.sort((one, other) => one - other)[at]!)
      console.log(
        `${count} ACLs, ${kind}: ${fastest!.toFixed(0)} ns per check (median ${median!.toFixed(0)}), ${changeUs.toFixed(1)} µs per change`,
      )
    }
  },
})
