import { describe, expect, it, vi } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { ConnectionInfo, RequestContext } from '../handler.ts'
import { ClientQuotas } from './client-quotas.ts'
import { ConnectionQuotas } from './connection-quotas.ts'
import { encodeQuotaEntity, type QuotaEntityType } from './quota-entity.ts'

const WINDOWS = { burstSeconds: 10, windowSeconds: 1, mutationBurstSeconds: 10 }

function createFixture() {
  const environment = new ManualEnvironment()
  const table = new Map<string, ReadonlyMap<string, string>>()
  const quotas = new ClientQuotas(table, WINDOWS, environment)
  const set = (
    name: string,
    value: number,
    kind: QuotaEntityType = 'client-id',
    entityName: string | null = null,
  ) => {
    table.set(encodeQuotaEntity(new Map([[kind, entityName]])), new Map([[name, String(value)]]))
    quotas.onQuotasChanged()
  }
  return { environment, table, quotas, set }
}

function requestOf(clientId: string | null = 'c'): RequestContext {
  return { clientId, connection: { principal: ANONYMOUS } as ConnectionInfo } as RequestContext
}

describe('client quotas', () => {
  it('are inactive if none is configured', () => {
    const { quotas, set, table } = createFixture()
    expect(quotas.isActive).toBe(false)
    set('producer_byte_rate', 1)
    expect(quotas.isActive).toBe(true)
    table.clear()
    quotas.onQuotasChanged()
    expect([quotas.isActive, quotas.recordAndGetThrottleMs(requestOf(), 'Produce', 1e9)]).toEqual([false, 0])
  })

  it('throttle a client that exceeds request_percentage for at most one window', () => {
    const { environment, quotas, set } = createFixture()
    set('request_percentage', 1)
    const request = requestOf()
    // The burst allowance is 1% of 10 s.
    quotas.recordRequestTime(request, 'Metadata', 100)
    expect(quotas.recordAndGetThrottleMs(request, 'Metadata', 50)).toBe(0)
    quotas.recordRequestTime(request, 'Metadata', 5)
    expect(quotas.recordAndGetThrottleMs(request, 'Metadata', 50)).toBe(500)
    quotas.recordRequestTime(request, 'Fetch', 1000)
    expect(quotas.recordAndGetThrottleMs(request, 'Fetch', 50)).toBe(1000)
    environment.advance(1000)
    expect(quotas.recordAndGetThrottleMs(request, 'Metadata', 50)).toBe(0)
  })

  it('keep very long client IDs apart without using them as map keys, which would collide', () => {
    const { quotas, set } = createFixture()
    set('producer_byte_rate', 100)
    const produce = (suffix: string) =>
      quotas.recordAndGetThrottleMs(requestOf('c'.repeat(17_000) + suffix), 'Produce', 1000)
    const mapSet = vi.spyOn(Map.prototype, 'set')
    const throttles = ['a', 'b'].map(produce)
    const longKeys = mapSet.mock.calls.filter(([key]) => typeof key === 'string' && key.length > 16_000)
    mapSet.mockRestore()
    expect(longKeys).toHaveLength(0)
    expect([...throttles, produce('a')]).toEqual([0, 0, 10_000])
  })

  it('exempt Heartbeat and OffsetCommit from request_percentage', () => {
    const { quotas, set } = createFixture()
    set('request_percentage', 1)
    const request = requestOf()
    quotas.recordRequestTime(request, 'Heartbeat', 1e6)
    expect(quotas.recordAndGetThrottleMs(request, 'Metadata', 50)).toBe(0)
    quotas.recordRequestTime(request, 'Metadata', 1e6)
    for (const api of ['Heartbeat', 'OffsetCommit'] as const)
      expect(quotas.recordAndGetThrottleMs(request, api, 50)).toBe(0)
  })

  it('apply changes at once and preserve recorded usage', () => {
    const { quotas, set } = createFixture()
    set('producer_byte_rate', 100)
    const request = requestOf()
    expect(quotas.recordAndGetThrottleMs(request, 'Produce', 2000)).toBe(10_000)
    set('producer_byte_rate', 1000)
    // The bucket now holds 10,000 bytes, of which 2,000 are used.
    expect(quotas.recordAndGetThrottleMs(request, 'Produce', 8000)).toBe(0)
    expect(quotas.recordAndGetThrottleMs(request, 'Produce', 1000)).toBe(1000)
  })

  it('are shared by connections with the same client id only', () => {
    const { quotas, set } = createFixture()
    set('producer_byte_rate', 10)
    expect(quotas.recordAndGetThrottleMs(requestOf('a'), 'Produce', 110)).toBe(1000)
    expect(quotas.recordAndGetThrottleMs(requestOf('a'), 'Produce', 10)).toBe(2000)
    expect(quotas.recordAndGetThrottleMs(requestOf('b'), 'Produce', 10)).toBe(0)
    expect(quotas.recordAndGetThrottleMs(requestOf(null), 'Produce', 10)).toBe(0)
  })

  it('apply to any number of clients but limit per-client metrics', () => {
    const { environment, quotas, set } = createFixture()
    set('producer_byte_rate', 1)
    const throttled = requestOf('first')
    quotas.recordAndGetThrottleMs(throttled, 'Produce', 1_000_000)
    for (let at = 0; at < 5000; at++) quotas.recordAndGetThrottleMs(requestOf(`c${at}`), 'Produce', 11)
    environment.advance(11_000)
    for (let at = 0; at < 5000; at++) quotas.recordAndGetThrottleMs(requestOf(`d${at}`), 'Produce', 11)
    expect(quotas.recordAndGetThrottleMs(throttled, 'Produce', 0)).toBe(999_990_000 - 11_000)
    expect(quotas.recordAndGetThrottleMs(requestOf('first'), 'Produce', 0)).toBe(999_990_000 - 11_000)
    const counted = [...quotas.throttles.all]
    expect(counted.length).toBe(101)
    expect(counted[0]).toMatchObject({ quota: 'producer_byte_rate', user: '', clientId: 'first', count: 3 })
    expect(counted.at(-1)).toMatchObject({
      clientId: '__other',
      count: 10_000 - 99,
      totalMs: (10_000 - 99) * 1000,
    })
  })
})

describe('connection rate quotas', () => {
  it('apply by IP address, by host name or by default', async () => {
    const environment = new ManualEnvironment()
    const table = new Map<string, ReadonlyMap<string, string>>()
    const resolve = async (name: string) => (name === 'host' ? ['10.0.0.2'] : [name])
    const quotas = new ConnectionQuotas(table, 10, environment, resolve)
    const set = async (ip: string | null, value: number) => {
      const entity = encodeQuotaEntity(new Map([['ip', ip]]))
      table.set(entity, new Map([['connection_creation_rate', String(value)]]))
      quotas.onQuotaChanged(entity)
      await Promise.resolve()
    }
    const admitted = (host: string) => {
      let count = 0
      while (count < 1000 && quotas.admit(host) === 0) count++
      return count
    }
    expect(admitted('10.0.0.1')).toBe(1000)
    await set('10.0.0.1', 2)
    await set('host', 3)
    expect([admitted('10.0.0.1'), admitted('10.0.0.2'), admitted('10.0.0.3')]).toEqual([20, 30, 1000])
    expect(quotas.admit('10.0.0.1')).toBe(500)
    environment.advance(1000)
    expect(admitted('10.0.0.1')).toBe(2)
    await set(null, 1)
    expect([admitted('10.0.0.3'), admitted('10.0.0.4')]).toEqual([10, 10])
  })
})
