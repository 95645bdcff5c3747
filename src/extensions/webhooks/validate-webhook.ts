import { createPrivateKey, X509Certificate } from 'node:crypto'
import { tryOrNull } from '../../base/errors.ts'
import type { TlsIdentity } from '../../base/http-sender.ts'
import { LIMIT_FIELDS, validateFields, validateLimitDefinition } from '../../base/rate/limit-definition.ts'
import { ambiguousZoneError } from '../../base/time-zone.ts'
import { loginOf } from '../../base/url-login.ts'
import { validateTopicName } from '../../model/formats/topic-name.ts'
import { webhookDeadLetterTopic } from './dead-letter-topic.ts'
import { ORDERINGS, PARKED_POLICIES, type WebhookDefinition } from './definition.ts'
import { RecordFilter } from './filter/record-filter.ts'
import {
  validateMessageSettings,
  WEBHOOK_BODY_FORMATS,
  WEBHOOK_MODES,
  type WebhookMode,
} from './message/settings.ts'
import { validateSigningSecret } from './message/signing-secret.ts'
import { statusTopicOf } from './status-events.ts'
import { RETRY_PROFILES } from './worker/retry-policy.ts'

/**
 * A webhook in a request body. It may include its name, and read-only fields copied from an earlier response.
 */
export type WebhookInput = WebhookDefinition & {
  readonly id?: string
  readonly secret?: string
  readonly secrets?: unknown
  readonly state?: unknown
}

/** The maximum size of a webhook definition, serialized as JSON. */
const DEFINITION_BYTES_MAX = 100_000
/** The maximum number of query parameters in a webhook URL. Each value is encrypted separately. */
const URL_PARAMETERS_MAX = 50
/** The feature level from which all brokers can send what `levelError` checks. */
const URL_LOGIN_LEVEL = 2
const INTERNAL_TOPIC_PREFIX = '__'
/** Matches a PEM private key after `-----BEGIN `, if it is no larger than a 4,096-bit RSA key. */
const PRIVATE_KEY_BLOCK = /^(?:RSA |EC )?PRIVATE KEY-----([\w+/=\s]{1,3400})-----END /
/** Matches the start of a DER private key in hex, up to its version. */
const KEY_PREFIX = /^30(?:[0-7].|81..|82....)02010[01]/
/** Matches what follows the version: PKCS #1, SEC 1, or the PKCS #8 algorithm RSA, EC, Ed25519 or Ed448. */
const KEY_TYPE = /^(?:02|04|30[0-7].06(?:092a864886f70d0101|072a8648ce3d0201|032b657[01]))/

/**
 * Extracts the webhook definition from a request body, dropping the name, the secret and read-only fields.
 */
export function definitionFromInput({
  id: _,
  secret: _secret,
  secrets: _secrets,
  state: _state,
  ...fields
}: WebhookInput): WebhookDefinition {
  return fields
}

/**
 * Returns a message for the first error in a webhook definition, or null if it is valid. The caller must
 * check the URL separately.
 */
export function validateWebhook(
  definition: WebhookDefinition,
  secret: string | null,
  currentSecret: string | null,
): string | null {
  if (Buffer.byteLength(JSON.stringify(definition)) > DEFINITION_BYTES_MAX)
    return `webhook definition is too large: the limit is ${DEFINITION_BYTES_MAX} bytes of JSON`
  if (definition.url.split('&').length > URL_PARAMETERS_MAX)
    return `the webhook URL can have at most ${URL_PARAMETERS_MAX} query parameters`
  const filter = RecordFilter.compile(definition)
  return (
    validateTopics(definition) ??
    (typeof filter === 'string' ? filter : null) ??
    validateMessageSettings(definition) ??
    validateSigning(definition.mode ?? 'standard', secret, currentSecret) ??
    validateWebhookRateLimit(definition) ??
    validateWebhookTls(definition.tls) ??
    validateHandshake(definition)
  )
}

/** Returns an error message if a broker of the previous release could not deliver a webhook, whose URL is valid. */
export function levelError({ url, headers = {} }: WebhookDefinition, level: number): string | null {
  if (level >= URL_LOGIN_LEVEL) return null
  const parsed = new URL(url)
  return loginOf(parsed) !== null || parsed.hash !== '' || /\P{ASCII}/u.test(Object.values(headers).join())
    ? 'a webhook can have a user, password or #fragment in its URL, or a header that is not ASCII, only after the upgrade is finalized: run `millrace cluster features --upgrade`'
    : null
}

function validateTopics(definition: WebhookDefinition): string | null {
  const { topics, dead_letter: configuredTopic } = definition
  const statusTopic = statusTopicOf(definition)
  for (const name of [...topics, configuredTopic, statusTopic]) {
    if (name === undefined || name === null) continue
    if (validateTopicName(name) !== null)
      return `invalid topic name '${name}': use up to 249 letters, digits, dots, hyphens and underscores`
    if (name.startsWith(INTERNAL_TOPIC_PREFIX))
      return `a webhook cannot use topic ${name}: names that start with __ are reserved for internal topics`
  }
  if (statusTopic !== null && topics.includes(statusTopic))
    return `the status topic ${statusTopic} is also a source topic of this webhook: set status_topic to a different topic`
  if (new Set(topics).size < topics.length)
    return 'the webhook field topics lists the same topic more than once'
  for (const topic of topics) {
    const deadLetterTopic = webhookDeadLetterTopic(definition, topic)
    if (validateTopicName(deadLetterTopic) !== null)
      return `the default dead-letter topic name ${deadLetterTopic} is longer than 249 characters: set the webhook field dead_letter to a shorter name`
    if (topics.includes(deadLetterTopic))
      return `the dead-letter topic ${deadLetterTopic} is also a source topic of this webhook: set dead_letter to a different topic`
  }
  return null
}

/**
 * Returns an error message if the new signing secret, or else the current secret, is invalid for `mode`.
 * Otherwise returns null.
 */
function validateSigning(
  mode: WebhookMode,
  secret: string | null,
  currentSecret: string | null,
): string | null {
  if (secret !== null) return validateSigningSecret(secret, mode)
  const isIncompatible =
    mode !== 'raw' && currentSecret !== null && validateSigningSecret(currentSecret, mode) !== null
  return isIncompatible
    ? `the webhook's current signing secret is not valid for mode ${mode}: set a new secret in the same request`
    : null
}

/** Returns an error message if a webhook's `rate_limit` is invalid, and otherwise null. */
function validateWebhookRateLimit({ rate_limit: rate }: WebhookDefinition): string | null {
  if (rate === undefined) return null
  const error =
    validateFields(rate, LIMIT_FIELDS) ?? validateLimitDefinition(rate) ?? ambiguousZoneError(rate.zone)
  return error === null ? null : `rate_limit: ${error}`
}

function validateHandshake({ handshake, mode = 'standard' }: WebhookDefinition): string | null {
  return handshake === true && !mode.startsWith('cloudevents')
    ? `the webhook option handshake requires mode cloudevents_binary or cloudevents_structured; got mode ${mode}`
    : null
}

/**
 * Returns a message for the first error in a webhook's client certificate, key or CA, or null if they are
 * valid.
 */
function validateWebhookTls(tls: TlsIdentity = {}): string | null {
  for (const [name, pem] of Object.entries(tls))
    if (!pem.includes('-----BEGIN '))
      return `the webhook's tls.${name} must be PEM text that starts with -----BEGIN`
  if ((tls.certificate === undefined) !== (tls.key === undefined))
    return tls.key === undefined
      ? "the webhook's tls.key is missing: tls.certificate requires its private key"
      : "the webhook's tls.certificate is missing: tls.key requires its certificate"
  if (tls.ca !== undefined && parseCertificate(tls.ca) === null)
    return "the webhook's tls.ca does not contain a valid PEM certificate"
  if (tls.certificate === undefined) return null
  const certificate = parseCertificate(tls.certificate)
  if (certificate === null) return "the webhook's tls.certificate does not contain a valid PEM certificate"
  if (!hasOnlyCheapKeys(tls.key!))
    return "the webhook's tls.key must be an unencrypted ECDSA or EdDSA key, or an RSA key of up to 4096 bits"
  return isKeyOf(certificate, tls.key!)
    ? null
    : "the webhook's tls.key does not match tls.certificate, or is not a valid unencrypted private key"
}

/** Returns the first certificate in PEM text, or null if it cannot be parsed. */
function parseCertificate(pem: string): X509Certificate | null {
  return tryOrNull(() => new X509Certificate(pem))
}

/**
 * Checks the size and type of the keys in PEM text without OpenSSL, which blocks the event loop for minutes while
 * it parses a crafted DSA key or signs with a huge RSA key.
 */
function hasOnlyCheapKeys(pem: string): boolean {
  const blocks = pem.split('-----BEGIN ').slice(1)
  return blocks.every((block) => {
    if (/^(?:CERTIFICATE|EC PARAMETERS)-----/.test(block)) return true
    const der = Buffer.from(PRIVATE_KEY_BLOCK.exec(block)?.[1] ?? '', 'base64').toString('hex')
    return KEY_PREFIX.test(der) && KEY_TYPE.test(der.replace(KEY_PREFIX, ''))
  })
}

function isKeyOf(certificate: X509Certificate, pem: string): boolean {
  return tryOrNull(() => certificate.checkPrivateKey(createPrivateKey(pem))) ?? false
}

/**
 * Returns an error message if a webhook uses a setting from a newer Millrace version, and otherwise null.
 * Guessing the setting's meaning could send the wrong records or the wrong format.
 */
export function unsupportedSetting(definition: WebhookDefinition): string | null {
  const { mode, body, ordering, when_parked_full: policy, retry } = definition
  const filter = RecordFilter.compile(definition)
  if (typeof filter === 'string') return filter
  const settings: readonly (readonly [value: string | undefined, supported: readonly string[]])[] = [
    [mode, WEBHOOK_MODES],
    [body, WEBHOOK_BODY_FORMATS],
    [ordering, ORDERINGS],
    [policy, PARKED_POLICIES],
    [retry?.profile, RETRY_PROFILES],
  ]
  const unsupported = settings.find(([value, supported]) => value !== undefined && !supported.includes(value))
  return unsupported === undefined
    ? validateWebhookRateLimit(definition)
    : `unsupported webhook setting '${unsupported[0]}': this version supports ${unsupported[1].join(', ')}`
}
