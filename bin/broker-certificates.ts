import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { splitList } from '../src/base/options.ts'
import { hostAndPortOf } from '../src/broker/options/host-and-port.ts'
import { parseProperties } from '../src/broker/options/properties.ts'
import type { KeyPair } from './certificates.ts'
import { CliError } from './exit-code.ts'
import type { Io } from './io.ts'
import type { SecretFiles } from './secret-files.ts'
import { CERTIFICATE_DAYS_GOOD } from './security-checks.ts'
import { brokerFile, type SecuredBroker } from './security-files.ts'

const DAY_MS = 86_400_000
const AUTHORITY_DAYS = 3_650
/** Some clients refuse certificates that last longer than 825 days. */
const BROKER_DAYS = 800
/** Clocks of others may be behind. */
const CLOCK_DAYS = 1
const THIS_MACHINE = ['localhost', '127.0.0.1', '::1']

/**
 * The names and addresses by which others reach a broker, as its files tell: first those that its clients are told, then the others of its
 * certificate. None: it is for this machine alone, or has no files yet. Throws CliError.
 */
export function knownHosts(files: SecretFiles, number: number): readonly string[] {
  const settings = parseProperties(files.read(brokerFile(number, 'properties')) ?? '')
  const told = splitList(settings.get('advertised.listeners') ?? '').map(
    (listener) => hostAndPortOf(listener.replace(/^.*:\/\//, '')).host,
  )
  const certificate = certificateIn(files, brokerFile(number, 'pem'))
  const hosts = [...told, ...(certificate === null ? [] : hostsOf(certificate))]
  return [...new Set(hosts)].filter((host) => !THIS_MACHINE.includes(host))
}

/**
 * Makes the certificate of a broker where there is none, and its authority too. One that ends soon is renewed, if it is of that authority.
 * Throws CliError where one that stays is not for a host that was `asked` for.
 */
export async function makeCertificates(
  io: Io,
  files: SecretFiles,
  { number, hosts }: SecuredBroker,
  asked: readonly string[],
): Promise<void> {
  const name = brokerFile(number, 'pem')
  const nowMs = io.environment.wallMs()
  const present = certificateIn(files, name)
  const isRenewed = present !== null && isEnding(present, certificateIn(files, 'ca.pem'), nowMs)
  if (present !== null && !isRenewed) return checkHosts(join(files.directory, name), present, asked)
  const { issueCertificate, makeAuthority } = await import('./certificates.ts')
  const lasting = (days: number): { readonly notBefore: Date; readonly notAfter: Date } => ({
    notBefore: new Date(nowMs - CLOCK_DAYS * DAY_MS),
    notAfter: new Date(nowMs + days * DAY_MS),
  })
  const known = authorityIn(files)
  const authority = known ?? (await makeAuthority({ name: 'Millrace', ...lasting(AUTHORITY_DAYS) }))
  files.make('ca.key', authority.key)
  files.make('ca.pem', authority.certificate)
  const { certificate, key } = await issueCertificate(authority, {
    name: `broker-${number}`,
    hosts: [...new Set([...hosts, ...THIS_MACHINE])],
    ...lasting(BROKER_DAYS),
  })
  if (isRenewed) files.renew(name, key + certificate)
  else files.make(name, key + certificate)
}

/** Whether a certificate of this authority is in its last days. */
function isEnding(certificate: X509Certificate, authority: X509Certificate | null, nowMs: number): boolean {
  if (Date.parse(certificate.validTo) - nowMs >= CERTIFICATE_DAYS_GOOD * DAY_MS) return false
  return authority !== null && certificate.verify(authority.publicKey)
}

/** The first certificate in a file; null: there is no such file. Throws CliError. */
function certificateIn(files: SecretFiles, name: string): X509Certificate | null {
  return readAs(files, name, 'certificate', (text) => new X509Certificate(text))
}

/** The content of a file; null: it is not there. Throws CliError where it is damaged, as when the disk was full while it was written. */
function readAs<Content>(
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
      `${join(files.directory, name)} is not a valid PEM ${kind}; restore the file from a copy, or delete it to generate a new one`,
    )
  }
}

function authorityIn(files: SecretFiles): KeyPair | null {
  const certificate = certificateIn(files, 'ca.pem') && files.read('ca.pem')
  const key = readAs(files, 'ca.key', 'key', createPrivateKey) && files.read('ca.key')
  if (key === null && certificate === null) return null
  if (key !== null && certificate !== null) return { key, certificate }
  throw new CliError(
    `cannot issue a certificate: ca.${key === null ? 'key' : 'pem'} is missing from ${files.directory}; run this command where both ca.key and ca.pem are stored`,
  )
}

/** The names and addresses that a certificate is for, addresses in their short form. */
function hostsOf({ subjectAltName = '' }: X509Certificate): readonly string[] {
  return Array.from(subjectAltName.matchAll(/(?:DNS|IP Address):([^,]+)/g), ([, host]) =>
    isIP(host!) === 6 ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host!,
  )
}

/** Throws CliError where a certificate is not for the hosts that were asked for. */
function checkHosts(path: string, certificate: X509Certificate, hosts: readonly string[]): void {
  const isFor = (host: string): boolean =>
    (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined
  const missing = hosts.filter((host) => !isFor(host))
  if (missing.length > 0)
    throw new CliError(
      `the certificate ${path} is not valid for ${missing.join(' and ')}; delete it and run 'millrace security init' again with a --host for every host name`,
    )
}
