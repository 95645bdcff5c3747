import { type Frame, RespSocket } from '../../support/clients/resp-socket.ts'
import type { Args } from './command-generator.ts'
import { TOLERATED_DIFFERENCES } from './tolerated-differences.ts'

/** Millrace follows the wall clock only in steps of this size. */
const CLOCK_JITTER_MS = 50

/** A difference between the two servers that is not tolerated. */
export class Difference extends Error {
  constructor(request: unknown, millrace: string, redis: string) {
    const [sent, ours, theirs] = [request, millrace, redis].map((value) => JSON.stringify(value))
    super(`${sent}\n  Millrace: ${ours}\n  Redis:    ${theirs}`)
  }
}

/** Compares replies and counts the results. */
export class Comparison {
  readonly counts = new Map<string, number>()
  /** The commands since the last reset, which reproduce a difference. */
  history: string[] = []
  #resetMs = performance.now()

  /** Call this when both servers are empty. No deadline is older, which bounds the skew between them. */
  reset(): void {
    this.history = []
    this.#resetMs = performance.now()
  }

  count(name: string, amount = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + amount)
  }

  /** Throws `Difference` unless the replies are equal or the difference is tolerated. */
  check(args: Args, millrace: Frame, redis: Frame): void {
    if (millrace.raw === redis.raw) return
    const skewMs = performance.now() - this.#resetMs + CLOCK_JITTER_MS
    const mismatch = { command: args[0]!.toUpperCase(), millrace, redis, skewMs }
    const tolerated = Object.entries(TOLERATED_DIFFERENCES).find(([, applies]) => applies(mismatch))
    if (tolerated === undefined) throw new Difference(args, millrace.raw, redis.raw)
    this.count(`tolerated: ${tolerated[0]}`)
  }
}

/** A connection to Millrace and one to Redis, which receive the same commands. */
export class ConnectionPair {
  readonly millrace: RespSocket
  readonly redis: RespSocket
  readonly #name: string
  readonly #comparison: Comparison
  #queued: Args[] = []

  private constructor(name: string, sockets: readonly RespSocket[], comparison: Comparison) {
    this.#name = name
    this.millrace = sockets[0]!
    this.redis = sockets[1]!
    this.#comparison = comparison
  }

  static async open(
    name: string,
    ports: readonly [millrace: number, redis: number],
    protocol: number,
    comparison: Comparison,
  ): Promise<ConnectionPair> {
    const sockets = await Promise.all(ports.map((port) => RespSocket.open('127.0.0.1', port)))
    await Promise.all(sockets.map((socket) => socket.call('HELLO', `${protocol}`)))
    return new ConnectionPair(`${name} RESP${protocol}`, sockets, comparison)
  }

  /** Sends a pipeline and compares the replies. Resolves to those of Redis. */
  async run(commands: readonly Args[]): Promise<Frame[]> {
    const [ours, theirs] = await Promise.all([
      this.millrace.pipeline(commands),
      this.redis.pipeline(commands),
    ])
    for (const [index, args] of commands.entries()) this.#compare(args, ours[index]!, theirs[index]!)
    return theirs
  }

  /**
   * Compares the messages that a subscriber has received, and then the replies to `commands`. Redis does not
   * define the order in which subscriptions receive one message, so each subscription is compared separately.
   */
  async runAsSubscriber(commands: readonly Args[]): Promise<void> {
    const messages = await this.#readUntilPong([])
    const ours = await this.millrace.read(messages.length - 1)
    const [millrace, redis] = [ours, messages.slice(0, -1)].map(bySubscription)
    if (millrace !== redis) throw new Difference('messages', millrace!, redis!)
    this.#comparison.count('pub/sub messages', ours.length)
    const replies = await this.#readUntilPong(commands)
    this.millrace.send([...commands, PING])
    for (const reply of replies) this.#compare(commands.flat(), (await this.millrace.read(1))[0]!, reply)
  }

  close(): void {
    this.millrace.close()
    this.redis.close()
  }

  async #readUntilPong(commands: readonly Args[]): Promise<Frame[]> {
    this.redis.send([...commands, PING])
    const frames: Frame[] = []
    while (!frames.at(-1)?.raw.includes(PING[1])) frames.push(...(await this.redis.read(1)))
    return frames
  }

  #compare(args: Args, millrace: Frame, redis: Frame): void {
    const comparison = this.#comparison
    const command = args[0]!.toUpperCase()
    comparison.history.push(`${this.#name} ${JSON.stringify([args, redis.raw])}`)
    comparison.count('replies')
    if (redis.raw.startsWith('-')) comparison.count('error replies')
    if (command === 'MULTI' && redis.text === 'OK') this.#queued = []
    if (redis.raw === '+QUEUED\r\n') this.#queued.push(args)
    if (command === 'EXEC' && /^(_|\*-1)/.test(redis.raw)) comparison.count('transactions aborted by WATCH')
    if (command === 'EXEC' && millrace.raw.startsWith(`*${redis.items.length}\r`) && redis.items.length > 0)
      for (const [index, item] of redis.items.entries())
        comparison.check(this.#queued[index]!, millrace.items[index]!, item)
    else comparison.check(args, millrace, redis)
  }
}

const PING = ['PING', 'end of replies'] as const

function bySubscription(messages: readonly Frame[]): string {
  const keyOf = ({ items }: Frame): Buffer => Buffer.from(`${items[0]?.raw}${items[1]?.raw}`)
  return [...messages]
    .sort((one, other) => keyOf(one).compare(keyOf(other)))
    .map(({ raw }) => raw)
    .join('')
}
