import { InvalidRequestError } from '../errors.ts'
import { formatTarget, withinSize } from '../transport/encoding.ts'
import { type Key, keyText, rejectUnknownOptions } from '../transport/options.ts'
import { validateRequest } from '../transport/validation.ts'
import { encodeIncrement } from './counters.ts'
import {
  encodeSingleJob,
  JOB_OPTIONS,
  type JobOptions,
  type QueueTypes,
  type UntypedQueues,
  withFields,
} from './jobs.ts'
import { inserterOf, type OutboxConnection } from './outbox-connection.ts'
import { encodeRecord, type RecordOptions } from './records.ts'
import { traceSend } from './tracing.ts'
import { EVENT_FIELDS, encodeEvent, type WebhookEvent } from './webhooks.ts'

interface Ordering {
  /** The relay applies rows with the same key, of up to 255 characters, in order. Default: no order. */
  readonly orderingKey?: Key | undefined
}

/** The calls of a transactional outbox. Each inserts one row, which takes effect once if you commit. */
export interface Outbox<Types extends QueueTypes<Types> = UntypedQueues> {
  readonly jobs: {
    enqueue<Name extends keyof Types & string>(
      queue: Name,
      payload: Types[Name]['payload'],
      options?: JobOptions & Ordering,
    ): Promise<void>
  }
  readonly webhooks: {
    send(event: Omit<WebhookEvent, 'idempotencyKey'> & Ordering, ...extra: []): Promise<{ id: string }>
  }
  readonly records: {
    publish(topic: string, value: unknown, options?: RecordOptions & Ordering): Promise<void>
  }
  readonly counters: {
    increment(namespace: string, name: Key, by?: number | bigint, options?: Ordering): Promise<void>
  }
}

const INSERT =
  'INSERT INTO millrace.outbox (kind, target, body, ordering_key) SELECT $1, $2, $3::text::json, $4'
const ROW_BYTES_MAX = 400 * 1024
/** The direct call for each kind of row, and the name of its target. */
const KINDS = {
  job: ['post /v1/queues/{queue}/jobs', 'queue'],
  webhook: ['post /v1/topics/{topic}/records', 'topic'],
  record: ['post /v1/topics/{topic}/records', 'topic'],
  counter: ['post /v1/counters/{namespace}', 'namespace'],
} as const

/** Returns an outbox that validates each row first, because a failed INSERT would abort the transaction. */
export function createOutbox(connection: OutboxConnection): Outbox {
  const insertRow = inserterOf(connection)
  async function insert(kind: keyof typeof KINDS, target: string, body: string, { orderingKey }: Ordering) {
    const key = keyText(orderingKey) ?? null
    if (key !== null && (typeof key !== 'string' || !/^[^\0]{0,255}$/u.test(key)))
      throw new InvalidRequestError('orderingKey must be an integer, or up to 255 characters without NUL')
    const values = [kind, target, withinSize('the outbox row', body, ROW_BYTES_MAX), key]
    const [operation, parameter] = KINDS[kind]
    const path = { [parameter]: target }
    formatTarget(operation, path)
    // The relay would wait forever for a queue that cannot be created.
    if (kind === 'job') validateRequest('put /v1/queues/{queue}', { path })
    validateRequest(operation, { path, body: kind === 'webhook' ? undefined : JSON.parse(body) })
    await insertRow(INSERT, values)
  }
  return {
    jobs: {
      async enqueue(queue, payload, options = {}) {
        rejectUnknownOptions(options, [...JOB_OPTIONS, 'orderingKey'])
        const json = encodeSingleJob(payload, options)
        await traceSend(queue, (context) => insert('job', queue, withFields(json, context), options))
      },
    },
    webhooks: {
      async send(event, ...extra) {
        rejectUnknownOptions(event, [...EVENT_FIELDS, 'orderingKey'])
        const { topic, tenant, type, id, value } = encodeEvent(event, extra)
        const json = withFields(`{"payload":${value}}`, { tenant, type, id })
        await traceSend(topic, (context) => insert('webhook', topic, withFields(json, context), event))
        return { id }
      },
    },
    records: {
      async publish(topic, value, options = {}) {
        rejectUnknownOptions(options, ['key', 'headers', 'orderingKey'])
        const body = encodeRecord(value instanceof Blob ? await value.arrayBuffer() : value, options)
        await insert('record', topic, body, options)
      },
    },
    counters: {
      async increment(namespace, name, by = 1, options = {}) {
        rejectUnknownOptions(options, ['orderingKey'])
        await insert('counter', namespace, encodeIncrement(name, by).json, options)
      },
    },
  }
}
