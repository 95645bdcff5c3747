/** The TLS configs of one listener, under their Kafka names. */
export interface TlsOptionValues {
  'ssl.keystore.type': string
  'ssl.keystore.location': string | null
  'ssl.keystore.password': string | null
  'ssl.keystore.key': string | null
  'ssl.keystore.certificate.chain': string | null
  'ssl.key.password': string | null
  'ssl.truststore.type': string
  'ssl.truststore.location': string | null
  'ssl.truststore.password': string | null
  'ssl.truststore.certificates': string | null
  'ssl.client.auth': string
  'ssl.enabled.protocols': readonly string[]
  'ssl.cipher.suites': readonly string[]
  'ssl.principal.mapping.rules': string
}

/** Provides the current values of one listener's TLS configs. */
export interface TlsOptions {
  get<Name extends keyof TlsOptionValues>(name: Name): TlsOptionValues[Name]
}

/** Provides the configs that name trusted CA certificates. */
export interface TruststoreOptions {
  get(name: 'ssl.truststore.location' | 'ssl.truststore.certificates'): string | null
}

/** Thrown if a certificate, key or TLS config is unusable. The message names the config and the fix. */
export class TlsError extends Error {
  override readonly name = 'TlsError'
}
