import { createHash } from 'node:crypto'
import type { RespSocket } from '../../support/clients/resp-socket.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { Random } from '../random.ts'
import {
  type Args,
  BLOCKING_TEMPLATES,
  DATABASES,
  expand,
  KEYS,
  randomCommand,
  SKETCH_KEYS,
} from './command-generator.ts'
import { type Comparison, ConnectionPair, Difference } from './comparison.ts'
import { randomScript, randomScriptArguments } from './script-generator.ts'

/** The two servers under test. */
export interface Servers {
  readonly ports: readonly [millrace: number, redis: number]
  /** Kills Millrace, and starts it on the same data. */
  restart(): Promise<void>
}

/** An operation is a command, a script or a whole transaction. */
export const OPERATIONS_PER_SESSION = 2_000
/** Sessions whose seed is a multiple of this end with a restart. */
const RESTART_INTERVAL = 10
const PIPELINE_MAX = 100
const SUBSCRIBER_TEMPLATES = [
  'SUBSCRIBE|UNSUBSCRIBE channel+',
  'PSUBSCRIBE|PUNSUBSCRIBE pattern+',
  'PING|GET,key|SUBSCRIBE',
]

/** Random operations from several connections. It starts with empty servers, so its seed reproduces it. */
export class Session {
  readonly #seed: number
  readonly #random: Random
  readonly #servers: Servers
  readonly #comparison: Comparison
  readonly #connections: ConnectionPair[] = []
  readonly #digests = ['0'.repeat(40)]

  constructor(seed: number, servers: Servers, comparison: Comparison) {
    this.#seed = seed
    this.#random = Random.of(seed, 'redis', 0)
    this.#servers = servers
    this.#comparison = comparison
  }

  /** Rejects at the first difference. */
  async run(): Promise<void> {
    const random = this.#random
    try {
      const clients = [await this.#connect(2), await this.#connect(2), await this.#connect(3)]
      const subscribers = [await this.#connect(2), await this.#connect(3)]
      const waiters = [await this.#connect(2), await this.#connect(2), await this.#connect(3)]
      await this.#reset(clients[0]!)
      for (let left = OPERATIONS_PER_SESSION; left > 0; ) {
        const length = Math.min(left, 1 + random.length(PIPELINE_MAX))
        left -= length
        await random.pick(clients).run(Array.from({ length }, () => this.#operation()).flat())
        if (random.chance(0.03)) await this.#expireKey(random.pick(clients))
        if (random.chance(0.06)) await this.#block(waiters, random.pick(clients))
        if (random.chance(0.1))
          await random.pick(subscribers).runAsSubscriber([expand(random, random.pick(SUBSCRIBER_TEMPLATES))])
      }
      for (const subscriber of subscribers) await subscriber.runAsSubscriber([['PING']])
      await clients[0]!.run(
        ['CHANNELS', 'CHANNELS pattern', 'NUMSUB channel+'].map((rest) => expand(random, `PUBSUB ${rest}`)),
      )
      if (this.#seed % RESTART_INTERVAL === 0) {
        await this.#servers.restart()
        this.#comparison.count('restarts')
      }
      const inspector = await this.#connect(3)
      for (const database of DATABASES) {
        await inspector.run([['SELECT', database]])
        await this.#compareState(inspector)
      }
    } finally {
      for (const connection of this.#connections) connection.close()
    }
  }

  async #connect(protocol: number): Promise<ConnectionPair> {
    const name = `connection ${this.#connections.length}`
    const connection = await ConnectionPair.open(name, this.#servers.ports, protocol, this.#comparison)
    this.#connections.push(connection)
    return connection
  }

  async #reset(client: ConnectionPair): Promise<void> {
    this.#comparison.reset()
    await client.run([['FLUSHALL'], ['SCRIPT', 'FLUSH']])
  }

  #operation(): Args[] {
    const random = this.#random
    const kind = random.chance(0.75) ? 'commands' : random.pick(['scripts', 'transactions'] as const)
    this.#comparison.count(kind)
    if (kind === 'scripts') return [this.#script()]
    if (kind === 'transactions') return this.#transaction()
    if (random.chance(0.001)) return [expand(random, 'FLUSHDB|FLUSHALL|SCRIPT,FLUSH SYNC|ASYNC|X?')]
    if (random.chance(0.01)) return [expand(random, 'UNWATCH|EXEC|DISCARD|WATCH')]
    return [random.chance(0.05) ? expand(random, 'WATCH key+') : randomCommand(random)]
  }

  #transaction(): Args[] {
    const random = this.#random
    const commands = Array.from({ length: random.below(6) }, () => {
      if (random.chance(0.02)) return expand(random, 'MULTI|WATCH,key|UNWATCH')
      if (random.chance(0.05)) return randomCommand(random, BLOCKING_TEMPLATES)
      return random.chance(0.1) ? this.#script() : randomCommand(random)
    })
    return [['MULTI'], ...commands, [random.chance(0.95) ? 'EXEC' : 'DISCARD']]
  }

  #script(): Args {
    const random = this.#random
    const suffix = random.chance(0.1) ? '_RO' : ''
    const digest = random.pick(this.#digests.slice(-20))
    if (random.chance(0.03)) return ['SCRIPT', 'EXISTS', digest, 'x']
    if (random.chance(0.3))
      return [
        `EVALSHA${suffix}`,
        random.chance(0.1) ? digest.toUpperCase() : digest,
        ...randomScriptArguments(random),
      ]
    const source = randomScript(random)
    this.#digests.push(createHash('sha1').update(source, 'latin1').digest('hex'))
    return random.chance(0.1)
      ? ['SCRIPT', 'LOAD', source]
      : [`EVAL${suffix}`, source, ...randomScriptArguments(random)]
  }

  /** Returns a blocking command without its timeout. */
  #blockingCall(): string[] {
    return expand(this.#random, this.#random.pick(BLOCKING_TEMPLATES)).slice(0, -1)
  }

  /** Lets connections wait while random commands run, and then pushes an element for each that still waits. */
  async #block(waiters: readonly ConnectionPair[], client: ConnectionPair): Promise<void> {
    const random = this.#random
    await client.run([expand(random, 'SELECT database'), expand(random, 'DEL list list list zset')])
    await waiters[0]!.run([[...this.#blockingCall(), random.pick(['0.001', '-1', 'x'])]])
    const waits: { database: string; args: string[]; replied: Promise<unknown> }[] = []
    for (const waiter of waiters) {
      const database = random.pick(['0', '0', ...DATABASES])
      await waiter.run([['SELECT', database]])
      const args = [...this.#blockingCall(), random.pick(['0', '1e3'])]
      const counts = await blockedCounts(client)
      let isDone = false
      const replied = waiter.run([args]).finally(() => {
        isDone = true
      })
      replied.catch(() => {})
      // The order of the waiters must be the same on both servers.
      while (!isDone && (await blockedCounts(client)).some((count, index) => count === counts[index]))
        await sleep(1)
      if (!isDone) this.#comparison.count('blocked pops')
      waits.push({ database, args, replied })
    }
    await client.run(
      Array.from({ length: random.below(40) }, () =>
        random.chance(0.2) ? [expand(random, 'LPUSH|RPUSH list name+')] : this.#operation(),
      ).flat(),
    )
    for (const { database, args } of waits) {
      const key = args[1]!
      await client.run([
        ['SELECT', database],
        ['DEL', key],
        /^bz/i.test(args[0]!) ? ['ZADD', key, '1', 'a', '2', 'b', '2', 'c'] : ['RPUSH', key, 'a', 'b', 'c'],
        [/^bz/i.test(args[0]!) ? 'ZCARD' : 'LLEN', key],
      ])
    }
    await Promise.all(waits.map(({ replied }) => replied))
  }

  /** Lets a key expire. Later operations must treat it as missing. */
  async #expireKey(client: ConnectionPair): Promise<void> {
    const key = this.#random.pick(KEYS)
    const [reply] = await client.run([['PEXPIRE', key, '1']])
    this.#comparison.count('expired keys', Number(reply!.text))
    await sleep(4)
  }

  async #compareState(client: ConnectionPair): Promise<void> {
    const filter = expand(this.#random, 'MATCH,pattern? TYPE,STRING|TYPE,SET|TYPE,ZSET? COUNT,1|COUNT,1000?')
    const [ours, theirs] = await Promise.all([scan(client.millrace, filter), scan(client.redis, filter)])
    if (ours !== theirs) throw new Difference(['SCAN', ...filter], ours, theirs)
    // DBSIZE counts expired keys until they are deleted, which a full scan does.
    await Promise.all([scan(client.millrace, []), scan(client.redis, [])])
    const [keys] = await client.run([['KEYS', '*'], ['DBSIZE']])
    await client.run(
      keys!.items
        .map(({ text }) => text!)
        .flatMap((key) => [
          [SKETCH_KEYS.includes(key) ? 'PFCOUNT' : 'GET', key],
          ['HGETALL', key],
          ['LRANGE', key, '0', '-1'],
          ['SMEMBERS', key],
          ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
          ['PTTL', key],
        ]),
    )
  }
}

/** Returns the number of blocked clients on each server. */
function blockedCounts({ millrace, redis }: ConnectionPair): Promise<number[]> {
  return Promise.all(
    [millrace, redis].map(async (socket) =>
      Number(/blocked_clients:(\d+)/.exec((await socket.call('INFO', 'clients')).text!)![1]),
    ),
  )
}

/** Returns the sorted keys of a full iteration. Cursors and page sizes are specific to a server. */
async function scan(socket: RespSocket, options: Args): Promise<string> {
  const keys = new Set<string>()
  let cursor = '0'
  do {
    const { items, raw } = await socket.call('SCAN', cursor, ...options)
    if (items.length !== 2) return raw
    cursor = items[0]!.text!
    for (const key of items[1]!.items) keys.add(key.raw)
  } while (cursor !== '0')
  return [...keys].sort().join('')
}
