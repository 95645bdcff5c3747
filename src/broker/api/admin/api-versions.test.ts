import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ServedApis } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { advertisedFeaturesOf } from './features.ts'

const software = { clientSoftwareName: 'a.client-1', clientSoftwareVersion: '1.2.3' }

const NEW_CLUSTER_LEVELS = { levels: new Map([['millrace.version', 2]]), levelsEpoch: 0 }

describe('ApiVersions', () => {
  it('A13: advertises exactly the served APIs at every version', async () => {
    const fixture = await AdminFixture.start()
    for (let version = 0; version <= 4; version++) {
      const { errorCode, apiKeys } = await fixture.call('ApiVersions', version, software)
      expect(errorCode).toBe(0)
      expect(apiKeys.map(({ apiKey }) => apiKey)).toEqual([0, 1, 3, 18])
    }
  })

  it('A4: advertises Produce from version 0', async () => {
    const fixture = await AdminFixture.start()
    const { apiKeys } = await fixture.call('ApiVersions', 0, software)
    expect(apiKeys.find(({ apiKey }) => apiKey === 0)).toEqual({ apiKey: 0, minVersion: 0, maxVersion: 13 })
  })

  const alwaysSupported = [
    { name: 'metadata.version', minVersion: 25, maxVersion: 25 },
    { name: 'millrace.version', minVersion: 1, maxVersion: 2 },
  ]
  const alwaysFinalized = [
    { name: 'metadata.version', minVersionLevel: 25, maxVersionLevel: 25 },
    { name: 'millrace.version', minVersionLevel: 2, maxVersionLevel: 2 },
  ]

  it('A3: advertises no feature whose APIs are not served', async () => {
    const fixture = await AdminFixture.start()
    expect(await fixture.call('ApiVersions', 3, software)).toMatchObject({
      supportedFeatures: alwaysSupported,
      finalizedFeatures: alwaysFinalized,
      finalizedFeaturesEpoch: 1,
      zkMigrationReady: false,
    })
    expect(advertisedFeaturesOf([], 3, NEW_CLUSTER_LEVELS)).toMatchObject({
      finalizedFeatures: alwaysFinalized,
      finalizedFeaturesEpoch: 0,
    })
  })

  it('A3: G8: advertises transaction.version 2, but only as finalized before version 4', () => {
    const { advertised } = new ServedApis(['Produce', 'AddPartitionsToTxn', 'EndTxn', 'TxnOffsetCommit'])
    const finalizedFeatures = [
      ...alwaysFinalized,
      { name: 'transaction.version', maxVersionLevel: 2, minVersionLevel: 2 },
    ]
    expect(advertisedFeaturesOf(advertised, 3, NEW_CLUSTER_LEVELS)).toEqual({
      supportedFeatures: alwaysSupported,
      finalizedFeatures,
      finalizedFeaturesEpoch: 0,
    })
    expect(advertisedFeaturesOf(advertised, 4, NEW_CLUSTER_LEVELS)).toMatchObject({
      supportedFeatures: [...alwaysSupported, { name: 'transaction.version', minVersion: 0, maxVersion: 2 }],
      finalizedFeatures,
    })
  })

  it('A11: rejects an invalid client software name or version from version 3', async () => {
    const fixture = await AdminFixture.start()
    for (const text of ['', '-a', 'a-', '.a', 'a b', 'ü', 'a\n', 'a'.repeat(1001)]) {
      const wrong = [
        { ...software, clientSoftwareName: text },
        { ...software, clientSoftwareVersion: text },
      ]
      for (const request of wrong)
        expect(await fixture.call('ApiVersions', 3, request), text).toMatchObject({
          errorCode: ERROR_CODES.INVALID_REQUEST,
          apiKeys: [],
        })
    }
    expect(fixture.connection.clientSoftwareName).toBe('unknown')
  })

  it('stores the client software name and version on the connection', async () => {
    const fixture = await AdminFixture.start()
    await fixture.call('ApiVersions', 4, software)
    expect(fixture.connection).toMatchObject(software)
  })
})
