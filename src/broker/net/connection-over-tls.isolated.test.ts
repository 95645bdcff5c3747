import { inlineStore, tlsMaterial, tlsOptions } from '../../../test/support/data/tls-material.ts'
import { fixtureDefaults } from '../../../test/support/fixtures/net-fixture.ts'
import { silentLogger } from '../../base/logger.ts'
import { TlsTerminator } from '../../security/tls/tls-terminator.ts'

/** Reruns the connection tests over TLS. */
const { authority, server } = await tlsMaterial()
const options = tlsOptions(inlineStore(server))
fixtureDefaults.encryption = {
  async open(environment) {
    const terminator = await TlsTerminator.open({ name: 'SSL', options, environment, logger: silentLogger })
    terminator.close()
    return terminator
  },
  client: { ca: authority.certificate },
}
await import('./connection.test.ts')
await import('./connection-frames.test.ts')
await import('./hostile-input.test.ts')
await import('./unread-response-limiter.test.ts')
await import('./waiting-requests.test.ts')
