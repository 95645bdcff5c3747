import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ServedApis } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { advertisedFeaturesOf } from './features.ts'

const software = { clientSoftwareName: 'a.client-1', clientSoftwareVersion: '1.2.3' }

/** Metadata of a cluster that predates feature levels. */
const NO_LEVELS = { levels: new Map(), levelsEpoch: 0 }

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

  const supportedMetadata = { name: 'metadata.version', minVersion: 25, maxVersion: 25 }
  const finalizedMetadata = { name: 'metadata.version', minVersionLevel: 25, maxVersionLevel: 25 }

  it('A3: advertises no feature whose APIs are not served', async () => {
    const fixture = await AdminFixture.start()
    expect(await fixture.call('ApiVersions', 3, software)).toMatchObject({
      supportedFeatures: [supportedMetadata],
      finalizedFeatures: [
        finalizedMetadata,
        { name: 'millrace.version', maxVersionLevel: 3, minVersionLevel: 3 },
      ],
      finalizedFeaturesEpoch: 1,
      zkMigrationReady: false,
    })
    expect(advertisedFeaturesOf([], 3, NO_LEVELS)).toMatchObject({
      finalizedFeatures: [finalizedMetadata],
      finalizedFeaturesEpoch: 0,
    })
  })

  it('A3: G8: advertises transaction.version 2, but only as finalized before version 4', () => {
    const { advertised } = new ServedApis(['Produce', 'AddPartitionsToTxn', 'EndTxn', 'TxnOffsetCommit'])
    const finalizedFeatures = [
      finalizedMetadata,
      { name: 'transaction.version', maxVersionLevel: 2, minVersionLevel: 2 },
    ]
    expect(advertisedFeaturesOf(advertised, 3, NO_LEVELS)).toEqual({
      supportedFeatures: [supportedMetadata],
      finalizedFeatures,
      finalizedFeaturesEpoch: 0,
    })
    expect(advertisedFeaturesOf(advertised, 4, NO_LEVELS)).toMatchObject({
      supportedFeatures: [
        supportedMetadata,
        { name: 'millrace.version', minVersion: 0, maxVersion: 3 },
        { name: 'transaction.version', minVersion: 0, maxVersion: 2 },
      ],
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
