import { once } from 'node:events'
import { connect, createSecureContext, createServer } from 'node:tls'
import { systemEnvironment } from '../../src/base/environment.ts'
import { tryOrNull } from '../../src/base/errors.ts'
import { boundPort } from '../../src/base/node-network.ts'
import type { CertificateWithKey } from '../../src/cli/security/certificates.ts'
import { TlsError } from '../../src/security/tls/tls-options.ts'
import { TlsTerminator } from '../../src/security/tls/tls-terminator.ts'
import { allListenerSettings, greet, LISTENERS } from '../support/brokers/all-listeners.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { der, identified, issueRawCertificate, TAG } from '../support/data/der-certificates.ts'
import { inlineStore, type TlsMaterial, tlsMaterial, tlsOptions } from '../support/data/tls-material.ts'
import { recordingLogger } from '../support/fakes/recording-logger.ts'
import type { Random } from './random.ts'
import { checkNoExceptionLogged, type FuzzInputs, type FuzzTarget } from './target.ts'

const TEXTS = [
  '',
  'alice',
  'a\0b',
  'a\nCN=admin',
  'a, URI:b',
  '"',
  '\\',
  'Zoë',
  '__proto__',
  'spiffe://a/b',
  'x'.repeat(5000),
]
/** Common name, organization, email address and an unknown attribute. */
const ATTRIBUTES = ['550403', '55040a', '2a864886f70d010901', '2a0304']
/** The tags of all ASN.1 string types that a name can use, and of two other types. */
const STRING_TAGS = [TAG.utf8, TAG.utf8, 19, 20, 22, 28, 30, TAG.bits, TAG.sequence]
const NAME_TAGS = [TAG.uri, TAG.dns, TAG.ip, 0x81, 0x88, 0xa0, 0xa3, 0xa4]
const TIMES = ['99991231235959Z', '20210101000000Z', '00000101000000Z', '21000230000000Z', '', 'never']

/**
 * Presents unusual and damaged certificates, signed by the trusted CA, to every listener. Also loads them as a
 * broker's own certificate, and presents them to a broker that connects to its peer.
 */
export class CertificatesTarget implements FuzzTarget {
  readonly name = 'certificates'
  readonly weight = 1
  readonly #log = recordingLogger('error')
  #material: TlsMaterial | null = null
  #broker: MemoryBroker | null = null

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    this.#material ??= await tlsMaterial()
    const hostile = hostileCertificate(random, this.#material)
    inputs.set('certificate', Buffer.from(hostile.certificate))
    const outcome = random.chance(0.3)
      ? await this.#useAsBroker(hostile)
      : await this.#useAsClient(hostile, random)
    checkNoExceptionLogged(this.#log.lines.splice(0))
    return outcome
  }

  async #useAsClient({ certificate, key }: CertificateWithKey, random: Random): Promise<string> {
    const secureContext = tryOrNull(() => createSecureContext({ cert: certificate, key }))
    if (secureContext === null) return 'unparsable'
    this.#broker ??= await MemoryBroker.start(allListenerSettings(this.#material!), this.#log)
    const [name, { portOf, greeting }] = random.pick(Object.entries(LISTENERS))
    const socket = connect({
      host: '127.0.0.1',
      port: portOf(this.#broker.broker),
      secureContext,
      rejectUnauthorized: false,
    })
    return `${name} ${await greet(socket, greeting)}`
  }

  async #useAsBroker(hostile: CertificateWithKey): Promise<string> {
    const options = tlsOptions({
      ...inlineStore(hostile),
      'ssl.client.auth': 'required',
      'ssl.truststore.certificates': this.#material!.authority.certificate,
    })
    const terminator = await TlsTerminator.open({
      name: 'PEER',
      options,
      environment: systemEnvironment,
      logger: this.#log.logger,
    }).catch((error) => {
      if (!(error instanceof TlsError)) throw error
    })
    if (!terminator) return 'keystore rejected'
    const peer = createServer({ cert: hostile.certificate, key: hostile.key }, (socket) =>
      socket
        .on('error', () => {})
        .resume()
        .end('hello'),
    )
    await once(peer.listen(0, '127.0.0.1'), 'listening')
    const outcome = await greet(terminator.dial({ host: '127.0.0.1', port: boundPort(peer) }), 'hello')
    terminator.close()
    peer.close()
    return `dial ${outcome}`
  }

  async close(): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    await broker?.stop()
  }
}

function hostileCertificate(random: Random, material: TlsMaterial): CertificateWithKey {
  const some = (create: () => Buffer) => Array.from({ length: random.below(3) }, create)
  const value = (tags: readonly number[]) =>
    der(random.pick(tags), random.chance(0.8) ? random.pick(TEXTS) : random.bytes(random.below(20)))
  return issueRawCertificate(material, {
    subject: some(() => der(TAG.set, ...some(() => identified(random.pick(ATTRIBUTES), value(STRING_TAGS))))),
    alternativeNames: some(() => value(NAME_TAGS)),
    ...(random.chance(0.2) && { notAfter: random.pick(TIMES) }),
    edit(unsigned) {
      while (random.chance(0.2)) unsigned[random.below(unsigned.length)] = random.below(256)
      return unsigned
    },
  })
}
