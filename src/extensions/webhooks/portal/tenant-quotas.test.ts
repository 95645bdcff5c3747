import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { TenantQuotas } from './tenant-quotas.ts'

it("limits one tenant's replayed messages per hour", () => {
  const environment = new ManualEnvironment()
  const quotas = new TenantQuotas(environment)
  quotas.spend('ann', 'replayed', 9_000)
  environment.advance(3_500_000)
  expect(() => quotas.spend('ann', 'replayed', 1_001)).toThrow()
  quotas.spend('ann', 'replayed', 1_000)
  quotas.spend('bob', 'replayed', 10_000)
  environment.advance(100_000)
  quotas.spend('ann', 'replayed', 10_000)
})

it('rejects concurrent searches once the earlier ones have used up the time', async () => {
  const environment = new ManualEnvironment()
  const quotas = new TenantQuotas(environment)
  const search = (tenant: string) => quotas.search(tenant, async () => environment.advance(11_000))
  const results = await Promise.allSettled([search('ann'), search('ann'), search('ann')])
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected'])
  await search('bob')
})
