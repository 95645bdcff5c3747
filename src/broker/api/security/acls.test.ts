import { describe, expect, it } from 'vitest'
import { throughCodecs, versionsOf } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { MemoryAccessStore } from '../../../../test/support/fakes/memory-access-store.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { AclStore } from '../../../security/acl/acl-store.ts'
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
const matchAll = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
}

function createFixture() {
  const store = new MemoryAccessStore()
  const aclStore = new AclStore(store, systemEnvironment)
  const handlers = aclHandlers({ acls: aclStore, environment: systemEnvironment })
  const sendRequest = <Name extends AclApi>(
    name: Name,
    request: OutgoingRequestOf<Name>,
    version = 3,
  ): Promise<IncomingResponseOf<Name>> =>
    throughCodecs(handlers[name] as Handler<Name>, name, version, request)
  return {
    store,
    aclStore,
    sendRequest,
    /** Creates ACLs and returns the error codes. */
    async create(...changes: readonly Partial<typeof creation>[]) {
      const { results } = await sendRequest('CreateAcls', {
        creations: changes.map((change) => ({ ...creation, ...change })),
      })
      return results.map(({ errorCode }) => errorCode)
    },
    /** Returns the matching ACLs as `NAME PATTERN PRINCIPAL`, or the error code. */
    async find(change: Partial<typeof matchAll> | { readonly [name: string]: unknown } = {}) {
      const response = await sendRequest('DescribeAcls', { ...matchAll, ...change } as typeof matchAll)
      if (response.errorCode !== NONE) return response.errorCode
      return response.resources
        .flatMap(({ resourceName, patternType, acls }) =>
          acls.map(({ principal }) => `${resourceName} ${patternType} ${principal}`),
        )
        .sort()
    },
  }
}

describe('ACL APIs', () => {
  it('create, describe and delete ACLs at every version', async () => {
    for (const version of versionsOf('CreateAcls')) {
      const { sendRequest } = createFixture()
      const created = await sendRequest('CreateAcls', { creations: [creation, creation] }, version)
      const success = { errorCode: NONE, errorMessage: '' }
      expect(created).toEqual({ throttleTimeMs: 0, results: [success, success] })
      expect((await sendRequest('CreateAcls', { creations: [creation] }, version)).results).toEqual([success])
      const { resourceType, resourceName, resourcePatternType: patternType, ...acl } = creation
      expect(await sendRequest('DescribeAcls', matchAll, version)).toEqual({
        throttleTimeMs: 0,
        ...success,
        resources: [{ resourceType, resourceName, patternType, acls: [acl] }],
      })
      const deleted = { errorCode: NONE, errorMessage: null }
      const matching = { ...deleted, resourceType, resourceName, patternType, ...acl }
      const filters = [matchAll, matchAll, { ...matchAll, resourceNameFilter: 'other' }]
      expect((await sendRequest('DeleteAcls', { filters }, version)).filterResults).toEqual([
        { ...deleted, matchingAcls: [matching] },
        { ...deleted, matchingAcls: [matching] },
        { ...deleted, matchingAcls: [] },
      ])
      expect((await sendRequest('DescribeAcls', matchAll, version)).resources).toEqual([])
    }
  })

  it('reject invalid ACLs individually', async () => {
    const { create, find } = createFixture()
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

  it('accept any host, principal type and resource name', async () => {
    const { create, find } = createFixture()
    const unusual = [
      { host: '' },
      { host: 'a|b%7C' },
      { principal: 'User:' },
      { principal: 'Group:a|b%' },
      { resourceName: 'a b/c|d' },
      { resourceType: CLUSTER, resourceName: 'kafka-cluster', resourcePatternType: PREFIXED },
    ]
    expect(await create(...unusual)).toEqual(unusual.map(() => NONE))
    expect(await find({ hostFilter: 'a|b%7C' })).toEqual(['orders 3 User:alice'])
    expect(await find({ principalFilter: 'Group:a|b%' })).toEqual(['orders 3 Group:a|b%'])
    expect(await find({ resourceNameFilter: 'a b/c|d' })).toEqual(['a b/c|d 3 User:alice'])
  })

  it('filter by exact name or by matching pattern', async () => {
    const { create, find } = createFixture()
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
    const ANY_PATTERN = 1
    const MATCH = 2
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

  it('match nothing for an unknown enum value in a filter, and reject 0', async () => {
    const { create, find } = createFixture()
    await create({})
    for (const name of ['resourceTypeFilter', 'patternTypeFilter', 'operation', 'permissionType']) {
      expect(await find({ [name]: 99 }), name).toEqual([])
      expect(await find({ [name]: 0 }), name).toBe(INVALID_REQUEST)
    }
  })

  it('neither describe nor delete ACLs of non-Kafka resource types', async () => {
    const { sendRequest, aclStore, find } = createFixture()
    const rule = {
      type: 'schedule',
      pattern: 'literal',
      name: '*',
      principal: 'User:alice',
      host: '*',
      operation: 'all',
      permission: 'allow',
    } as const
    await aclStore.change([rule], true)
    expect(await find()).toEqual([])
    await sendRequest('DeleteAcls', { filters: [matchAll] })
    expect(aclStore.has(rule)).toBe(true)
  })

  it('reject a creation or deletion of too many ACLs without applying part of it', async () => {
    const { sendRequest, create, find } = createFixture()
    const many = (count: number) =>
      Array.from({ length: count }, (_, index) => ({ resourceName: `topic-${index}` }))
    expect(new Set(await create(...many(10_001)))).toEqual(new Set([POLICY_VIOLATION]))
    expect(await find()).toEqual([])
    expect(new Set(await create(...many(10_000)))).toEqual(new Set([NONE]))
    // Existing ACLs do not count towards the limit.
    expect(new Set(await create(...many(10_001)))).toEqual(new Set([NONE]))
    const matchOne = { ...matchAll, resourceNameFilter: 'topic-7' }
    const { filterResults } = await sendRequest('DeleteAcls', { filters: [matchAll, matchOne] })
    expect(filterResults.map(({ errorCode, matchingAcls }) => [errorCode, matchingAcls.length])).toEqual([
      [INVALID_REQUEST, 0],
      [NONE, 1],
    ])
    expect(await find()).toHaveLength(10_000)
  })

  it('return a retriable error if the change cannot be stored', async () => {
    const { store, sendRequest, create } = createFixture()
    await create({})
    store.rejection = 'not now'
    expect(await create({}, { resourceName: 'new' })).toEqual([NONE, REQUEST_TIMED_OUT])
    const { filterResults } = await sendRequest('DeleteAcls', { filters: [matchAll] })
    expect(filterResults[0]!.matchingAcls).toMatchObject([
      { errorCode: REQUEST_TIMED_OUT, errorMessage: 'not now' },
    ])
  })
})
