import { OptionsError } from '../../../base/options.ts'
import { withPemLineBreaks } from '../../../base/pem.ts'
import type { TlsOptions } from '../../../kafka-client/connection/client-security.ts'
import { readSettingsFile } from '../io/read-file.ts'

type Properties = ReadonlyMap<string, string>

const PEM_PREFIX = '-----BEGIN '
/** The magic number at the start of a Java KeyStore (JKS) file. */
const JKS_MAGIC = 0xfeedfeed

/**
 * Loads the trusted CAs from `ssl.truststore.*` (Java) or `ssl.ca.*` (librdkafka). If neither is set, Node's
 * default CAs apply.
 * @throws OptionsError if the truststore is not in PEM format
 */
export function loadClientTrustStore(properties: Properties): Pick<TlsOptions, 'ca'> {
  const inlinePem = properties.get('ssl.truststore.certificates') ?? properties.get('ssl.ca.pem')
  if (inlinePem !== undefined) return { ca: withPemLineBreaks(inlinePem) }
  const path = properties.get('ssl.truststore.location') ?? properties.get('ssl.ca.location')
  if (path === undefined || path === 'probe') return {}
  const ca = String(readSettingsFile(path))
  if (ca.includes(PEM_PREFIX)) return { ca }
  throw new OptionsError([
    `truststore ${path} is not in PEM format; convert it with 'keytool -exportcert -rfc -keystore ${path} -alias NAME > ca.pem' ('keytool -list' shows the aliases)`,
  ])
}

/**
 * Loads the client certificate and private key from `ssl.keystore.*` (Java), or from `ssl.certificate.*` and
 * `ssl.key.*` (librdkafka). Supports PEM and PKCS #12.
 * @throws OptionsError if the keystore is JKS, or if only one of certificate and key is set
 */
export function loadClientKeyStore(
  properties: Properties,
): Pick<TlsOptions, 'cert' | 'key' | 'passphrase' | 'pfx'> {
  const password = properties.get('ssl.key.password')
  const passphrase = password === undefined ? {} : { passphrase: password }
  const path = properties.get('ssl.keystore.location')
  if (path !== undefined) {
    const store = readSettingsFile(path)
    if (store.includes(PEM_PREFIX)) return { cert: store, key: store, ...passphrase }
    if (store.length >= 4 && store.readUInt32BE() === JKS_MAGIC)
      throw new OptionsError([
        `${path} is a JKS keystore, which is not supported; convert it with 'keytool -importkeystore -srckeystore ${path} -destkeystore client.p12 -deststoretype PKCS12'`,
      ])
    return { pfx: store, passphrase: properties.get('ssl.keystore.password') ?? password ?? '' }
  }
  const readInlineOrFile = (value: string, location: string): string | Buffer | undefined =>
    properties.get(value) ??
    (properties.has(location) ? readSettingsFile(properties.get(location)!) : undefined)
  const cert =
    properties.get('ssl.keystore.certificate.chain') ??
    readInlineOrFile('ssl.certificate.pem', 'ssl.certificate.location')
  const key = properties.get('ssl.keystore.key') ?? readInlineOrFile('ssl.key.pem', 'ssl.key.location')
  if (cert === undefined && key === undefined) return {}
  if (cert === undefined || key === undefined)
    throw new OptionsError([
      `the client TLS settings have ${cert === undefined ? 'a private key but no certificate' : 'a certificate but no private key'}; set both`,
    ])
  const restore = (pem: string | Buffer) => (typeof pem === 'string' ? withPemLineBreaks(pem) : pem)
  return { cert: restore(cert), key: restore(key), ...passphrase }
}
