/** The scenario driver of the JavaScript SDK. README.md describes its protocol. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import {
  expressRateLimit,
  type Job,
  Millrace,
  type MillraceError,
  NonRetryableError,
  type RunningJob,
  SnoozeError,
} from '../../../sdk/javascript/src/node-client.ts'
import { fromWire } from '../../../sdk/javascript/src/transport/spelling.ts'

type Fields<Names extends string, Value> = Readonly<Record<Names, Value>>
/** The arguments of all operations. Each request has only some of them. */
type Request = Fields<'id' | 'client' | 'target' | 'work' | 'limit' | 'attempts', number> &
  Fields<'fence' | 'cost' | 'priority' | 'concurrency' | `${string}_ms`, number> &
  Fields<'group_concurrency' | 'jitter' | 'stalls' | 'progress' | `${string}_jobs`, number> &
  Fields<'rate_limit' | 'group_rate_limit', { limit: number; window: string }> &
  Fields<'op' | 'name' | 'namespace' | 'key' | 'lease' | 'by' | 'queue' | 'job' | 'owner', string> &
  Fields<
    'pattern' | 'group' | 'log' | 'search' | 'url' | 'deduplication_id' | 'key_header' | 'throw' | 'run_at',
    string
  > &
  Fields<'token' | 'username' | 'password' | `${string}_file`, string> &
  Fields<'urls' | 'topics' | 'payloads' | 'depends_on' | 'last_depends_on', string[]> &
  Fields<'tenant' | 'type' | 'topic' | 'integer' | 'idempotency_key' | 'status_topic' | 'link', string> &
  Fields<'event_types' | 'names', string[]> &
  Fields<'endpoint_settings' | 'retry' | 'filter', object> &
  Fields<'payload' | 'result', unknown> &
  Fields<'fail_closed' | 'unserializable' | 'hangs' | 'routing' | 'debounce' | 'at_most_once', boolean> &
  Fields<'match' | 'descriptor', Record<string, string>> &
  Fields<'dry_run', boolean> &
  Fields<'descriptor_header', string> &
  Fields<'unit', 'domain' | 'key'> &
  Fields<'state', Job['state']>

const clients = new Map<number, Millrace>()
const stoppers = new Map<number, () => void>()
const locksByWork = new Map<number, { name: string; token: number }>()
const finishers: ((request: Request) => void)[] = []

function emit(message: object): void {
  console.log(JSON.stringify(message, (_, value) => (typeof value === 'bigint' ? String(value) : value)))
}

function describeError(error: unknown) {
  const { name, message, status, type } = error as MillraceError
  return { kind: name.replace(/Error$/, ''), message, status, type }
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

/** Omits the fields that a request does not have, because the SDK rejects an undefined filter. */
function given<Options extends object>(options: Options): Options {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as Options
}

async function runWork(id: number, details: object, signal: AbortSignal, hangs = false): Promise<unknown> {
  const work = finishers.length
  let isFinished = false
  emit({ ...details, id, event: 'started', work })
  const finish = await new Promise<Request | null>((resolve) => {
    finishers.push((request) => {
      isFinished = true
      resolve(request)
    })
    signal.addEventListener('abort', () => {
      if (!isFinished) emit({ id, event: 'cancelled', work })
      if (!hangs) resolve(null)
    })
  })
  if (finish === null) throw signal.reason
  if (finish.throw === 'retryable') throw new Error('boom', { cause: new Error('root cause') })
  if (finish.throw) throw new NonRetryableError('boom')
  if (finish.snooze_ms !== undefined) throw new SnoozeError(finish.snooze_ms)
  return finish.unserializable ? new Map() : finish.result
}

async function runJob({ id, progress, log, hangs }: Request, job: RunningJob, signal: AbortSignal) {
  if (progress !== undefined) job.progress(progress)
  if (log !== undefined) job.log(log)
  const results = job.dependsOn && (await job.dependencyResults())
  return runWork(id, { ...job, job: job.id, dependency_results: results }, signal, hangs)
}

function bulkFilter({ filter, dry_run: dryRun }: Request): object {
  return filter && { ...filter, dryRun }
}

function fenced<Service extends Millrace['counters' | 'jobs']>(service: Service, work?: number): Service {
  return work === undefined ? service : (service.fencedBy(locksByWork.get(work)!) as Service)
}

const OPERATIONS: Record<string, (client: Millrace, request: Request) => unknown> = {
  connect(_, request) {
    const { id, urls: url, token, username, password } = request
    const [ca, cert, key] = [request.ca_file, request.cert_file, request.key_file].map(
      (file) => file && readFileSync(file),
    )
    const settings = {
      routing: request.routing,
      requestTimeoutMs: request.request_timeout_ms,
      retryTimeoutMs: request.retry_timeout_ms,
      checkTimeoutMs: request.check_timeout_ms,
    }
    clients.set(id, new Millrace({ url, token, username, password, tls: { ca, cert, key }, ...settings }))
  },
  close: (client) => client.close(),
  stop: (_, { target }) => stoppers.get(target)!(),
  finish: (_, request) => finishers[request.work]!(request),
  async serve(client, { id, limit, cost, fail_closed: failClosed, key_header: header, descriptor_header }) {
    const middleware = expressRateLimit(client, {
      limit: descriptor_header ? undefined : String(limit),
      descriptor: descriptor_header
        ? (request) => ({ [limit]: request.get(descriptor_header), absent: null })
        : undefined,
      cost,
      failClosed,
      key: header ? (request) => request.get(header) : undefined,
      onError: (error) => emit({ id, event: 'error', ...describeError(error) }),
    })
    // This import is slow, and few scenarios need it.
    const { default: express } = await import('express')
    const server = express()
      .use(middleware)
      .get('/', (_, response) => response.end())
      .listen(0, '127.0.0.1')
    await once(server, 'listening')
    return server.address()
  },

  async relay({ jobs, schedules, records, webhooks }, { queue, job }) {
    const { payload } = await jobs.get(queue, job)
    await schedules.set(queue, { pattern: '@yearly', target: { queue, payload } })
    await jobs.delete(queue, job)
    await jobs.enqueue(queue, (await schedules.get(queue)).target.payload)
    const [listed] = await all(jobs.list(queue))
    const { id } = await jobs.enqueue(queue, listed!.payload)
    const worker = jobs.worker(queue, (running) => running.payload)
    const { result } = await jobs.waitFor(queue, id)
    await worker.stop()
    await records.publish(queue, result)
    await webhooks.send({ topic: queue, tenant: queue, type: 'relayed', payload: result })
  },

  'limits.set': ({ limits }, { name, limit, window_ms, match }) =>
    limits.set(name, {
      limit,
      ...given({ match }),
      ...(window_ms ? { window: `${window_ms}ms` } : { algorithm: 'concurrency', lease: '1h' }),
    }),
  'limits.partition_by': ({ limits }, { unit }) => limits.partitionBy(unit),
  'limits.set_override': ({ limits }, { name, key, limit, expires_in_ms: ms }) =>
    limits.setOverride(name, key, { limit, expiresIn: ms ? `${ms}ms` : undefined }),
  'limits.list_overrides': ({ limits }, { name }) => all(limits.listOverrides(name)),
  'limits.delete_override': ({ limits }, { name, key }) => limits.deleteOverride(name, key),
  'limits.check_descriptor': ({ limits }, { descriptor, cost }) =>
    limits.checkDescriptor(descriptor, { cost }),
  'limits.release_descriptor': ({ limits }, { descriptor, lease }) =>
    limits.releaseDescriptor(descriptor, lease),
  'limits.get': ({ limits }, { name }) => limits.get(name),
  'limits.list': ({ limits }) => all(limits.list()),
  'limits.delete': ({ limits }, { name }) => limits.delete(name),
  'limits.check': ({ limits }, { name, key, cost }) => limits.check(name, key, { cost }),
  'limits.release': ({ limits }, { name, key, lease }) => limits.release(name, key, lease),
  'limits.refund': ({ limits }, { name, key, cost }) => limits.refund(name, key, { cost }),
  'limits.penalty': ({ limits }, { name, key, cost }) => limits.penalty(name, key, { cost }),
  'limits.block': ({ limits }, { name, key, for_ms }) => limits.block(name, key, `${for_ms}ms`),
  'limits.reset': ({ limits }, { name, key }) => limits.reset(name, key),

  'counters.increment': ({ counters }, { namespace, name, by, fence, idempotency_key: idempotencyKey }) =>
    fenced(counters, fence).increment(namespace, name, BigInt(by), { idempotencyKey }).then(String),
  'counters.get': ({ counters }, { namespace, name }) => counters.get(namespace, name).then(String),
  'counters.list': async ({ counters }, { namespace }) =>
    (await all(counters.list(namespace))).map(({ name, value }) => ({ name, value: String(value) })),
  'counters.reset': ({ counters }, { namespace, name }) => counters.reset(namespace, name).then(String),
  'counters.delete': ({ counters }, { namespace, name }) => counters.delete(namespace, name),

  'locks.get': ({ locks }, { name }) => locks.get(name),
  'locks.list': ({ locks }) => all(locks.list()),
  async 'locks.try'({ locks }, { name }) {
    const lock = await locks.tryAcquire(name)
    await lock?.release()
    return lock !== null
  },
  'locks.hold': ({ locks }, { id, name, owner, ttl_ms: ttlMs, wait_ms: waitMs }) =>
    locks.withLock(
      name,
      (lock) => {
        locksByWork.set(finishers.length, lock)
        return runWork(id, { token: lock.token }, lock.signal)
      },
      { owner, ttlMs, waitMs },
    ),
  'locks.elect'({ locks }, { id, name, owner, ttl_ms: ttlMs }) {
    const stop = new AbortController()
    stoppers.set(id, () => stop.abort())
    const options = { owner, ttlMs, signal: stop.signal }
    return locks.elect(name, ({ token, signal }) => runWork(id, { token }, signal), options)
  },

  'queues.set'({ queues }, request) {
    const { attempts, retry_delay_ms: delay_ms, jitter, stalls } = request
    const { timeout_ms, concurrency, group_concurrency, rate_limit, group_rate_limit } = request
    const limits = { timeout_ms, concurrency, group_concurrency, rate_limit, group_rate_limit }
    const retention = Object.fromEntries(Object.entries(request).filter(([name]) => /retention/.test(name)))
    return queues.set(
      request.name,
      fromWire({ ...limits, ...retention, retry: { attempts, delay_ms, jitter, stalls } }),
    )
  },
  'queues.pause': ({ queues }, { name }) => queues.pause(name),
  'queues.resume': ({ queues }, { name }) => queues.resume(name),
  'queues.get': ({ queues }, { name }) => queues.get(name),
  'queues.list': ({ queues }) => all(queues.list()),
  'queues.delete': ({ queues }, { name }) => queues.delete(name),

  'jobs.enqueue': ({ jobs }, request) =>
    fenced(jobs, request.fence).enqueue(request.queue, request.payload, {
      name: request.name,
      retry: fromWire(request.retry),
      idempotencyKey: request.idempotency_key,
      debounce: request.debounce,
      atMostOnce: request.at_most_once,
      delayMs: request.delay_ms,
      runAt: request.run_at && new Date(request.run_at),
      priority: request.priority,
      deduplicationId: request.deduplication_id,
      timeoutMs: request.timeout_ms,
      group: request.group,
      dependsOn: request.depends_on,
    }),
  'jobs.enqueue_many': ({ jobs }, { queue, payloads, last_depends_on: dependsOn }) =>
    jobs.enqueueMany(
      queue,
      payloads.map((payload, index) =>
        index === payloads.length - 1 ? { payload, dependsOn } : { payload },
      ),
    ),
  'jobs.get': ({ jobs }, { queue, job }) => jobs.get(queue, job),
  'jobs.list': ({ jobs }, { queue, state, name, search }) =>
    all(jobs.list(queue, given({ state, name, search }))),
  'jobs.find': ({ jobs }, { queue, deduplication_id: id, name }) => jobs.find(queue, id, given({ name })),
  'jobs.cancel_by_deduplication_id': ({ jobs }, { queue, deduplication_id: id, name }) =>
    jobs.cancelByDeduplicationId(queue, id, given({ name })),
  'jobs.wait_for': ({ jobs }, { queue, job }) => jobs.waitFor(queue, job),
  'jobs.result': async ({ jobs }, { queue, job }) => (await jobs.waitFor(queue, job)).result,
  'jobs.cancel': ({ jobs }, { queue, job }) => jobs.cancel(queue, job),
  'jobs.retry': ({ jobs }, { queue, job }) => jobs.retry(queue, job),
  'jobs.promote': ({ jobs }, { queue, job }) => jobs.promote(queue, job),
  'jobs.delete': ({ jobs }, { queue, job }) => jobs.delete(queue, job),
  'jobs.retry_many': ({ jobs }, request) => jobs.retryMany(request.queue, bulkFilter(request)),
  'jobs.cancel_many': ({ jobs }, request) => jobs.cancelMany(request.queue, bulkFilter(request)),
  'jobs.promote_many': ({ jobs }, request) => jobs.promoteMany(request.queue, bulkFilter(request)),
  'jobs.delete_many': ({ jobs }, request) => jobs.deleteMany(request.queue, bulkFilter(request)),
  'jobs.work'({ jobs }, request) {
    const { id, queue, concurrency, lease_ms: leaseMs, stop_timeout_ms: timeoutMs } = request
    const onError = (error: unknown) => emit({ id, event: 'worker-error', ...describeError(error) })
    const options = { concurrency, leaseMs, onError }
    const handler = (job: RunningJob, signal: AbortSignal) => runJob(request, job, signal)
    const byName = request.names && Object.fromEntries(request.names.map((name) => [name, handler]))
    const worker = jobs.worker(queue, byName ?? handler, options)
    stoppers.set(id, () => void worker.stop({ timeoutMs }))
    return worker.done
  },

  'schedules.set': ({ schedules }, { name, pattern, queue, payload }) =>
    schedules.set(name, { pattern, target: { queue, payload } }),
  'schedules.get': ({ schedules }, { name }) => schedules.get(name),
  'schedules.list': ({ schedules }) => all(schedules.list()),
  'schedules.delete': ({ schedules }, { name }) => schedules.delete(name),
  'schedules.pause': ({ schedules }, { name }) => schedules.pause(name),
  'schedules.resume': ({ schedules }, { name }) => schedules.resume(name),
  'schedules.trigger': ({ schedules }, { name }) => schedules.trigger(name),
  'schedules.runs': ({ schedules }, { name }) => all(schedules.runs(name)),

  'webhooks.send': (
    { webhooks },
    { tenant, type, payload, integer, idempotency_key: idempotencyKey, topic },
  ) =>
    webhooks.send({
      tenant,
      type,
      idempotencyKey,
      topic,
      payload: integer === undefined ? payload : { ...(payload as object), integer: BigInt(integer) },
    }),
  'webhooks.set': ({ webhooks }, { name, url, topics, tenant, status_topic }) =>
    webhooks.set(name, given({ url, topics, tenant, statusTopic: status_topic })),
  'webhooks.get': ({ webhooks }, { name }) => webhooks.get(name),
  'webhooks.list': ({ webhooks }, { tenant }) => all(webhooks.list(given({ tenant }))),
  'webhooks.tenant_attempts': ({ webhooks }, { tenant, state }) =>
    all(webhooks.tenantAttempts(tenant, given({ state: state as 'failed' }))),
  'webhooks.create_portal_link': ({ webhooks }, { tenant, topics, event_types, ttl_ms, endpoint_settings }) =>
    webhooks.createPortalLink(tenant, fromWire(given({ topics, event_types, ttl_ms, endpoint_settings }))),
  'webhooks.revoke_portal_links': ({ webhooks }, { tenant, link }) =>
    link === undefined ? webhooks.revokePortalLinks(tenant) : webhooks.revokePortalLinks(tenant, link),
  'webhooks.delete': ({ webhooks }, { name }) => webhooks.delete(name),
  'webhooks.pause': ({ webhooks }, { name }) => webhooks.pause(name),
  'webhooks.resume': ({ webhooks }, { name }) => webhooks.resume(name),
  'webhooks.test': ({ webhooks }, { name }) => webhooks.test(name),
  'webhooks.attempts': ({ webhooks }, { name }) => all(webhooks.attempts(name)),
  'webhooks.replay': ({ webhooks }, { name }) => webhooks.replay(name, { since: new Date(0).toISOString() }),
}

async function respond(request: Request): Promise<void> {
  const { id, op, client } = request
  try {
    emit({ id, result: (await OPERATIONS[op]!(clients.get(client)!, request)) ?? null })
  } catch (error) {
    emit({ id, error: describeError(error) })
  }
}

for await (const line of createInterface(process.stdin)) void respond(JSON.parse(line))
process.exit()
