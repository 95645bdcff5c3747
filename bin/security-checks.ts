import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import type { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { isLoopback } from '../src/broker/options/host-and-port.ts'
import { definitionOf } from '../src/broker/options/listener-options.ts'
import { OWN_LISTENERS } from '../src/broker/options/listeners.ts'
import { unaskedListeners } from '../src/broker/options/open-listeners.ts'
import type { Diagnosis } from './doctor-checks.ts'

const DAY_MS = 86_400_000
/** A certificate is to be renewed so long before it ends. */
export const CERTIFICATE_DAYS_GOOD = 30
/** The bits of a file's mode that let others than its owner in. */
const OTHERS = 0o077
const CHECK = 'security'

/** The things that are looked at: the options of a broker that is still to be started, and their file. */
interface Secured {
  readonly options: BrokerOptions
  /** The names and texts that were set. */
  readonly values: ReadonlyMap<string, string>
  /** null: there is none. */
  readonly file: string | null
  readonly nowMs: number
}

/** Tells what of a broker strangers could use or read, as far as its settings show that. Nothing is found: one line says so. */
export function checkSecurity(secured: Secured): Diagnosis[] {
  const found = [
    ...openPorts(secured),
    ...openRules(secured),
    ...readableFiles(secured),
    ...oldCertificates(secured),
  ]
  return found.length > 0 ? found : [{ check: CHECK, verdict: 'ok', what: 'no insecure settings found' }]
}

function openPorts({ options, values }: Secured): Diagnosis[] {
  const isMeant = values.get('listeners.remote') === 'true'
  const open = unaskedListeners(options).map(
    (name): Diagnosis => ({
      check: CHECK,
      verdict: isMeant ? 'advice' : 'bites',
      what: `listener ${name} accepts remote connections without authentication; run 'millrace security init'${isMeant ? '' : ' (otherwise the broker starts only with --insecure)'}`,
    }),
  )
  for (const { name, host } of options.listeners)
    if (options.protocolOf(name) === 'SASL_PLAINTEXT' && !isLoopback(host))
      open.push({
        check: CHECK,
        verdict: 'advice',
        what: `listener ${name} is not encrypted, so records and PLAIN passwords can be read on the network; use SASL_SSL`,
      })
  return open
}

function openRules({ options }: Secured): Diagnosis[] {
  if (!options.listeners.some(({ name }) => options.asksWho(name))) return []
  if (options.get('authorizer.class.name') === '')
    return [
      {
        check: CHECK,
        verdict: 'advice',
        what: 'authorization is disabled, so every user has full access; set authorizer.class.name to enforce ACLs',
      },
    ]
  if (!options.get('allow.everyone.if.no.acl.found')) return []
  return [
    {
      check: CHECK,
      verdict: 'advice',
      what: 'every user has full access to resources that have no ACL, because allow.everyone.if.no.acl.found=true',
    },
  ]
}

/** Files with secrets that others on this machine can read. */
function readableFiles({ options, values, file }: Secured): Diagnosis[] {
  const hasSecret = [...values.keys()].some((name) => definitionOf(name)?.type === 'password')
  const secret = [...(hasSecret && file !== null ? [file] : []), ...keyStoresOf(options)]
  return secret.flatMap((path): Diagnosis[] => {
    const mode = statSync(path, { throwIfNoEntry: false })?.mode ?? 0
    if ((mode & OTHERS) === 0) return []
    return [
      {
        check: CHECK,
        verdict: 'advice',
        what: `${path} contains secrets and is accessible to other users; run: chmod 600 ${path}`,
      },
    ]
  })
}

function oldCertificates({ options, nowMs }: Secured): Diagnosis[] {
  return keyStoresOf(options).flatMap((path): Diagnosis[] => {
    const endMs = endOf(path)
    if (endMs === null) return []
    const days = Math.floor((endMs - nowMs) / DAY_MS)
    if (days >= CERTIFICATE_DAYS_GOOD) return []
    const isOver = endMs <= nowMs
    const what = `the TLS certificate in ${path} ${isOver ? 'has expired' : `expires in ${days} days`}; replace it with a new one`
    return [{ check: CHECK, verdict: isOver ? 'bites' : 'advice', what }]
  })
}

/** The files with the keys of all listeners that are encrypted. */
function keyStoresOf(options: BrokerOptions): readonly string[] {
  const names = [...options.listeners.map(({ name }) => name), ...OWN_LISTENERS]
  const encrypted = names.filter((name) => options.protocolOf(name).endsWith('SSL'))
  const paths = encrypted.map((name) => options.ofListener(name).get('ssl.keystore.location'))
  return [...new Set(paths)].filter((path) => path !== null)
}

/** The end of a PEM file's first certificate, ms since 1970; null: it has none that can be read. */
function endOf(path: string): number | null {
  try {
    return Date.parse(new X509Certificate(readFileSync(path)).validTo)
  } catch {
    return null
  }
}
