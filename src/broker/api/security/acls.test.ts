import { describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../../test/support/memory-access-store.ts'
import { throughCodecs, versionsOf } from '../../../../test/support/through-codecs.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { RuleBook } from '../../../security/rules/rule-book.ts'
import type { Handler } from '../../net/handler.ts'
import { type AclApi, aclHandlers } from './acls.ts'

const { NONE, INVALID_REQUEST, POLICY_VIOLATION, REQUEST_TIMED_OUT } = ERROR_CODES

const ANY = 1
const TOPIC = 2
const GROUP = 3
const CLUSTER = 4
const LITERAL = 3
const PREFIXED = 4
const READ = 3
const ALLOW = 3

const creation = {
  resourceType: TOPIC,
  resourceName: 'orders',
  resourcePatternType: LITERAL,
  principal: 'User:alice',
  host: '*',
  operation: READ,
  permissionType: ALLOW,
}
const everything = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
}

function rig() {
  const store = new MemoryAccessStore()
  const book = new RuleBook(store, systemEnvironment)
  const handlers = aclHandlers({ rules: book, environment: systemEnvironment })
  const ask = <Name extends AclApi>(
    name: Name,
    request: OutgoingRequestOf<Name>,
    version = 3,
  ): Promise<IncomingResponseOf<Name>> =>
    throughCodecs(handlers[name] as Handler<Name>, name, version, request)
  return {
    store,
    book,
    ask,
    /** Makes rules, and answers with the codes. */
    async create(...changes: readonly Partial<typeof creation>[]) {
      const { results } = await ask('CreateAcls', {
        creations: changes.map((change) => ({ ...creation, ...change })),
      })
      return results.map(({ errorCode }) => errorCode)
    },
    /** The rules that a filter finds, as `NAME PATTERN PRINCIPAL`. */
    async find(change: Partial<typeof everything> | { readonly [name: string]: unknown } = {}) {
      const answer = await ask('DescribeAcls', { ...everything, ...change } as typeof everything)
      if (answer.errorCode !== NONE) return answer.errorCode
      return answer.resources
        .flatMap(({ resourceName, patternType, acls }) =>
          acls.map(({ principal }) => `${resourceName} ${patternType} ${principal}`),
        )
        .sort()
    },
  }
}

describe('rules of Kafka tools', () => {
  it('are made, shown and deleted at every version', async () => {
    for (const version of versionsOf('CreateAcls')) {
      const { ask } = rig()
      const made = await ask('CreateAcls', { creations: [creation, creation] }, version)
      const fine = { errorCode: NONE, errorMessage: '' }
      expect(made).toEqual({ throttleTimeMs: 0, results: [fine, fine] })
      expect((await ask('CreateAcls', { creations: [creation] }, version)).results).toEqual([fine])
      const { resourceType, resourceName, resourcePatternType: patternType, ...acl } = creation
      expect(await ask('DescribeAcls', everything, version)).toEqual({
        throttleTimeMs: 0,
        ...fine,
        resources: [{ resourceType, resourceName, patternType, acls: [acl] }],
      })
      const deleted = { errorCode: NONE, errorMessage: null }
      const matching = { ...deleted, resourceType, resourceName, patternType, ...acl }
      const filters = [everything, everything, { ...everything, resourceNameFilter: 'other' }]
      expect((await ask('DeleteAcls', { filters }, version)).filterResults).toEqual([
        { ...deleted, matchingAcls: [matching] },
        { ...deleted, matchingAcls: [matching] },
        { ...deleted, matchingAcls: [] },
      ])
      expect((await ask('DescribeAcls', everything, version)).resources).toEqual([])
    }
  })

  it('are refused one by one where they say nothing', async () => {
    const { create, find } = rig()
    const bad = [
      { resourceName: '' },
      { resourceType: CLUSTER },
      { principal: 'bob' },
      ...[0, 1, 9, 99].map((resourceType) => ({ resourceType })),
      ...[0, 1, 2, 9].map((resourcePatternType) => ({ resourcePatternType })),
      ...[0, 1, 16].map((operation) => ({ operation })),
      ...[0, 1, 9].map((permissionType) => ({ permissionType })),
    ]
    expect(await create(...bad, {})).toEqual([...bad.map(() => INVALID_REQUEST), NONE])
    expect(await find()).toEqual(['orders 3 User:alice'])
  })

  it('may have any host, any kind of principal and any name', async () => {
    const { create, find } = rig()
    const odd = [
      { host: '' },
      { host: 'a|b%7C' },
      { principal: 'User:' },
      { principal: 'Group:a|b%' },
      { resourceName: 'a b/c|d' },
      { resourceType: CLUSTER, resourceName: 'kafka-cluster', resourcePatternType: PREFIXED },
    ]
    expect(await create(...odd)).toEqual(odd.map(() => NONE))
    expect(await find({ hostFilter: 'a|b%7C' })).toEqual(['orders 3 User:alice'])
    expect(await find({ principalFilter: 'Group:a|b%' })).toEqual(['orders 3 Group:a|b%'])
    expect(await find({ resourceNameFilter: 'a b/c|d' })).toEqual(['a b/c|d 3 User:alice'])
  })

  it('are found by their names, or by the names that they hold for', async () => {
    const { create, find } = rig()
    await create(
      {},
      { resourceName: '*' },
      { resourceName: 'ord', resourcePatternType: PREFIXED },
      { resourceName: 'orders', resourcePatternType: PREFIXED },
      { resourceName: 'orders-eu', resourcePatternType: PREFIXED },
      { resourceName: 'other', principal: 'User:*' },
      { resourceType: GROUP, resourceName: 'readers' },
    )
    const named = (patternTypeFilter: number, resourceNameFilter: string) =>
      find({ patternTypeFilter, resourceNameFilter, resourceTypeFilter: TOPIC })
    const [ANY_PATTERN, MATCH] = [1, 2]
    expect(await named(ANY_PATTERN, 'orders')).toEqual(['orders 3 User:alice', 'orders 4 User:alice'])
    expect(await named(LITERAL, 'orders')).toEqual(['orders 3 User:alice'])
    expect(await named(LITERAL, '*')).toEqual(['* 3 User:alice'])
    expect(await named(PREFIXED, 'orders')).toEqual(['orders 4 User:alice'])
    expect(await named(MATCH, 'orders')).toEqual([
      '* 3 User:alice',
      'ord 4 User:alice',
      'orders 3 User:alice',
      'orders 4 User:alice',
    ])
    expect(await named(ANY_PATTERN, '')).toEqual([])
    expect(await find({ principalFilter: 'User:*' })).toEqual(['other 3 User:*'])
    expect(await find({ principalFilter: 'alice' })).toEqual([])
    expect(await find({ resourceTypeFilter: GROUP })).toEqual(['readers 3 User:alice'])
  })

  it('are none for a filter with a number that nobody knows, and 0 is no number', async () => {
    const { create, find } = rig()
    await create({})
    for (const name of ['resourceTypeFilter', 'patternTypeFilter', 'operation', 'permissionType']) {
      expect(await find({ [name]: 99 }), name).toEqual([])
      expect(await find({ [name]: 0 }), name).toBe(INVALID_REQUEST)
    }
  })

  it('for resources that Kafka does not know are neither shown nor deleted', async () => {
    const { ask, book, find } = rig()
    const rule = {
      type: 'schedule',
      pattern: 'literal',
      name: '*',
      principal: 'User:alice',
      host: '*',
      operation: 'all',
      permission: 'allow',
    } as const
    await book.change([rule], true)
    expect(await find()).toEqual([])
    await ask('DeleteAcls', { filters: [everything] })
    expect(book.has(rule)).toBe(true)
  })

  it('that are too many for one request are all left as they are', async () => {
    const { ask, create, find } = rig()
    const many = (count: number) =>
      Array.from({ length: count }, (_, index) => ({ resourceName: `topic-${index}` }))
    expect(new Set(await create(...many(10_001)))).toEqual(new Set([POLICY_VIOLATION]))
    expect(await find()).toEqual([])
    expect(new Set(await create(...many(10_000)))).toEqual(new Set([NONE]))
    // Those that are there do not count.
    expect(new Set(await create(...many(10_001)))).toEqual(new Set([NONE]))
    const few = { ...everything, resourceNameFilter: 'topic-7' }
    const { filterResults } = await ask('DeleteAcls', { filters: [everything, few] })
    expect(filterResults.map(({ errorCode, matchingAcls }) => [errorCode, matchingAcls.length])).toEqual([
      [INVALID_REQUEST, 0],
      [NONE, 1],
    ])
    expect(await find()).toHaveLength(10_000)
  })

  it('that the cluster does not take now are to be tried again', async () => {
    const { store, ask, create } = rig()
    await create({})
    store.refusal = 'not now'
    expect(await create({}, { resourceName: 'new' })).toEqual([NONE, REQUEST_TIMED_OUT])
    const { filterResults } = await ask('DeleteAcls', { filters: [everything] })
    expect(filterResults[0]!.matchingAcls).toMatchObject([
      { errorCode: REQUEST_TIMED_OUT, errorMessage: 'not now' },
    ])
  })
})
