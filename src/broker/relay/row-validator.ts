import { createHash } from 'node:crypto'
import { getOrCreate } from '../../base/collections.ts'
import { hasLongKey, JSON_KEY_BYTES_MAX, parseJsonEnvelope, type RawJson } from '../../base/json-syntax.ts'
import type { Uuid } from '../../base/uuid.ts'
import { failWith, ProblemError, permissionDeniedResponse } from '../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import {
  definitionName,
  type JsonSchema,
  type Validated,
  withRequirement,
} from '../../endpoint/json-schemas.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import { checkQuota, quotaBytesOf } from '../../gateway/http/record-quotas.ts'
import { TOPIC_PARAMETERS } from '../../gateway/http/record-schemas.ts'
import { formatValidationError } from '../../gateway/http/request-validation.ts'
import { compileSchema } from '../../gateway/http/validator-compiler.ts'
import { recordFromJson } from '../../kafka-client/json-record.ts'
import type { OutgoingRecord } from '../../kafka-client/record.ts'
import type { OutboxCommand, OutboxQuery, OutboxReply } from '../../model/broker/outboxes.ts'
import { ORDERING_HEADER, type RelayedRecord, ROW_BODY_BYTES_MAX } from '../../model/formats/outbox-rows.ts'
import type { Owner } from '../../model/security/owner.ts'
import { textHeader } from '../../protocol/record-fields.ts'
import type {
  RelayedRow,
  RelayPort,
  RowError,
  RowKind,
} from '../../state-machine/service/requests/relayed-rows.ts'
import type { ServicePort } from '../../state-machine/service/service-port.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { TopicConfig } from '../options/topic-config.ts'

/** A row as the relay sends it. `body` is JSON text, so that a malformed body fails only its row. */
export interface OutboxRow {
  readonly id: string
  readonly kind: string
  readonly target: string
  readonly body: string
  readonly ordering_key?: string
  readonly age_ms?: number
}

/** A valid row and the partition that applies it. Its ordering key is hashed. */
export interface RoutedRow {
  readonly row: RelayedRow
  readonly port: RelayPort
  readonly partition: number
}

interface OpenTopic {
  readonly topicId: Uuid
  readonly config: TopicConfig
}

/** The services that apply rows. */
export interface RowTargets {
  /** The kinds of rows other than records and webhook events. */
  readonly kinds: readonly RowKind[]
  /** The port of the relay service. */
  readonly records: ServicePort<OutboxCommand, OutboxReply, OutboxQuery>
  /**
   * Returns a topic's current ID and config. Creates a missing topic if an HTTP write by the same user would.
   * @throws ProblemError if the topic is missing or read-only
   */
  openTopic(name: string, request: HttpRequest): Promise<OpenTopic>
}

const HEADERS_MAX = 100
const JSON_DEPTH_MAX = 1_000
/** The limit of the SDKs' `webhooks.send`. */
const EVENT_PAYLOAD_BYTES_MAX = 256 * 1024

const RECORD_SCHEMA = {
  type: 'object',
  properties: {
    key: {},
    value: {},
    headers: { type: ['array', 'object'], maxItems: HEADERS_MAX, maxProperties: HEADERS_MAX },
  },
  additionalProperties: false,
}

const EVENT_SCHEMA = {
  type: 'object',
  properties: {
    tenant: definitionName('tenant'),
    type: { type: 'string', minLength: 1, maxLength: 255 },
    payload: {},
    id: withRequirement(
      { type: 'string', pattern: '^[\\x21-\\x2d\\x2f-\\x7e]{1,255}$' },
      'have 1 to 255 printable ASCII characters, without spaces or dots',
    ),
    traceparent: { type: 'string', maxLength: 55 },
    tracestate: { type: 'string', maxLength: 512 },
  },
  required: ['tenant', 'type', 'payload'],
  additionalProperties: false,
} as const

/** Converts the body of each kind of row that becomes a record. */
const RECORD_KINDS = new Map<string, (body: Buffer) => OutgoingRecord>([
  ['record', parseRecord],
  ['webhook', parseEvent],
])

/** Validates and authorizes the rows of one request, as the HTTP API does for the same changes. */
export class RowValidator {
  readonly #targets: RowTargets
  readonly #request: HttpRequest
  readonly #outbox: string
  readonly #permissions = new Map<string, boolean>()
  readonly #topics = new Map<string, Promise<OpenTopic & { owner: Owner | undefined }>>()
  readonly #hashes = new Map<string, string>()

  constructor(targets: RowTargets, request: HttpRequest, outbox: string) {
    this.#targets = targets
    this.#request = request
    this.#outbox = outbox
  }

  async route(row: OutboxRow): Promise<RoutedRow | RowError> {
    const { id, kind, target, body: text, ordering_key: key, age_ms: ageMs = 0 } = row
    const orderingKey = key === undefined ? null : this.#hashOf(key)
    const body = Buffer.from(text)
    try {
      if (body.length > ROW_BODY_BYTES_MAX) invalid(`the body exceeds ${ROW_BODY_BYTES_MAX} bytes`)
      const record = RECORD_KINDS.get(kind)?.(body)
      const { port, partition, change } = record
        ? await this.#routeRecord(target, record, orderingKey)
        : this.#routeChange(kind, target, body, ageMs)
      return { row: { id, orderingKey, change }, port, partition }
    } catch (error) {
      if (error instanceof SyntaxError || error instanceof RangeError)
        return { error: `cannot parse the body: ${error.message}`, isTemporary: false }
      if (!(error instanceof ProblemError)) throw error
      const { status, body: problem } = error.response
      return { error: JSON.parse(String(problem)).detail, isTemporary: status !== 400 && status !== 413 }
    }
  }

  /** Consumers can read the result, and an ordering key may be private. */
  #hashOf(key: string): string {
    return getOrCreate(this.#hashes, key, () =>
      createHash('sha256').update(`${this.#outbox}\n${key}`).digest('base64url').slice(0, 12),
    )
  }

  #routeChange(name: string, target: string, body: Buffer, ageMs: number) {
    const { kinds } = this.#targets
    const kind = kinds.find((each) => each.name === name)
    if (kind === undefined) {
      const names = [...kinds.map((each) => each.name), ...RECORD_KINDS.keys()]
      invalid(`the kind '${name}' is unknown: use one of ${names.join(', ')}`)
    }
    validate(kind.targetSchema, target, 'the target')
    const type = kind.resourceType
    if (
      !getOrCreate(this.#permissions, `${type} ${target}`, () =>
        this.#request.isAllowed('write', type, target),
      )
    )
      failWith(permissionDeniedResponse(this.#request, { operation: 'write', type, name: target }))
    const parsed = validate(kind.bodySchema, parseJsonEnvelope(body, ['payload']), 'the body')
    return { port: kind.port, ...kind.prepare(target, parsed as never, ageMs) }
  }

  /** A topic accepts every record of a service, so this applies the topic's rules in advance. */
  async #routeRecord(topic: string, record: OutgoingRecord, orderingKey: string | null) {
    const { records: port } = this.#targets
    const { owner, topicId, config } = await getOrCreate(this.#topics, topic, () => this.#openTopic(topic))
    const headers = [...(record.headers ?? []), textHeader(ORDERING_HEADER, orderingKey ?? '')]
    const change: RelayedRecord = {
      topic,
      topicId,
      owner,
      key: record.key ?? null,
      value: record.value,
      headers,
    }
    const bytes = quotaBytesOf([change])
    if (bytes > config.messageBytesMax)
      invalid(`the record has ${bytes} bytes, which exceeds max.message.bytes (${config.messageBytesMax})`)
    if (change.key === null && config.requiresKeys)
      invalid(`topic ${topic} is compacted: give the record a key`)
    if (
      config.checksFencingTokens &&
      headers.some(({ key }) => key === 'fence.lock' || key === 'fence.token')
    )
      invalid(`topic ${topic} cannot check the fencing token of an outbox row: produce the record directly`)
    const error = port.validateRecord(topic, change)
    if (error !== null) invalid(error)
    this.#request.traffic!.chargeBytes('produce', bytes)
    return { port, partition: 0, change }
  }

  async #openTopic(name: string) {
    validate(TOPIC_PARAMETERS.topic, name, 'the target')
    if (isInternalTopic(name)) invalid(`cannot write to internal topic ${name}`)
    const owner = this.#targets.records.authorize(this.#request, [
      { operation: 'write', type: 'topic', name },
    ])
    checkQuota(this.#request.traffic!, 'produce')
    return { owner, ...(await this.#targets.openTopic(name, this.#request)) }
  }
}

function parseRecord(body: Buffer): OutgoingRecord {
  // This bounds the nesting and the keys of all but the record's JSON content.
  const record = validate(RECORD_SCHEMA, parseJsonEnvelope(body, ['json']), 'the body')
  if (hasLongKey(body)) throw new SyntaxError(`a key is longer than ${JSON_KEY_BYTES_MAX} bytes`)
  const { key, value, headers = [] } = record as { key?: unknown; value?: unknown; headers?: object }
  const entries = Array.isArray(headers) ? headers : Object.entries(headers).map(headerOf)
  const fields = {
    key: jsonAsText(key),
    ...(value !== undefined && { value: jsonAsText(value) }),
    headers: entries.map((header) => ({ key: header?.key, value: jsonAsText(header?.value) })),
  }
  return recordFromJson(fields, (reason) => invalid(`the record ${reason}`))
}

/** The value of a header that is itself named `json` is still unparsed. */
function headerOf([key, value]: [string, unknown]): object {
  return { key, value: key === 'json' ? parseJsonEnvelope((value as RawJson).bytes, ['json']) : value }
}

/** Replaces `{"json": ...}` with its text. Parsing and serializing a large value could block the event loop. */
function jsonAsText(content: unknown): unknown {
  const json = (content as { json?: RawJson } | null | undefined)?.json
  if (json === undefined || Object.keys(content as object).length > 1) return content
  if (json.depth > JSON_DEPTH_MAX)
    invalid(`the record's JSON is nested more than ${JSON_DEPTH_MAX} levels deep`)
  return json.bytes.toString()
}

/** Builds the record that `webhooks.send` writes in the SDKs. */
function parseEvent(body: Buffer): OutgoingRecord {
  const event = validate(EVENT_SCHEMA, parseJsonEnvelope(body, ['payload']), 'the body')
  const { tenant, type, id, payload, traceparent, tracestate } = event as Validated<typeof EVENT_SCHEMA>
  const { bytes } = payload as RawJson
  if (bytes.length > EVENT_PAYLOAD_BYTES_MAX) invalid(`the payload exceeds ${EVENT_PAYLOAD_BYTES_MAX} bytes`)
  const fields = Object.entries({ tenant, 'event-type': type, 'webhook-id': id, traceparent, tracestate })
  const headers = fields.flatMap(([name, text]) => (text === undefined ? [] : textHeader(name, text)))
  // A view would retain the body's white space, which is charged to no budget.
  return { key: Buffer.from(tenant), value: Buffer.from(bytes), headers }
}

function validate(schema: JsonSchema, value: unknown, subject: string): unknown {
  const isValid = compileSchema(schema)
  return isValid(value) ? value : invalid(formatValidationError(isValid.errors!, subject))
}

function invalid(detail: string): never {
  throw httpProblemError('bad-request', detail)
}
