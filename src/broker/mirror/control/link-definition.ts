import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isSameJson } from '../../../base/collections.ts'
import { tryOrNull } from '../../../base/errors.ts'
import { withPemLineBreaks } from '../../../base/pem.ts'
import type { JsonOf } from '../../../endpoint/json-schemas.ts'
import { formatAddress, parseAddress } from '../../../kafka-client/connection/address.ts'
import { type Link, type LinkServices, linkSecretContext } from '../../../model/broker/link.ts'
import type { Caller } from '../../../model/security/access-control.ts'
import type { LinkContext } from './link-context.ts'
import { LinkError } from './link-problem.ts'
import type { LINK_DEFINITION_SCHEMA } from './link-schemas.ts'

type Definition = JsonOf<typeof LINK_DEFINITION_SCHEMA>

const invalid = (message: string) => new LinkError('bad-request', message)

/**
 * Converts a client's definition to the link to store, with the caller as its owner and with encrypted secrets.
 * @throws LinkError if the definition is invalid, or lacks a secret that must not be kept from `previous`
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function linkFromDefinition(
  { owners, keyring }: LinkContext,
  caller: Caller,
  name: string,
  definition: Definition,
  previous: Link | null,
): Link {
  const { login, topics = [], services, bytes_per_second_max: bytesPerSecondMax } = definition
  const tls: Definition['tls'] =
    definition.tls &&
    Object.fromEntries(Object.entries(definition.tls).map(([field, pem]) => [field, withPemLineBreaks(pem)]))
  if (topics.length === 0 && services === undefined) throw invalid('a link needs topics or services')
  if (tls !== undefined) validateTls(tls)
  const user = owners.ownerOf(caller)
  // The link's future topics are unknown, so it keeps the whole scope of an API key.
  const { scope: _, ...unscoped } = user ?? { name: '', clientHost: '' }
  const rules = caller.principal.scope?.rules
  const link: Link = {
    name,
    bootstrap: definition.bootstrap.map(normalizeAddress),
    // The services of a source that was restored from a backup continue under a new cluster ID.
    sourceClusterId: previous?.topics.length ? previous.sourceClusterId : '',
    topics,
    excludedTopics: definition.exclude_topics ?? [],
    prefix: definition.prefix ?? '',
    groups: definition.groups ?? ['*'],
    excludedGroups: definition.exclude_groups ?? [],
    copiesAcls: definition.copy_acls ?? false,
    isPaused: previous?.isPaused ?? false,
    ...(previous?.pausedByRestore && { pausedByRestore: true }),
    isPromoted: previous?.isPromoted ?? false,
    promotedTopics: previous?.promotedTopics ?? [],
    acceptedGaps: previous?.acceptedGaps ?? [],
    ...(bytesPerSecondMax !== undefined && { bytesPerSecondMax }),
    ...(services && { services: normalizeServices(services, tls !== undefined) }),
    ...(user && { owner: { ...unscoped, ...(rules && { scope: rules }) } }),
  }
  const mayKeep = previous !== null && mayKeepSecrets(link, { ...definition, ...(tls && { tls }) }, previous)
  const secret = (field: string, given: string | undefined, stored: string | undefined): string => {
    if (given === undefined && mayKeep && stored !== undefined) return stored
    if (given === undefined)
      throw invalid(
        `${field} is required for a new link, and whenever an address, the TLS settings, the login or the link's owner changes`,
      )
    if (keyring.unavailableReason !== null) throw new LinkError('unavailable', keyring.unavailableReason)
    return keyring.encrypt(given, linkSecretContext(name))
  }
  return {
    ...link,
    ...(tls && {
      tls: {
        ...(tls.ca && { ca: tls.ca }),
        ...(tls.cert && { cert: tls.cert, key: secret('tls.key', tls.key, previous?.tls?.key) }),
      },
    }),
    ...(login && {
      login: {
        mechanism: login.mechanism,
        username: login.username,
        password: secret('login.password', login.password, previous?.login?.password),
      },
    }),
  }
}

function validateTls({ ca, cert = '', key }: NonNullable<Definition['tls']>): void {
  if (`${ca}${cert}`.includes('PRIVATE KEY'))
    throw invalid('tls.ca and tls.cert are public, and must not contain a private key')
  if (key !== undefined && !tryOrNull(() => new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))))
    throw invalid('tls.cert and tls.key must be a certificate and its unencrypted private key, as PEM')
}

/** A stored secret goes only to the servers for which it was given, and only for the user who gave it. */
function mayKeepSecrets(link: Link, definition: Definition, previous: Link): boolean {
  const accessOf = ({ bootstrap, services }: Link, { tls, login }: Pick<Definition, 'tls' | 'login'>) => [
    bootstrap,
    services?.urls,
    tls && [tls.ca, tls.cert],
    login?.mechanism,
    login?.username,
  ]
  const userOf = ({ owner }: Link) => [owner?.name, owner?.accountId, owner?.scope]
  return (
    isSameJson(accessOf(link, definition), accessOf(previous, previous)) &&
    isSameJson(userOf(link), userOf(previous))
  )
}

function normalizeAddress(text: string): string {
  const address = text.includes('@') ? null : parseAddress(text)
  if (address === null || address.port === 0)
    throw invalid('each bootstrap address must have the form HOST:PORT')
  return formatAddress(address)
}

function normalizeServices(
  { urls, counters = [], limits = [] }: NonNullable<Definition['services']>,
  hasTls: boolean,
): LinkServices {
  const origins = urls.map((text) => {
    const url = tryOrNull(() => new URL(text))
    if (url === null || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`)
      throw invalid('each service URL must have the form http://HOST:PORT or https://HOST:PORT')
    if (hasTls && url.protocol === 'http:') throw invalid('a link with TLS needs service URLs with https')
    return url.origin
  })
  return { urls: origins, counters, limits }
}
