import { precondition } from '../../../base/assert.ts'
import { sumBy } from '../../../base/collections.ts'
import { sleep } from '../../../base/timing.ts'
import { defineProblems, failWith, PERMISSION_DENIED } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import type { JsonOf } from '../../../endpoint/json-schemas.ts'
import { type ByteString, isErrorReply, type Reply } from '../../../endpoint/resp-reply.ts'
import { replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import type { CommandOrigin } from '../../../state-machine/service/service-port.ts'
import { callerOf } from '../state/caller.ts'
import { type Args, type KeyspacePort, MACHINE_KEY } from '../state/keyspace-command.ts'
import { escapeBytes, escapeStart } from './escaped-text.ts'
import { type KEY_SCHEMA, PREVIEW_BYTES_MAX, PREVIEW_ELEMENTS_MAX } from './schemas.ts'

type KeyDetails = JsonOf<typeof KEY_SCHEMA>
type Client = CommandOrigin &
  Pick<HttpRequest, 'clientHost' | 'traffic' | 'aborted'> & { readonly query: { readonly database: number } }

/** One page examines about `SCAN_COUNT * SCANS_MAX` keys. */
const SCAN_COUNT = 100
const SCANS_MAX = 100
const LAST_INDEX = `${PREVIEW_ELEMENTS_MAX - 1}`
/** For each type, the commands that read the size and the elements, without their key. */
const READ_COMMANDS = {
  string: [['STRLEN'], ['GETRANGE', '0', `${PREVIEW_BYTES_MAX}`]],
  hash: [['HLEN'], ['HGETALL']],
  list: [['LLEN'], ['LRANGE', '0', LAST_INDEX]],
  set: [['SCARD'], ['SMEMBERS']],
  zset: [['ZCARD'], ['ZRANGE', '0', LAST_INDEX, 'WITHSCORES']],
} as const
const REJECTIONS = rejectionMessages('keys', 'the keyspace is overloaded with requests')

/** Creates an RFC 9457 error response for the keyspace API. */
export const keyspaceProblem = defineProblems({
  'permission-denied': PERMISSION_DENIED,
  'redis-key-not-found': { status: 404, title: 'The Redis key does not exist' },
  'not-ready': { status: 503, title: 'The keyspace is temporarily unavailable' },
})

const unwrap = replyUnwrapper(({ rejected }) =>
  keyspaceProblem('not-ready', `${REJECTIONS[rejected]}: try again`),
)

/** Reads and deletes keys for HTTP clients. It throws `ProblemError`, and never creates the keyspace's topic. */
export class KeyBrowser {
  readonly #port: KeyspacePort
  /** Each user's latest call. A user has one in flight, so that HTTP cannot crowd out Redis clients. */
  readonly #lastCalls = new WeakMap<object, Promise<unknown>>()

  constructor(port: KeyspacePort) {
    this.#port = port
  }

  async size() {
    if (await this.#port.isUnused()) return { keys: 0, expiring_keys: 0, databases: [], memory_bytes: 0 }
    const reply = unwrap(await this.#port.query(MACHINE_KEY, { kind: 'size' }))
    precondition(reply.kind === 'size', 'unexpected keyspace reply')
    return {
      keys: sumBy(reply.databases, ({ keyCount }) => keyCount),
      expiring_keys: sumBy(reply.databases, ({ expiringCount }) => expiringCount),
      databases: reply.databases.map(({ database, keyCount, expiringCount }) => ({
        database,
        keys: keyCount,
        expiring_keys: expiringCount,
      })),
      memory_bytes: reply.bytes,
      memory_limit_bytes: reply.bytesMax,
    }
  }

  async list(client: Client, prefix: ByteString, start: string, limit: number) {
    if (await this.#port.isUnused()) return { keys: [], next: null }
    const pattern = `${prefix.replace(/[\\*?[]/g, '\\$&')}*`
    const keys: NonNullable<ReturnType<typeof summaryOf>>[] = []
    let cursor = start
    for (let count = 0; count < SCANS_MAX && keys.length < limit; count++) {
      const [reply] = await this.#call(client, [['SCAN', cursor, 'MATCH', pattern, 'COUNT', `${SCAN_COUNT}`]])
      const [next, found] = reply as [string, ByteString[]]
      const replies = found.length === 0 ? [] : await this.#call(client, found.flatMap(summaryCommands))
      keys.push(
        ...found.flatMap((key, index) => summaryOf(key, replies[2 * index], replies[2 * index + 1]) ?? []),
      )
      cursor = next
      if (cursor === '0') break
    }
    return { keys: keys.sort((a, b) => (a.name < b.name ? -1 : 1)), next: cursor === '0' ? null : cursor }
  }

  /** Returns null if the key does not exist. */
  async inspect(client: Client, key: ByteString): Promise<KeyDetails | null> {
    if (await this.#port.isUnused()) return null
    // The type could change between two calls, so one call tries every type. The others return WRONGTYPE.
    const reads = Object.values(READ_COMMANDS)
      .flat()
      .map(([name, ...rest]) => [name, key, ...rest])
    const replies = await this.#call(client, [...summaryCommands(key), ...reads])
    const [type, ttlMs, size, content] = replies.filter((reply) => !isErrorReply(reply))
    const summary = summaryOf(key, type, ttlMs)
    return summary && { ...summary, ...previewOf(summary.type, Number(size), stringsOf(content!)) }
  }

  /** Returns whether the key existed. */
  async delete(client: Client, key: ByteString): Promise<boolean> {
    return !(await this.#port.isUnused()) && (await this.#call(client, [['DEL', key]]))[0] === 1
  }

  #call(client: Client, commands: readonly Args[]): Promise<readonly Reply[]> {
    const traffic = client.traffic!
    const replies = Promise.resolve(this.#lastCalls.get(traffic))
      .then(() => traffic.nextSlice(PREVIEW_BYTES_MAX))
      .then(() => this.#submit(client, commands))
    this.#lastCalls.set(
      traffic,
      Promise.allSettled([replies]).then(() => null),
    )
    return replies
  }

  async #submit(client: Client, commands: readonly Args[], isDeferred = false): Promise<readonly Reply[]> {
    const { principal, clientHost, aborted } = client
    if (aborted.aborted) failWith(keyspaceProblem('bad-request', 'the client disconnected'))
    const caller = callerOf(principal, clientHost)
    const call = { kind: 'call', caller, database: client.query.database, commands, isDeferred } as const
    const reply = unwrap(await this.#port.submit(MACHINE_KEY, call, client))
    if (reply.kind === 'call-deferred') {
      await sleep(this.#port.environment!, reply.waitMs)
      return this.#submit(client, commands, true)
    }
    precondition(reply.kind === 'call', 'unexpected keyspace reply')
    const [first] = reply.replies
    if (isErrorReply(first))
      failWith(
        keyspaceProblem(
          first.error.includes('NOPERM') ? 'permission-denied' : 'bad-request',
          escapeBytes(first.error),
        ),
      )
    return reply.replies
  }
}

function summaryCommands(key: ByteString): Args[] {
  return ['TYPE', 'PTTL'].map((name) => [name, key])
}

function summaryOf(key: ByteString, typeReply?: Reply, ttlMs?: Reply) {
  const { status: type } = typeReply as { status: KeyDetails['type'] | 'none' }
  if (type === 'none') return null
  const expiry = ttlMs !== -1 && { expires_in_ms: Math.min(Number(ttlMs), Number.MAX_SAFE_INTEGER) }
  return { name: escapeBytes(key), type, ...expiry }
}

/** Flattens the start of a reply that consists of strings and scores. */
function stringsOf(reply: Reply): ByteString[] {
  if (typeof reply === 'string') return [reply]
  const parts: Reply[] = Array.isArray(reply)
    ? reply.slice(0, 2 * PREVIEW_ELEMENTS_MAX)
    : Object.values(reply!)
  return parts.flatMap(stringsOf)
}

function previewOf(type: KeyDetails['type'], size: number, start: readonly ByteString[]) {
  const strings = type === 'set' ? start.slice(0, PREVIEW_ELEMENTS_MAX) : start
  const bytesMax = Math.floor(PREVIEW_BYTES_MAX / strings.length)
  const texts = strings.map((bytes) => escapeStart(bytes, bytesMax))
  const elements =
    type === 'hash' || type === 'zset'
      ? texts.flatMap((name, index) => (index % 2 === 0 ? { name, value: texts[index + 1]! } : []))
      : texts.map((value) => ({ value }))
  const hasMore = type !== 'string' && size > elements.length
  return { size, elements, truncated: hasMore || strings.some(({ length }) => length > bytesMax) }
}
