import { OptionsError } from '../../../base/options.ts'
import { decodePem, isJks, withPemLineBreaks } from '../../../base/pem.ts'
import type { TlsOptions } from '../../../kafka-client/connection/client-security.ts'
import { EXIT_USAGE, usageError } from '../cli-error.ts'
import { readInputFile, readSettingsFile } from '../io/read-file.ts'
import type { ClientProperties, ClientSettingName } from './known-client-settings.ts'

/**
 * Loads the trusted CAs from `ssl.truststore.*` (Java) or `ssl.ca.*` (librdkafka). If neither is set, Node's
 * default CAs apply.
 * @throws OptionsError if the truststore is not in PEM format
 */
export function loadClientTrustStore(properties: ClientProperties): Pick<TlsOptions, 'ca'> {
  const inlinePem = properties.get('ssl.truststore.certificates') ?? properties.get('ssl.ca.pem')
  if (inlinePem !== undefined) return { ca: withPemLineBreaks(inlinePem) }
  const path = properties.get('ssl.truststore.location') ?? properties.get('ssl.ca.location')
  if (path === undefined || path === 'probe') return {}
  const ca = decodePem(readInputFile(path, EXIT_USAGE), path, usageError)
  if (ca !== null) return { ca }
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
  properties: ClientProperties,
): Pick<TlsOptions, 'cert' | 'key' | 'passphrase' | 'pfx'> {
  const password = properties.get('ssl.key.password')
  const passphrase = password === undefined ? {} : { passphrase: password }
  const path = properties.get('ssl.keystore.location')
  if (path !== undefined) {
    const store = readInputFile(path, EXIT_USAGE)
    const pem = decodePem(store, path, usageError)
    if (pem !== null) return { cert: pem, key: pem, ...passphrase }
    if (isJks(store))
      throw new OptionsError([
        `${path} is a JKS keystore, which is not supported; convert it with 'keytool -importkeystore -srckeystore ${path} -destkeystore client.p12 -deststoretype PKCS12'`,
      ])
    return { pfx: store, passphrase: properties.get('ssl.keystore.password') ?? password ?? '' }
  }
  const readInlineOrFile = (value: ClientSettingName, location: ClientSettingName): string | undefined =>
    properties.get(value) ??
    (properties.get(location) === undefined ? undefined : readSettingsFile(properties.get(location)!))
  const cert =
    properties.get('ssl.keystore.certificate.chain') ??
    readInlineOrFile('ssl.certificate.pem', 'ssl.certificate.location')
  const key = properties.get('ssl.keystore.key') ?? readInlineOrFile('ssl.key.pem', 'ssl.key.location')
  if (cert === undefined && key === undefined) return {}
  if (cert === undefined || key === undefined)
    throw new OptionsError([
      `the client TLS settings have ${cert === undefined ? 'a private key but no certificate' : 'a certificate but no private key'}; set both`,
    ])
  return { cert: withPemLineBreaks(cert), key: withPemLineBreaks(key), ...passphrase }
}
