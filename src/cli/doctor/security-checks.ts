import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { tryOrNull } from '../../base/errors.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { isLoopback } from '../../broker/options/host-and-port.ts'
import { insecureListeners } from '../../broker/options/insecure-listeners.ts'
import { brokerOptionDefinitionOf } from '../../broker/options/listener-options.ts'
import { NON_KAFKA_LISTENERS } from '../../broker/options/listeners.ts'
import { CERTIFICATE_RENEWAL_DAYS } from '../security/broker-certificates.ts'
import { type Diagnosis, ok, warn } from './host-checks.ts'

const DAY_MS = 86_400_000
/** File mode bits that grant access to users other than the owner. */
const NON_OWNER_BITS = 0o077
const CHECK = 'security'

/** The broker configuration that `millrace doctor` checks for security risks. */
interface SecurityCheckInput {
  readonly options: BrokerOptions
  /** The raw config values, by name. */
  readonly values: ReadonlyMap<string, string>
  /** The path of the broker config file, or null if none is used. */
  readonly file: string | null
  readonly nowMs: number
}

/**
 * Checks a broker's configuration for unprotected listeners, missing authorization, exposed secrets and
 * expiring certificates. Returns a single `ok` result if it finds nothing.
 */
export function checkSecurity(input: SecurityCheckInput): Diagnosis[] {
  const findings = [
    ...checkListeners(input),
    ...checkAuthorization(input),
    ...checkFilePermissions(input),
    ...checkCertificateExpiry(input),
  ]
  return findings.length > 0 ? findings : [ok(CHECK, 'no insecure settings found')]
}

function checkListeners({ options, values }: SecurityCheckInput): Diagnosis[] {
  const isInsecureAllowed = values.get('listeners.remote') === 'true'
  const findings = insecureListeners(options).map(
    (name): Diagnosis => ({
      check: CHECK,
      status: isInsecureAllowed ? 'warn' : 'fail',
      message: `listener ${name} accepts remote connections without authentication; run 'millrace security init'${isInsecureAllowed ? '' : ' (otherwise the broker starts only with --insecure)'}`,
    }),
  )
  for (const { name, host } of options.listeners)
    if (options.protocolOf(name) === 'SASL_PLAINTEXT' && !isLoopback(host))
      findings.push(
        warn(
          CHECK,
          `listener ${name} is not encrypted, so records and PLAIN passwords can be read on the network; use SASL_SSL`,
        ),
      )
  return findings
}

function checkAuthorization({ options }: SecurityCheckInput): Diagnosis[] {
  if (!options.listeners.some(({ name }) => options.requiresAuthentication(name))) return []
  if (options.get('authorizer.class.name') === '')
    return [
      warn(
        CHECK,
        'authorization is disabled, so every user has full access; set authorizer.class.name to enforce ACLs',
      ),
    ]
  if (!options.get('allow.everyone.if.no.acl.found')) return []
  return [
    warn(
      CHECK,
      'every user has full access to resources that have no ACL, because allow.everyone.if.no.acl.found=true',
    ),
  ]
}

/** Warns about config files and keystores whose secrets are accessible to other local users. */
function checkFilePermissions({ options, values, file }: SecurityCheckInput): Diagnosis[] {
  const hasSecret = [...values.keys()].some((name) => brokerOptionDefinitionOf(name)?.type === 'password')
  const secretPaths = [...(hasSecret && file !== null ? [file] : []), ...keyStorePaths(options)]
  return secretPaths.flatMap((path): Diagnosis[] => {
    const mode = statSync(path, { throwIfNoEntry: false })?.mode ?? 0
    if ((mode & NON_OWNER_BITS) === 0) return []
    return [warn(CHECK, `${path} contains secrets and is accessible to other users; run: chmod 600 ${path}`)]
  })
}

function checkCertificateExpiry({ options, nowMs }: SecurityCheckInput): Diagnosis[] {
  return keyStorePaths(options).flatMap((path): Diagnosis[] => {
    const expiryMs = readCertificateExpiry(path)
    if (expiryMs === null) return []
    const days = Math.floor((expiryMs - nowMs) / DAY_MS)
    if (days >= CERTIFICATE_RENEWAL_DAYS) return []
    const isExpired = expiryMs <= nowMs
    const message = `the TLS certificate in ${path} ${isExpired ? 'has expired' : `expires in ${days} days`}; replace it with a new one`
    return [{ check: CHECK, status: isExpired ? 'fail' : 'warn', message }]
  })
}

/** Returns the keystore paths of all TLS listeners. */
function keyStorePaths(options: BrokerOptions): readonly string[] {
  const names = [...options.listeners.map(({ name }) => name), ...NON_KAFKA_LISTENERS]
  const encrypted = names.filter((name) => options.protocolOf(name).endsWith('SSL'))
  const paths = encrypted.map((name) => options.forListener(name).get('ssl.keystore.location'))
  return [...new Set(paths)].filter((path) => path !== null)
}

/**
 * Returns the expiry of a PEM file's first certificate in Unix milliseconds, or null if no certificate can be
 * read.
 */
function readCertificateExpiry(path: string): number | null {
  return tryOrNull(() => Date.parse(new X509Certificate(readFileSync(path)).validTo))
}
