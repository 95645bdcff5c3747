import {
  type CertificateWithKey,
  createCertificateAuthority,
  issueCertificate,
} from '../../../src/cli/security/certificates.ts'
import type { TlsOptions, TlsOptionValues } from '../../../src/security/tls/tls-options.ts'

/**
 * The validity period of test certificates. It covers both the start time of the manual test clock and the
 * real time.
 */
const VALIDITY = { notBefore: new Date('2020-01-01T00:00:00Z'), notAfter: new Date('2100-01-01T00:00:00Z') }

/** A CA with a server certificate for 127.0.0.1 and localhost, and a client certificate for alice. */
export interface TlsMaterial {
  readonly authority: CertificateWithKey
  readonly server: CertificateWithKey
  readonly alice: CertificateWithKey
  /** Issues another certificate for the same hosts, with common name `name`. */
  issue(
    name: string,
    validity?: { readonly notBefore: Date; readonly notAfter: Date },
  ): Promise<CertificateWithKey>
}

export async function tlsMaterial(): Promise<TlsMaterial> {
  const authority = await createCertificateAuthority({ name: 'authority', ...VALIDITY })
  const hosts = ['localhost', '127.0.0.1']
  const issue = (name: string, validity = VALIDITY): Promise<CertificateWithKey> =>
    issueCertificate(authority, { name, organization: 'test', hosts, ...validity })
  return { authority, server: await issue('server'), alice: await issue('alice'), issue }
}

const DEFAULTS: TlsOptionValues = {
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.location': null,
  'ssl.keystore.password': null,
  'ssl.keystore.key': null,
  'ssl.keystore.certificate.chain': null,
  'ssl.key.password': null,
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.location': null,
  'ssl.truststore.password': null,
  'ssl.truststore.certificates': null,
  'ssl.client.auth': 'none',
  'ssl.enabled.protocols': ['TLSv1.2', 'TLSv1.3'],
  'ssl.cipher.suites': [],
  'ssl.principal.mapping.rules': 'DEFAULT',
}

/** Returns TLS options that read `values` on each access, and fall back to defaults. */
export function tlsOptions(values: Partial<TlsOptionValues>): TlsOptions {
  return { get: (name) => values[name] ?? DEFAULTS[name] }
}

/** Returns keystore options with the key and certificate as inline PEM. */
export function inlineStore({ certificate, key }: CertificateWithKey): Partial<TlsOptionValues> {
  return { 'ssl.keystore.key': key, 'ssl.keystore.certificate.chain': certificate }
}
