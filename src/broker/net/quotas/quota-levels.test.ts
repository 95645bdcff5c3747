import { describe, expect, it } from 'vitest'
import { encodeQuotaEntity, type QuotaEntityType } from './quota-entity.ts'
import { appliedQuota, quotaLevels } from './quota-levels.ts'

const client = { user: 'u', clientId: 'c' }

/** Quota entities in ascending precedence, each with the `user/clientId` key that shares the quota. */
const LEVELS: readonly (readonly [
  entity: readonly (readonly [QuotaEntityType, string | null])[],
  shared: string,
])[] = [
  [[['client-id', null]], '/c'],
  [[['client-id', 'c']], '/c'],
  [[['user', null]], 'u/'],
  [
    [
      ['user', null],
      ['client-id', null],
    ],
    'u/c',
  ],
  [
    [
      ['user', null],
      ['client-id', 'c'],
    ],
    'u/c',
  ],
  [[['user', 'u']], 'u/'],
  [
    [
      ['user', 'u'],
      ['client-id', null],
    ],
    'u/c',
  ],
  [
    [
      ['user', 'u'],
      ['client-id', 'c'],
    ],
    'u/c',
  ],
]

function tableOf(count: number, name = 'rate') {
  return new Map(
    LEVELS.slice(0, count).map(([entity], at) => [
      encodeQuotaEntity(new Map(entity)),
      new Map([[name, String(at + 1)]]),
    ]),
  )
}

describe('quota precedence', () => {
  it.each(LEVELS.map(([entity, shared], at) => [JSON.stringify(entity), at + 1, shared] as const))(
    'uses %s if no more specific entity has a quota',
    (_, count, shared) => {
      const applied = appliedQuota(quotaLevels(tableOf(count), client), 'rate')!
      expect([applied.value, `${applied.user}/${applied.clientId}`]).toEqual([count, shared])
    },
  )

  it('resolves each quota key independently', () => {
    const table = new Map([...tableOf(8, 'other'), ...tableOf(2)])
    expect(appliedQuota(quotaLevels(table, client), 'rate')?.value).toBe(2)
    expect(appliedQuota(quotaLevels(table, client), 'none')).toBeNull()
  })

  it('ignores the quotas of other clients', () => {
    const table = new Map([[encodeQuotaEntity(new Map([['client-id', 'd']])), new Map([['rate', '1']])]])
    expect(quotaLevels(table, client)).toEqual([])
  })
})
