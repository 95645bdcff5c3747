import { percentile } from '../../test/support/checkers/statistics.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { httpLength, measureClosedLoop, openConnection, type SendRequest } from './closed-loop.ts'

/** A lock benchmark, passed to this program as a JSON argument. */
export type LocksTask =
  /** Each client repeatedly acquires and releases uncontended locks. */
  | { readonly kind: 'cycles'; readonly of: LockServer; readonly clients: number; readonly seconds: number }
  /** All clients contend for one lock and release it immediately. */
  | { readonly kind: 'hand-over'; readonly port: number; readonly clients: number; readonly seconds: number }

/** A lock server and its protocol. */
interface LockServer {
  readonly as: 'http' | 'resp' | 'etcd' | 'redis'
  readonly port: number
}

export interface LocksOutcome {
  /** Acquire/release cycles or handovers per second. */
  readonly perSecond: number
  /** Duration of a cycle, or time from a release request to the next holder's response. */
  readonly p50Ms: number
  readonly p99Ms: number
}

/** Locks per client, so that consecutive cycles use different locks. */
const LOCKS = 100
const WARM_UP_MS = 1_000
const TTL_SECONDS = 60
/** Allowed deviation from FIFO order, because concurrent requests can be reordered. */
const ORDER_TOLERANCE = 10
/** Deletes a lock only if the caller still owns it, as Redlock clients do. */
const RELEASE_SCRIPT =
  'if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end'

const task = JSON.parse(process.argv[2]!) as LocksTask

/** Acquires and releases the named lock. */
type Cycle = (lock: string) => Promise<void>

function requestOf(method: string, path: string, body = ''): string {
  const head = `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n`
  return `${head}Content-Length: ${body.length}\r\n\r\n${body}`
}

function fieldOf(response: string, pattern: RegExp): string {
  const found = pattern.exec(response)
  if (found === null) throw new Error(response)
  return found[1]!
}

function httpCycle(send: SendRequest): Cycle {
  return async (lock) => {
    const response = await send(requestOf('PUT', `/v1/locks/${lock}`, '{"owner":"bench"}'))
    const token = fieldOf(response, /"token":(\d+)/)
    await send(requestOf('DELETE', `/v1/locks/${lock}?token=${token}`))
  }
}

/**
 * Returns a function that acquires and releases an etcd lock. All its locks share one lease, as in etcd's own
 * clients.
 */
async function etcdCycle(send: SendRequest): Promise<Cycle> {
  const granted = await send(requestOf('POST', '/v3/lease/grant', `{"TTL":${TTL_SECONDS}}`))
  const lease = fieldOf(granted, /"ID":"(\d+)"/)
  return async (lock) => {
    const name = Buffer.from(lock).toString('base64')
    const response = await send(requestOf('POST', '/v3/lock/lock', `{"name":"${name}","lease":"${lease}"}`))
    await send(requestOf('POST', '/v3/lock/unlock', `{"key":"${fieldOf(response, /"key":"([^"]+)"/)}"}`))
  }
}

function commandOf(...words: string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
}

function respCycle(send: SendRequest): Cycle {
  return async (lock) => {
    const response = await send(commandOf('LOCK.ACQUIRE', lock, String(TTL_SECONDS * 1_000)))
    await send(commandOf('LOCK.RELEASE', lock, response.slice(1, -2)))
  }
}

function redisCycle(send: SendRequest): Cycle {
  let token = 0
  return async (lock) => {
    const ownerToken = String(token++)
    await send(commandOf('SET', lock, ownerToken, 'NX', 'PX', String(TTL_SECONDS * 1_000)))
    await send(commandOf('EVAL', RELEASE_SCRIPT, '1', lock, ownerToken))
  }
}

/** Validates a success reply (OK, a token or a key count) and returns its length. */
function respLength(prefix: string): number {
  if (!/^(?:\+OK|:[1-9]\d*)\r\n$/.test(prefix)) throw new Error(prefix)
  return prefix.length
}

async function openCycle({ as, port }: LockServer): Promise<Cycle> {
  const send = await openConnection(port, as === 'resp' || as === 'redis' ? respLength : httpLength)
  return await { http: httpCycle, resp: respCycle, etcd: etcdCycle, redis: redisCycle }[as](send)
}

async function measureCycles(of: LockServer, clients: number, seconds: number): Promise<LocksOutcome> {
  const cycles = await Promise.all(Array.from({ length: clients }, () => openCycle(of)))
  const outcome = await measureClosedLoop(seconds, clients, (client, turn) =>
    cycles[client]!(`lock-${client}-${turn % LOCKS}`),
  )
  return { ...outcome, perSecond: outcome.responsesPerSecond }
}

/** Measures a contended lock. Throws if it is not granted in FIFO order. */
async function measureHandOver(port: number, clients: number, seconds: number): Promise<LocksOutcome> {
  const senders = await Promise.all(Array.from({ length: clients }, () => openConnection(port, httpLength)))
  const timesMs: number[] = []
  /** Sequence number of each client's last grant. */
  const lastGrants = new Map<number, number>()
  let turn = 0
  let releasedMs = 0
  let isDone = false
  const client = async (index: number): Promise<void> => {
    while (!isDone) {
      const response = await senders[index]!(requestOf('PUT', '/v1/locks/one', '{"wait_ms":60000}'))
      timesMs.push(performance.now() - releasedMs)
      const since = ++turn - (lastGrants.get(index) ?? turn - clients)
      if (Math.abs(since - clients) > ORDER_TOLERANCE)
        throw new Error(`FIFO order violated: client ${index} last held the lock ${since} grants ago`)
      lastGrants.set(index, turn)
      releasedMs = performance.now()
      await senders[index]!(requestOf('DELETE', `/v1/locks/one?token=${fieldOf(response, /"token":(\d+)/)}`))
    }
  }
  const all = Array.from({ length: clients }, (_none, index) => client(index))
  await sleep(WARM_UP_MS)
  timesMs.length = 0
  const startMs = performance.now()
  await sleep(seconds * 1_000)
  const perSecond = (timesMs.length * 1_000) / (performance.now() - startMs)
  const p50Ms = percentile(timesMs, 0.5)
  const p99Ms = percentile(timesMs, 0.99)
  isDone = true
  await Promise.all(all)
  return { perSecond, p50Ms, p99Ms }
}

console.log(
  JSON.stringify(
    task.kind === 'cycles'
      ? await measureCycles(task.of, task.clients, task.seconds)
      : await measureHandOver(task.port, task.clients, task.seconds),
  ),
)
process.exit(0)
