import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { advanceUntilSettled } from '../../../../test/support/runtime/wait.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { QUOTA_ENTITIES_MAX } from '../../metadata/metadata-machine.ts'

const { NONE, INVALID_REQUEST, POLICY_VIOLATION, UNSUPPORTED_VERSION } = ERROR_CODES
const RATE = 'producer_byte_rate'

type Entity = readonly (readonly [entityType: string, entityName: string | null])[]
/** Client quota changes as key-value pairs. A null value removes the quota. */
type Quotas = readonly (readonly [key: string, value: number | null])[]
type Filter = readonly (readonly [entityType: string, matchType?: number, match?: string | null])[]

const USER: Entity = [['user', 'qv']]

async function alter(
  fixture: AdminFixture,
  alterations: readonly (readonly [Entity, Quotas])[],
  validateOnly = false,
) {
  const entries = alterations.map(([entity, quotas]) => ({
    entity: entity.map(([entityType, entityName]) => ({ entityType, entityName })),
    ops: quotas.map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
  }))
  const pending = fixture.call('AlterClientQuotas', 1, { entries, validateOnly })
  const response = await advanceUntilSettled(fixture.environment, pending)
  expect(response.entries.map(({ entity }) => entity)).toEqual(entries.map(({ entity }) => entity))
  return response.entries.map(({ errorCode, errorMessage }) => [errorCode, errorMessage])
}

async function describeQuotas(fixture: AdminFixture, filter: Filter = [], strict = false) {
  const components = filter.map(([entityType, matchType = 2, match = null]) => ({
    entityType,
    matchType,
    match,
  }))
  const { errorCode, errorMessage, entries } = await fixture.call('DescribeClientQuotas', 1, {
    components,
    strict,
  })
  if (entries === null) return [errorCode, errorMessage]
  return entries.map(({ entity, values }) => [
    entity.map(({ entityType, entityName }) => `${entityType}=${entityName}`).join(),
    Object.fromEntries(values.map(({ key, value }) => [key, value])),
  ])
}

describe('client quotas', () => {
  it('can be stored, filtered by entity and removed', async () => {
    const fixture = await AdminFixture.start()
    const both: Entity = [
      ['client-id', null],
      ['user', 'a'],
    ]
    const ip: Entity = [['ip', '10.0.0.1']]
    const quotaEntries = [
      [both, [['request_percentage', 12.5]]],
      [
        USER,
        [
          [RATE, 1e15],
          ['controller_mutation_rate', 0.1],
        ],
      ],
      [ip, [['connection_creation_rate', 5]]],
    ] as const
    expect(await alter(fixture, quotaEntries, true)).toEqual(quotaEntries.map(() => [NONE, null]))
    expect(await describeQuotas(fixture)).toEqual([])
    expect(await alter(fixture, quotaEntries)).toEqual(quotaEntries.map(() => [NONE, null]))
    const expected = {
      both: ['user=a,client-id=null', { request_percentage: 12.5 }],
      user: ['user=qv', { [RATE]: 1e15, controller_mutation_rate: 0.1 }],
      ip: ['ip=10.0.0.1', { connection_creation_rate: 5 }],
    }
    expect(await describeQuotas(fixture)).toEqual([expected.both, expected.user, expected.ip])
    expect(await describeQuotas(fixture, [], true)).toEqual([])
    expect(await describeQuotas(fixture, [['user']])).toEqual([expected.both, expected.user])
    expect(await describeQuotas(fixture, [['user']], true)).toEqual([expected.user])
    expect(await describeQuotas(fixture, [['user', 0, 'qv']])).toEqual([expected.user])
    expect(await describeQuotas(fixture, [['client-id', 1]])).toEqual([expected.both])
    expect(await describeQuotas(fixture, [['client-id', 0, 'null']])).toEqual([])

    const restarted = await AdminFixture.start({}, new MemoryMachineLog({ batches: fixture.log.batches }))
    expect(await describeQuotas(restarted)).toEqual([expected.both, expected.user, expected.ip])
    const removals = [
      [RATE, null],
      ['controller_mutation_rate', null],
      ['no such', null],
    ] as const
    expect(await alter(fixture, [[USER, removals]])).toEqual([[NONE, null]])
    expect(await describeQuotas(fixture, [['user']])).toEqual([expected.both])
  })

  it.each<readonly [string, Entity, Quotas]>([
    ['Invalid configuration key foo', USER, [['foo', 1]]],
    ['Invalid configuration key connection_creation_rate', USER, [['connection_creation_rate', 1]]],
    [`Invalid configuration key ${RATE}`, [['ip', '::1']], [[RATE, 1]]],
    [`Quota ${RATE} must be greater than 0`, USER, [[RATE, 0]]],
    [`Quota ${RATE} must be greater than 0`, USER, [[RATE, -1]]],
    ['Quota request_percentage must be greater than 0', USER, [['request_percentage', Number.NaN]]],
    [`${RATE} cannot be a fractional value.`, USER, [[RATE, 1.5]]],
    [`Proposed value for ${RATE} is too large for a LONG.`, USER, [[RATE, 1e19]]],
    [
      'Proposed value for connection_creation_rate is too large for an INT.',
      [['ip', '::1']],
      [['connection_creation_rate', 2 ** 31]],
    ],
    [
      'Proposed value for request_percentage is too large for a DOUBLE.',
      USER,
      [['request_percentage', Number.POSITIVE_INFINITY]],
    ],
    ['Invalid empty client quota entity', [], [[RATE, 1]]],
    ['Empty user not supported', [['user', '']], [[RATE, 1]]],
    ['Unhandled client quota entity type: group', [['group', 'a']], [[RATE, 1]]],
    [
      'Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId',
      [
        ['ip', '::1'],
        ['user', 'a'],
      ],
      [['connection_creation_rate', 1]],
    ],
    ['nowhere is not a valid IP or resolvable host.', [['ip', 'nowhere']], [['connection_creation_rate', 1]]],
    [
      'Ignoring duplicate entity ClientQuotaEntity(entries={user=qv})',
      USER,
      [
        [RATE, 1],
        [RATE, 2],
      ],
    ],
    [
      'The user name or client id of the quota entity is too long',
      [['user', 'u'.repeat(20_000)]],
      [[RATE, 1]],
    ],
  ])('are rejected with the same message as in Kafka: %s', async (message, entity, quotas) => {
    const fixture = await AdminFixture.start()
    expect(await alter(fixture, [[entity, quotas]])).toEqual([[INVALID_REQUEST, message]])
    expect(await describeQuotas(fixture)).toEqual([])
  })

  it('reject duplicate entities and limit the number of entities', async () => {
    const fixture = await AdminFixture.start()
    const set: Quotas = [[RATE, 1]]
    const duplicateError = [INVALID_REQUEST, 'Ignoring duplicate entity ClientQuotaEntity(entries={user=qv})']
    const none = [['user', 'b']] as const
    expect(
      await alter(fixture, [
        [USER, set],
        [none, []],
        [USER, []],
      ]),
    ).toEqual([duplicateError, [NONE, null], duplicateError])
    expect(await describeQuotas(fixture)).toEqual([])
    const many = Array.from(
      { length: QUOTA_ENTITIES_MAX + 1 },
      (_, at) => [[['user', `u${at}`]], set] as const,
    )
    const codes = async (alterations: typeof many) =>
      new Set((await alter(fixture, alterations)).map(([code]) => code))
    expect(await codes(many)).toEqual(new Set([POLICY_VIOLATION]))
    expect(await codes(many.slice(1))).toEqual(new Set([NONE]))
    expect(await codes(many.slice(0, 1))).toEqual(new Set([POLICY_VIOLATION]))
  })

  it('limit host names per request, but not IP addresses', async () => {
    const fixture = await AdminFixture.start()
    const countAccepted = async (hostOf: (at: number) => string) => {
      const alterations = Array.from({ length: 101 }, (_, at) => {
        const entity: Entity = [['ip', hostOf(at)]]
        return [entity, [['connection_creation_rate', 1]]] as const
      })
      return (await alter(fixture, alterations)).filter(([code]) => code === NONE).length
    }
    expect([await countAccepted((at) => `host${at}`), await countAccepted((at) => `10.0.0.${at}`)]).toEqual([
      100, 101,
    ])
  })

  it.each<readonly [string, Filter]>([
    ['Invalid empty entity type.', [['']]],
    ['Unsupported entity type foo', [['foo']]],
    ['Unknown match type 3', [['user', 3]]],
    ['Request specified MATCH_TYPE_EXACT, but set match string to null.', [['user', 0]]],
    ['Request specified MATCH_TYPE_DEFAULT, but also specified a match string.', [['user', 1, 'a']]],
    ['Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.', [['user', 2, 'a']]],
    ['Entity type user cannot appear more than once in the filter.', [['user'], ['user']]],
    [
      'Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.',
      [['ip'], ['user']],
    ],
  ])('reject an invalid filter: %s', async (message, filter) => {
    const code = message.startsWith('Unsupported') ? UNSUPPORTED_VERSION : INVALID_REQUEST
    expect(await describeQuotas(await AdminFixture.start(), filter)).toEqual([code, message])
  })
})
