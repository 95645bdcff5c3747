import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../test/support/fixtures/admin-fixture.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { dynamicOption } from './dynamic-option.ts'
import { MetadataState } from './metadata-image.ts'

async function set(fixture: AdminFixture, broker: string, value: string | null): Promise<void> {
  const operation = value === null ? 'delete' : 'set'
  await fixture.metadata.submit({
    kind: 'alter-configs',
    alterations: [
      {
        resource: 'broker',
        name: broker,
        replace: false,
        changes: [{ name: 'producer.id.expiration.ms', operation, value }],
      },
    ],
    validateOnly: false,
  })
}

describe('a dynamic numeric option', () => {
  it('uses the per-broker value, then the cluster-wide value, then the static value', async () => {
    const settings = { 'producer.id.expiration.ms': '1000' }
    const fixture = await AdminFixture.start(settings)
    const current = dynamicOption('producer.id.expiration.ms', BrokerOptions.from(settings), fixture.metadata)
    expect(current()).toBe(1000)
    await set(fixture, '', '2000')
    expect(current()).toBe(2000)
    await set(fixture, '1', '3000')
    expect(current()).toBe(3000)
    await set(fixture, '', null)
    expect(current()).toBe(3000)
    await set(fixture, '1', null)
    expect(current()).toBe(1000)
  })
})

describe('the cached dynamic configs', () => {
  it('are replaced when the state is copied from another state', () => {
    const configs: [string, string][] = [['producer.id.expiration.ms', '2000']]
    const state = new MetadataState('cluster', 1)
    state.apply({ kind: 'configs-checkpoint', resource: 'broker', name: '1', configs })
    expect(state.dynamicConfigs).toEqual({ broker: new Map(configs), cluster: new Map() })
    const other = new MetadataState('cluster', 1)
    other.apply({ kind: 'configs-checkpoint', resource: 'broker', name: '', configs })
    state.copyFrom(other)
    expect(state.dynamicConfigs).toEqual({ broker: new Map(), cluster: new Map(configs) })
  })
})
