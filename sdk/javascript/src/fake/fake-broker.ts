import { isDeepStrictEqual } from 'node:util'
import { MillraceError } from '../errors.ts'
import type { NewJob, Operations, QueueSettings, Retry } from '../generated/models.ts'
import type { Check, Content, Increment, JobBatch, NewHeader } from '../generated/paths.ts'
import { parseJson } from '../json.ts'
import { type CounterValue, counterValue } from '../services/counters.ts'
import { onAbort } from '../time.ts'
import { errorOf, parseObject } from '../transport/encoding.ts'
import { currentTimestamp, type LocalRequest } from '../transport/node-runtime.ts'
import { fromWire } from '../transport/spelling.ts'
import { validateRequest } from '../transport/validation.ts'

/** A job that a fake client has recorded, with the outcome of `runJobs`. */
export interface RecordedJob extends NewJob {
  id: string
  queue: string
  state: 'waiting' | 'running' | 'completed' | 'failed'
  /** The number of attempts so far. */
  attempt: number
  /** Reading it throws `ResultDroppedError` if it could not be stored. */
  result?: unknown
}

/** The effects of a fake client's calls, oldest first. A repeated idempotency key adds nothing. */
export interface Recorded {
  readonly jobs: RecordedJob[]
  readonly events: { id: string; topic: string; tenant: string; type: string; payload: unknown }[]
  readonly records: { topic: string; key: unknown; value: unknown; headers: Record<string, unknown> }[]
  readonly increments: { namespace: string; name: string; by: CounterValue }[]
}

type PublishedRecord = { key: Content; value: Content; headers: NewHeader[] }
type Settings = Record<string, unknown>

const DENIED_SECONDS = 60

/** Responds to the requests of a fake client from memory. */
export class FakeBroker {
  readonly recorded: Recorded = { jobs: [], events: [], records: [], increments: [] }
  readonly denials = new Set<{ readonly name: string; readonly key: string | undefined }>()
  /** The retry policies of the queues that `queues.set` has saved. */
  readonly retries = new Map<string, Retry | undefined>()
  /** By job ID. They are not in `recorded`, so that a test can compare that with constants. */
  readonly enqueueTimes = new Map<string, string>()
  readonly #byKey = new Map<string, { body: unknown; response: object }>()
  readonly #definitions = new Map<string, Settings>()
  #lastId = 0

  async respond({
    operation: name,
    path = {},
    query,
    json,
    idempotencyKey,
    signal,
  }: LocalRequest): Promise<object> {
    const operation = name as keyof Operations
    const body = parseJson(json ?? '{}')
    validateRequest(operation, { path, query, body })
    if (operation === 'post /v1/queues/{queue}/take')
      return signal ? new Promise((_, reject) => onAbort([signal], reject)) : { jobs: [] }
    if (idempotencyKey === undefined) return this.#apply(operation, path, body)
    const key = `${path['topic']} ${idempotencyKey}`
    const first = this.#byKey.get(key) ?? {
      body: comparable(parseJson(json!)),
      response: this.#apply(operation, path, body),
    }
    this.#byKey.set(key, first)
    if (isDeepStrictEqual(first.body, comparable(parseJson(json!)))) return first.response
    const detail = 'the idempotency key was already used for a different request'
    throw errorOf({ type: 'idempotency-key-reused', title: detail, status: 422, detail })
  }

  /** Applies the row of an outbox, as if its transaction had committed. */
  applyRow([kind, target, json]: readonly (string | null)[]): void {
    const body = parseJson<Increment & PublishedRecord & Recorded['events'][number]>(json!)
    if (kind === 'job') this.#enqueue(target!, [body])
    else if (kind === 'counter') this.#increment(target!, body)
    else if (kind === 'record') this.#publish(target!, body)
    else this.recorded.events.push({ ...body, topic: target! })
  }

  #apply(operation: keyof Operations, path: Record<string, string>, body: unknown): object {
    const { queue = '', topic = '', namespace = '', name = queue, id } = path
    switch (operation) {
      case 'post /v1/queues/{queue}/jobs':
        return this.#enqueue(queue, [body])[0]!
      case 'post /v1/queues/{queue}/job-batches':
        return { jobs: this.#enqueue(queue, (body as JobBatch).jobs) }
      case 'post /v1/topics/{topic}/records':
        return { records: [{ partition: 0, offset: this.#publish(topic, body as never), timestamp: 0 }] }
      case 'post /v1/counters/{namespace}':
        return Array.isArray(body)
          ? { results: body.map((increment) => this.#increment(namespace, increment)) }
          : this.#increment(namespace, body as Increment)
      case 'get /v1/counters/{namespace}/{name}':
        return this.#counter(namespace, name)
      case 'post /v1/limit-checks':
        return { results: (body as Check[]).map((check) => this.#check(check)) }
      case 'put /v1/locks/{name}':
      case 'post /v1/locks/{name}/renew':
      case 'delete /v1/locks/{name}':
        return { name, token: ++this.#lastId }
      case 'put /v1/queues/{queue}':
      case 'patch /v1/queues/{queue}': {
        const settings = this.#save(operation, name, body)
        this.retries.set(queue, fromWire<QueueSettings>(settings).retry)
        return { name, ...settings }
      }
      case 'put /v1/limits/{name}':
      case 'patch /v1/limits/{name}':
        return { name, ...this.#save(operation, name, body) }
      case 'put /v1/schedules/{id}':
      case 'patch /v1/schedules/{id}':
      case 'put /v1/webhooks/{id}':
      case 'patch /v1/webhooks/{id}':
        return { id, ...this.#save(operation, id!, body) }
      default:
        throw new MillraceError(
          `the fake client does not support ${operation}: mock this method, or use a broker`,
        )
    }
  }

  /** Saves a definition, and returns all of its settings. */
  #save(operation: string, name: string, body: unknown): Settings {
    const [method, template] = operation.split(' ')
    const key = `${template} ${name}`
    const { unset = [], ...changes } = body as Settings & { unset?: string[] }
    const settings = merged((method === 'patch' && this.#definitions.get(key)) || {}, changes, unset)
    validateRequest(`put ${template}` as keyof Operations, { body: settings })
    this.#definitions.set(key, settings)
    return settings
  }

  #enqueue(queue: string, batch: readonly unknown[]): object[] {
    const { jobs } = this.recorded
    const ids: string[] = []
    return fromWire<NewJob[]>(batch).map((job) => {
      const { deduplicationId: key, debounce, dependsOn } = job
      if (dependsOn) job.dependsOn = dependsOn.map((id) => (id[0] === '#' ? ids[Number(id.slice(1))]! : id))
      const holds = (other: RecordedJob) =>
        other.queue === queue &&
        other.name === job.name &&
        other.deduplicationId === key &&
        (other.state === 'waiting' || (other.state === 'running' && !debounce))
      const holder = key === undefined ? undefined : jobs.findLast(holds)
      const id = holder?.id ?? `job-${++this.#lastId}`
      if (holder === undefined) jobs.push({ id, queue, ...job, state: 'waiting', attempt: 0 })
      else if (debounce) Object.assign(holder, job)
      if (holder === undefined || debounce) this.enqueueTimes.set(id, currentTimestamp())
      ids.push(id)
      return { id, duplicate: holder !== undefined }
    })
  }

  /** Returns the record's offset. */
  #publish(topic: string, record: PublishedRecord): number {
    const { events, records } = this.recorded
    const headers = Object.fromEntries(record.headers.map(({ key, value }) => [key, decode(value)]))
    const { 'webhook-id': id, tenant, 'event-type': type } = headers as Record<string, string>
    const value = decode(record.value)
    if (id && tenant && type && typeof value === 'string')
      return events.push({ id, topic, tenant, type, payload: parseJson(value) }) - 1
    return records.push({ topic, key: decode(record.key), value, headers }) - 1
  }

  #increment(namespace: string, { name, by = 1 }: Increment): object {
    this.recorded.increments.push({ namespace, name, by: counterValue(String(by)) })
    return this.#counter(namespace, name)
  }

  #counter(namespace: string, name: string): object {
    const increments = this.recorded.increments.filter(
      (one) => one.namespace === namespace && one.name === name,
    )
    return { name, value: String(increments.reduce((sum, { by }) => sum + BigInt(by), 0n)) }
  }

  #check({ name, key = '', descriptor }: Check): object {
    const keys = descriptor ? Object.values(descriptor) : [key]
    const denial = [...this.denials].find(
      (one) => (descriptor || one.name === name) && (one.key === undefined || keys.includes(one.key)),
    )
    const waitMs = denial ? DENIED_SECONDS * 1000 : 0
    return {
      allowed: !denial,
      name: denial?.name ?? name ?? null,
      limit: 1,
      remaining: denial ? 0 : 1,
      reset_ms: waitMs,
      retry_after_ms: waitMs,
      ...(denial && { rejected_by: [denial.name] }),
      headers: denial ? { 'Retry-After': String(DENIED_SECONDS) } : {},
    }
  }
}

/** Merges like a broker, except that it keeps the settings that a change contradicts. */
function merged(stored: Settings, changes: Settings, unset: readonly string[], parent = ''): Settings {
  const kept = Object.entries(stored).filter(([name]) => !unset.includes(parent + name))
  const settings = { ...Object.fromEntries(kept), ...changes }
  for (const [name, value] of kept)
    if (
      /^(retry|(group_)?rate_limit|misfire|target|breaker|tls)$/.test(name) &&
      value &&
      changes[name] !== null
    )
      settings[name] = merged(
        value as Settings,
        { ...(changes[name] as Settings) },
        unset,
        `${parent}${name}.`,
      )
  return settings
}

function decode(content: Content = null): unknown {
  if (content === null || typeof content === 'string') return content
  return content.base64 === undefined ? content.json : Buffer.from(content.base64, 'base64')
}

/** Returns a request without what may differ in a retry: its trace context, and the order of an event's fields. */
function comparable(value: unknown, name = ''): unknown {
  if (name === 'value' && typeof value === 'string') return parseObject(value) ?? value
  if (typeof value !== 'object' || value === null || name === 'payload') return value
  const fields = Object.entries(value).filter(
    ([name, field]) => !/^trace(parent|state)$/.test(typeof field?.key === 'string' ? field.key : name),
  )
  return Object.fromEntries(fields.map(([name, field]) => [name, comparable(field, name)]))
}
