import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { splitList } from '../../base/options.ts'
import { parseHostAndPort } from '../../broker/options/host-and-port.ts'
import { parseProperties } from '../../broker/options/properties.ts'
import { CliError } from '../common/cli-error.ts'
import type { Io } from '../common/io/io.ts'
import type { CertificateWithKey } from './certificates.ts'
import type { SecretFiles } from './secret-files.ts'
import { brokerFileName, type SecureBrokerSpec } from './secure-broker-config.ts'

const DAY_MS = 86_400_000
/** A certificate is due for renewal this many days before it expires. */
export const CERTIFICATE_RENEWAL_DAYS = 30
const CA_VALIDITY_DAYS = 3_650
/**
 * Validity of a broker certificate. Some clients reject certificates that are valid for more than 825 days.
 */
const BROKER_VALIDITY_DAYS = 800
/** Certificates are backdated by this many days, because clocks on other machines may be behind. */
const CLOCK_SKEW_DAYS = 1
const LOOPBACK_HOSTS = ['localhost', '127.0.0.1', '::1']

/**
 * Returns a broker's non-loopback hosts from its generated files: first the advertised hosts, then the other
 * hosts in its certificate. The list is empty if the broker is local-only or has no files yet.
 * @throws CliError if a file is unreadable or corrupt
 */
export function readBrokerHosts(files: SecretFiles, nodeId: number): readonly string[] {
  const settings = parseProperties(files.read(brokerFileName(nodeId, 'properties')) ?? '')
  const advertised = splitList(settings.get('advertised.listeners') ?? '').map(
    (listener) => parseHostAndPort(listener.replace(/^.*:\/\//, '')).host,
  )
  const certificate = readCertificate(files, brokerFileName(nodeId, 'pem'))
  const hosts = [...advertised, ...(certificate === null ? [] : subjectAltNames(certificate))]
  return [...new Set(hosts)].filter((host) => !LOOPBACK_HOSTS.includes(host))
}

/**
 * Creates a broker's TLS certificate and the CA if they are missing. Renews the certificate if it expires
 * soon and this CA issued it.
 * @param ifHostMissing what to do with a certificate of this CA that does not cover all `requiredHosts`
 * @throws CliError if an existing certificate is kept but does not cover all `requiredHosts`
 */
export async function ensureBrokerCertificate(
  io: Io,
  files: SecretFiles,
  { nodeId, hosts }: SecureBrokerSpec,
  requiredHosts: readonly string[],
  ifHostMissing: 'fail' | 'renew' = 'fail',
): Promise<void> {
  const name = brokerFileName(nodeId, 'pem')
  const nowMs = io.environment.wallMs()
  const current = readCertificate(files, name)
  const needsRenewal =
    current !== null &&
    isIssuedBy(current, readCertificate(files, 'ca.pem')) &&
    (Date.parse(current.validTo) - nowMs < CERTIFICATE_RENEWAL_DAYS * DAY_MS ||
      (ifHostMissing === 'renew' && missingHosts(current, requiredHosts).length > 0))
  if (current !== null && !needsRenewal)
    return checkHosts(join(files.directory, name), current, requiredHosts)
  const { issueCertificate, createCertificateAuthority } = await import('./certificates.ts')
  const validityPeriod = (days: number): { readonly notBefore: Date; readonly notAfter: Date } => ({
    notBefore: new Date(nowMs - CLOCK_SKEW_DAYS * DAY_MS),
    notAfter: new Date(nowMs + days * DAY_MS),
  })
  const existingAuthority = readAuthority(files)
  const authority =
    existingAuthority ??
    (await createCertificateAuthority({ name: 'Millrace', ...validityPeriod(CA_VALIDITY_DAYS) }))
  files.createIfMissing('ca.key', authority.key)
  files.createIfMissing('ca.pem', authority.certificate)
  const { certificate, key } = await issueCertificate(authority, {
    name: `broker-${nodeId}`,
    hosts: [...new Set([...hosts, ...LOOPBACK_HOSTS])],
    ...validityPeriod(BROKER_VALIDITY_DAYS),
  })
  if (needsRenewal) files.replace(name, key + certificate)
  else files.createIfMissing(name, key + certificate)
}

function isIssuedBy(certificate: X509Certificate, authority: X509Certificate | null): boolean {
  return authority !== null && certificate.verify(authority.publicKey)
}

/**
 * Returns the first certificate in a PEM file, or null if the file does not exist.
 * @throws CliError if the file is unreadable or corrupt
 */
function readCertificate(files: SecretFiles, name: string): X509Certificate | null {
  return readPemFile(files, name, 'certificate', (text) => new X509Certificate(text))
}

/**
 * Reads and parses a PEM file. Returns null if the file does not exist.
 * @throws CliError if the file is corrupt, for example because the disk filled up while it was written
 */
function readPemFile<Content>(
  files: SecretFiles,
  name: string,
  kind: 'certificate' | 'key',
  parse: (text: string) => Content,
): Content | null {
  const text = files.read(name)
  if (text === null) return null
  try {
    return parse(text)
  } catch {
    throw new CliError(
      `${join(files.directory, name)} is not a valid PEM ${kind}; restore the file from a copy, or move it away to generate a new one`,
    )
  }
}

function readAuthority(files: SecretFiles): CertificateWithKey | null {
  const certificate = readCertificate(files, 'ca.pem') && files.read('ca.pem')
  const key = readPemFile(files, 'ca.key', 'key', createPrivateKey) && files.read('ca.key')
  if (key === null && certificate === null) return null
  if (key !== null && certificate !== null) return { key, certificate }
  throw new CliError(
    `cannot issue a certificate: ca.${key === null ? 'key' : 'pem'} is missing from ${files.directory}; run this command where both ca.key and ca.pem are stored`,
  )
}

/**
 * Returns the DNS names and IP addresses that a certificate covers. IPv6 addresses are in compressed form.
 */
function subjectAltNames({ subjectAltName = '' }: X509Certificate): readonly string[] {
  return Array.from(subjectAltName.matchAll(/(?:DNS|IP Address):([^,]+)/g), ([, host]) =>
    isIP(host!) === 6 ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host!,
  )
}

function missingHosts(certificate: X509Certificate, hosts: readonly string[]): readonly string[] {
  return hosts.filter(
    (host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) === undefined,
  )
}

/** Throws CliError unless the certificate is valid for all `hosts`. */
function checkHosts(path: string, certificate: X509Certificate, hosts: readonly string[]): void {
  const missing = missingHosts(certificate, hosts)
  if (missing.length > 0)
    throw new CliError(
      `the certificate ${path} is not valid for ${missing.join(' and ')}; delete it and run 'millrace security init' again with a --host for every host name`,
    )
}
