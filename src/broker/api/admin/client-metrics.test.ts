import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { CLIENT_METRICS_MAX } from '../../metadata/metadata-machine.ts'

const { NONE, INVALID_CONFIG, INVALID_REQUEST, POLICY_VIOLATION } = ERROR_CODES
const CLIENT_METRICS = 16
const SET = 0
const DELETE = 1
type Change = readonly [name: string, operation: number, value: string | null]

async function alter(fixture: AdminFixture, resourceName: string, ...changes: Change[]): Promise<number> {
  const configs = changes.map(([name, configOperation, value]) => ({ name, configOperation, value }))
  const resources = [{ resourceType: CLIENT_METRICS, resourceName, configs }]
  const response = await fixture.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  return response.responses[0]!.errorCode
}

async function describeSubscription(fixture: AdminFixture, resourceName: string) {
  const { results } = await fixture.call('DescribeConfigs', 4, {
    resources: [{ resourceType: CLIENT_METRICS, resourceName, configurationKeys: null }],
    includeSynonyms: true,
    includeDocumentation: false,
  })
  const { errorCode, configs } = results[0]!
  return { errorCode, configs: configs.map((one) => [one.name, one.value, one.configSource, one.configType]) }
}

async function listSubscriptions(fixture: AdminFixture, version: number): Promise<string[]> {
  const resourceTypes = version === 0 ? [] : [CLIENT_METRICS]
  const { configResources } = await fixture.call('ListConfigResources', version, { resourceTypes })
  return configResources.map(({ resourceName }) => resourceName)
}

describe('client metrics subscriptions', () => {
  it('can be stored, described, listed and deleted', async () => {
    const fixture = await AdminFixture.start()
    const patterns = 'client_id=a.*,client_source_port=1'
    expect(await alter(fixture, 'm', ['interval.ms', SET, '10000'], ['match', SET, patterns])).toBe(NONE)
    expect(await describeSubscription(fixture, 'm')).toEqual({
      errorCode: NONE,
      configs: [
        ['interval.ms', '10000', 7, 3],
        ['metrics', '', 5, 7],
        ['match', patterns, 7, 7],
      ],
    })
    expect([await listSubscriptions(fixture, 0), await listSubscriptions(fixture, 1)]).toEqual([['m'], ['m']])
    const { metadata } = await AdminFixture.start({}, new MemoryMachineLog({ batches: fixture.log.batches }))
    expect([...metadata.image.clientMetrics.keys()]).toEqual(['m'])
    expect(await alter(fixture, 'm', ['interval.ms', DELETE, null], ['match', DELETE, null])).toBe(NONE)
    expect(await listSubscriptions(fixture, 1)).toEqual([])
  })

  it('are described with defaults if they do not exist', async () => {
    const fixture = await AdminFixture.start()
    const { configs } = await describeSubscription(fixture, 'nope')
    expect(configs.map(([name, value, source]) => [name, value, source])).toEqual([
      ['interval.ms', '300000', 5],
      ['metrics', '', 5],
      ['match', '', 5],
    ])
    expect((await describeSubscription(fixture, '')).errorCode).toBe(INVALID_REQUEST)
  })

  it('reject invalid configs', async () => {
    const fixture = await AdminFixture.start()
    const set = (name: string, value: string | null) => alter(fixture, 'm', [name, SET, value])
    for (const value of ['100', '3600000']) expect(await set('interval.ms', value)).toBe(NONE)
    for (const value of ['99', '3600001']) expect(await set('interval.ms', value)).toBe(INVALID_REQUEST)
    for (const value of ['x', '']) expect(await set('interval.ms', value)).toBe(INVALID_CONFIG)
    for (const value of ['', '*', 'org.apache.kafka.producer.,a'])
      expect(await set('metrics', value)).toBe(NONE)
    for (const value of ['', 'client_id=a, client_software_name=b.*'])
      expect(await set('match', value)).toBe(NONE)
    for (const value of ['a', 'nope=a', 'client_id', 'client_id=', '=a', 'client_id=['])
      expect(await set('match', value)).toBe(INVALID_CONFIG)
    expect(await set('nope', '1')).toBe(INVALID_REQUEST)
    expect(await set('interval.ms', null)).toBe(INVALID_REQUEST)
    expect(await alter(fixture, 'm', ['nope', DELETE, null])).toBe(NONE)
    expect(await alter(fixture, '', ['interval.ms', SET, '1000'])).toBe(INVALID_REQUEST)
  })

  it('are limited in number', async () => {
    const fixture = await AdminFixture.start()
    for (let count = 0; count < CLIENT_METRICS_MAX; count++)
      await alter(fixture, `m${count}`, ['metrics', SET, 'a'])
    expect(await alter(fixture, 'one more', ['metrics', SET, 'a'])).toBe(POLICY_VIOLATION)
    expect(await alter(fixture, 'm0', ['metrics', SET, 'b'])).toBe(NONE)
  })
})
