import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, it } from 'vitest'
import { inlineStore, tlsMaterial, tlsOptions } from '../../../test/support/data/tls-material.ts'
import { startNetFixture } from '../../../test/support/fixtures/net-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { TlsTerminator } from '../../security/tls/tls-terminator.ts'

it('a pending TLS handshake counts towards max.connections and closes with the listener', async () => {
  const environment = new ManualEnvironment()
  const options = tlsOptions(inlineStore((await tlsMaterial()).server))
  const encryption = await TlsTerminator.open({ name: 'SSL', options, environment, logger: silentLogger })
  const { listener, lines } = await startNetFixture({}, { environment, encryption, connectionsMax: 1 })
  const silent = connect(listener.port, '127.0.0.1')
  await until(() => listener.traffic.acceptedCount === 1)
  const rejected = connect(listener.port, '127.0.0.1').on('error', () => {})
  await once(rejected.resume(), 'close')
  expect(lines.at(-1)).toContain('max.connections reached')
  const closed = once(silent.resume(), 'close')
  await listener.close(0)
  await closed
  expect(listener.connectionCount).toBe(0)
})
