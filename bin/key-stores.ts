import { OptionsError } from '../src/base/options.ts'
import type { TlsOptions } from '../src/client/client-security.ts'

type Properties = ReadonlyMap<string, string>

const PEM = '-----BEGIN '
/** The first four bytes of Java's own format. */
const JKS_MAGIC = 0xfeedfeed

/**
 * The authorities that client properties name: `ssl.truststore.*` of Java's clients, `ssl.ca.*` of librdkafka; none: those that Node
 * knows. Throws OptionsError where they are not PEM.
 */
export function trustStoreOf(
  properties: Properties,
  textOf: (path: string) => string,
): Pick<TlsOptions, 'ca'> {
  const given = properties.get('ssl.truststore.certificates') ?? properties.get('ssl.ca.pem')
  if (given !== undefined) return { ca: given }
  const path = properties.get('ssl.truststore.location') ?? properties.get('ssl.ca.location')
  if (path === undefined || path === 'probe') return {}
  const ca = textOf(path)
  if (ca.includes(PEM)) return { ca }
  throw new OptionsError([
    `truststore ${path} is not in PEM format; convert it with 'keytool -exportcert -rfc -keystore ${path} -alias NAME > ca.pem' ('keytool -list' shows the aliases)`,
  ])
}

/**
 * The certificate of a client and its key: `ssl.keystore.*` of Java's clients, `ssl.certificate.*` and `ssl.key.*` of librdkafka. Throws
 * OptionsError where they are neither PEM nor PKCS12.
 */
export function keyStoreOf(
  properties: Properties,
  bytesOf: (path: string) => Buffer,
): Pick<TlsOptions, 'cert' | 'key' | 'passphrase' | 'pfx'> {
  const password = properties.get('ssl.key.password')
  const passphrase = password === undefined ? {} : { passphrase: password }
  const path = properties.get('ssl.keystore.location')
  if (path !== undefined) {
    const store = bytesOf(path)
    if (store.includes(PEM)) return { cert: store, key: store, ...passphrase }
    if (store.length >= 4 && store.readUInt32BE() === JKS_MAGIC)
      throw new OptionsError([
        `${path} is a JKS keystore, which is not supported; convert it with 'keytool -importkeystore -srckeystore ${path} -destkeystore client.p12 -deststoretype PKCS12'`,
      ])
    return { pfx: store, passphrase: properties.get('ssl.keystore.password') ?? password ?? '' }
  }
  const partOf = (value: string, location: string): string | Buffer | undefined =>
    properties.get(value) ?? (properties.has(location) ? bytesOf(properties.get(location)!) : undefined)
  const cert =
    properties.get('ssl.keystore.certificate.chain') ??
    partOf('ssl.certificate.pem', 'ssl.certificate.location')
  const key = properties.get('ssl.keystore.key') ?? partOf('ssl.key.pem', 'ssl.key.location')
  if (cert === undefined && key === undefined) return {}
  if (cert === undefined || key === undefined)
    throw new OptionsError([
      `the client TLS settings have ${cert === undefined ? 'a private key but no certificate' : 'a certificate but no private key'}; set both`,
    ])
  return { cert, key, ...passphrase }
}
