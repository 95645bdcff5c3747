import { connect } from 'node:net'
import { counterService } from '../../src/extensions/counters/service.ts'
import { rateLimiterService } from '../../src/extensions/rate-limiter/service.ts'
import {
  CommandReader,
  READ_INCOMPLETE,
  READ_INVALID,
  READ_TOO_LARGE,
} from '../../src/gateway/resp/command-reader.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

const WORDS = [
  'CL.THROTTLE',
  'limit.check',
  'PING',
  'ECHO',
  'HELLO',
  'CLIENT',
  'SETNAME',
  'COMMAND',
  'DOCS',
  'INFO',
  'RESET',
  'MULTI',
  'EXEC',
  'QUIT',
  'COUNTER.GET',
  'COUNTER.INCR',
  'COUNTER.DECRBY',
  'COUNTER.mget',
  'COUNTER.EXISTS',
  'COUNTER.DEL',
  'COUNTER.EXPIRE',
  'COUNTER.ttl',
  'COUNTER.PERSIST',
  'web:home',
  '__proto__:',
  'HTTP/1.1',
  'ann',
  '',
  '0',
  '3',
  '60',
  '-1',
  '999999999',
  '9007199254740993',
  'ä\u{1f600}',
  'x'.repeat(300),
]
/** The broker is replaced after this many iterations. */
const RESTART_ITERATIONS = 1_500
/** The number of event loop iterations after which a client disconnects. */
const TURNS_MAX = 40

/** Generates RESP array and inline commands, some of them mutated or truncated. */
function hostileCommands(random: Random): Buffer {
  const commands = Array.from({ length: 1 + random.below(6) }, () => {
    const words = Array.from({ length: 1 + random.below(6) }, () => random.pick(WORDS))
    if (random.chance(0.3)) return `${words.join(' ')}${random.pick(['\r\n', '\n'])}`
    return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`
  })
  const bytes = Buffer.from(commands.join(''))
  if (random.chance(0.05)) return random.bytes(1 + random.length(400))
  return random.chance(0.5) ? bytes : mutated(random, bytes)
}

/** Fuzzes the RESP parser. Its result must not depend on chunk boundaries. */
export const respCommands: FuzzTarget = {
  name: 'resp commands',
  weight: 1,
  run(random, inputs) {
    const stream = hostileCommands(random)
    inputs.set('stream', stream)
    const unsplit = read(stream, () => stream.length)
    const chunked = read(stream, (end) => end + 1 + random.below(30))
    invariant(unsplit.parsed === chunked.parsed, 'parsing must not depend on chunk boundaries')
    return `${unsplit.count === 0 ? 'none' : 'some'} read, ${unsplit.end}`
  },
}

/** Parses a stream incrementally. `nextEnd` returns the end of the next chunk. */
function read(stream: Buffer, nextEnd: (end: number) => number) {
  const reader = new CommandReader()
  let parsed = ''
  let count = 0
  let position = 0
  for (let end = Math.min(nextEnd(0), stream.length); ; ) {
    const next = reader.read(stream, position, end)
    if (next === READ_INVALID || next === READ_TOO_LARGE)
      return { parsed: parsed + reader.errorMessage, count, end: 'refused' }
    if (next === READ_INCOMPLETE) {
      if (end === stream.length) return { parsed, count, end: 'incomplete' }
      end = Math.min(nextEnd(end), stream.length)
      continue
    }
    invariant(next > position && next <= end, 'a parsed command must lie within the available bytes')
    position = next
    if (reader.tokenCount === 0) continue
    count++
    const words = Array.from({ length: reader.count }, (_, index) => [
      reader.text(index),
      reader.integer(index),
    ])
    parsed += JSON.stringify([reader.name, words])
  }
}

/** Fuzzes the Redis listener of a running broker, which must keep serving other clients. */
export class RespTarget implements FuzzTarget {
  readonly name = 'resp'
  readonly weight = 2
  #broker: MemoryBroker | null = null
  #iterations = 0
  /** The expected value of the well-behaved client's counter. */
  #count = 0

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    if (this.#iterations++ % RESTART_ITERATIONS === 0) await this.close()
    this.#broker ??= await MemoryBroker.start(
      { 'resp.listener': '127.0.0.1:0' },
      { services: [rateLimiterService.clone(), counterService.clone()] },
    )
    const { port } = this.#broker.broker.resp!
    const stream = hostileCommands(random)
    inputs.set('stream', stream)
    const splitAt = random.chance(0.5) ? stream.length : random.below(stream.length)
    const received = await send(
      port,
      [stream.subarray(0, splitAt), stream.subarray(splitAt)],
      random.chance(0.5),
    )
    invariant(/^(?:$|[-+:$*%_])/.test(received), 'the response must be RESP')
    const healthyResponse = await send(port, [Buffer.from('CL.THROTTLE me 0 1 1 0\r\n')], true, ':0\r\n')
    invariant(healthyResponse.startsWith('*5\r\n:'), 'the broker must still serve other clients')
    const counted = await send(port, [Buffer.from('COUNTER.INCR fuzz:own\r\n')], true, '\r\n')
    invariant(counted === `:${++this.#count}\r\n`, `a counter is ${counted} after ${this.#count} additions`)
    return received === '' ? 'no response' : received.includes('Protocol error') ? 'refused' : 'answered'
  }

  async close(): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    this.#count = 0
    await broker?.stop()
  }
}

/**
 * Sends the chunks and returns the response. Reads until the connection closes or `ending` arrives, or only
 * briefly if there is no `ending`.
 */
async function send(
  port: number,
  pieces: readonly Buffer[],
  halfCloses: boolean,
  ending?: string,
): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true })
  let received = ''
  let isClosed = false
  socket.on('error', () => {})
  socket.on('end', () => socket.end())
  socket.on('close', () => {
    isClosed = true
  })
  socket.on('data', (chunk) => {
    received += chunk.toString('latin1')
  })
  for (const piece of pieces) {
    socket.write(piece)
    await nextTurn()
  }
  if (halfCloses) socket.end()
  const isDone = () => isClosed || (ending !== undefined && received.endsWith(ending))
  for (let turn = 0; !isDone() && (ending !== undefined || turn < TURNS_MAX); turn++) await nextTurn()
  socket.destroy()
  return received
}
