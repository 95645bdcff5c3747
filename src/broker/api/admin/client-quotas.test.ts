import { describe, expect, it } from 'vitest'
import { AdminRig } from '../../../../test/support/admin-rig.ts'
import { MemoryMachineLog } from '../../../../test/support/memory-machine-log.ts'
import { advanceUntilSettled } from '../../../../test/support/turns.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { QUOTA_ENTITIES_MAX } from '../../metadata/metadata-machine.ts'

const { NONE, INVALID_REQUEST, POLICY_VIOLATION, UNSUPPORTED_VERSION } = ERROR_CODES
const RATE = 'producer_byte_rate'

type Entity = readonly (readonly [entityType: string, entityName: string | null])[]
/** null takes a quota away. */
type Quotas = readonly (readonly [key: string, value: number | null])[]
type Filter = readonly (readonly [entityType: string, matchType?: number, match?: string | null])[]

const USER: Entity = [['user', 'qv']]

async function alter(rig: AdminRig, all: readonly (readonly [Entity, Quotas])[], validateOnly = false) {
  const entries = all.map(([entity, quotas]) => ({
    entity: entity.map(([entityType, entityName]) => ({ entityType, entityName })),
    ops: quotas.map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
  }))
  const asked = rig.ask('AlterClientQuotas', 1, { entries, validateOnly })
  const answer = await advanceUntilSettled(rig.environment, asked)
  expect(answer.entries.map(({ entity }) => entity)).toEqual(entries.map(({ entity }) => entity))
  return answer.entries.map(({ errorCode, errorMessage }) => [errorCode, errorMessage])
}

async function find(rig: AdminRig, filter: Filter = [], strict = false) {
  const components = filter.map(([entityType, matchType = 2, match = null]) => ({
    entityType,
    matchType,
    match,
  }))
  const { errorCode, errorMessage, entries } = await rig.ask('DescribeClientQuotas', 1, {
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
  it('are kept, found by their clients, and taken away', async () => {
    const rig = await AdminRig.start()
    const both: Entity = [
      ['client-id', null],
      ['user', 'a'],
    ]
    const ip: Entity = [['ip', '10.0.0.1']]
    const given = [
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
    expect(await alter(rig, given, true)).toEqual(given.map(() => [NONE, null]))
    expect(await find(rig)).toEqual([])
    expect(await alter(rig, given)).toEqual(given.map(() => [NONE, null]))
    const told = {
      both: ['user=a,client-id=null', { request_percentage: 12.5 }],
      user: ['user=qv', { [RATE]: 1e15, controller_mutation_rate: 0.1 }],
      ip: ['ip=10.0.0.1', { connection_creation_rate: 5 }],
    }
    expect(await find(rig)).toEqual([told.both, told.user, told.ip])
    expect(await find(rig, [], true)).toEqual([])
    expect(await find(rig, [['user']])).toEqual([told.both, told.user])
    expect(await find(rig, [['user']], true)).toEqual([told.user])
    expect(await find(rig, [['user', 0, 'qv']])).toEqual([told.user])
    expect(await find(rig, [['client-id', 1]])).toEqual([told.both])
    expect(await find(rig, [['client-id', 0, 'null']])).toEqual([])

    const again = await AdminRig.start({}, new MemoryMachineLog({ batches: rig.log.batches }))
    expect(await find(again)).toEqual([told.both, told.user, told.ip])
    const without = [
      [RATE, null],
      ['controller_mutation_rate', null],
      ['no such', null],
    ] as const
    expect(await alter(rig, [[USER, without]])).toEqual([[NONE, null]])
    expect(await find(rig, [['user']])).toEqual([told.both])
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
  ])('are refused in Kafka’s words: %s', async (message, entity, quotas) => {
    const rig = await AdminRig.start()
    expect(await alter(rig, [[entity, quotas]])).toEqual([[INVALID_REQUEST, message]])
    expect(await find(rig)).toEqual([])
  })

  it('stay as they are where a request names them twice, and are bounded', async () => {
    const rig = await AdminRig.start()
    const set: Quotas = [[RATE, 1]]
    const twice = [INVALID_REQUEST, 'Ignoring duplicate entity ClientQuotaEntity(entries={user=qv})']
    const none = [['user', 'b']] as const
    expect(
      await alter(rig, [
        [USER, set],
        [none, []],
        [USER, []],
      ]),
    ).toEqual([twice, [NONE, null], twice])
    expect(await find(rig)).toEqual([])
    const many = Array.from(
      { length: QUOTA_ENTITIES_MAX + 1 },
      (_, at) => [[['user', `u${at}`]], set] as const,
    )
    const codes = async (all: typeof many) => new Set((await alter(rig, all)).map(([code]) => code))
    expect(await codes(many)).toEqual(new Set([POLICY_VIOLATION]))
    expect(await codes(many.slice(1))).toEqual(new Set([NONE]))
    expect(await codes(many.slice(0, 1))).toEqual(new Set([POLICY_VIOLATION]))
  })

  it('are given to a bounded number of hosts by name at a time, and to any number of addresses', async () => {
    const rig = await AdminRig.start()
    const given = async (hostOf: (at: number) => string) => {
      const all = Array.from({ length: 101 }, (_, at) => {
        const entity: Entity = [['ip', hostOf(at)]]
        return [entity, [['connection_creation_rate', 1]]] as const
      })
      return (await alter(rig, all)).filter(([code]) => code === NONE).length
    }
    expect([await given((at) => `host${at}`), await given((at) => `10.0.0.${at}`)]).toEqual([100, 101])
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
  ])('are not looked for by a filter that says nothing: %s', async (message, filter) => {
    const code = message.startsWith('Unsupported') ? UNSUPPORTED_VERSION : INVALID_REQUEST
    expect(await find(await AdminRig.start(), filter)).toEqual([code, message])
  })
})
