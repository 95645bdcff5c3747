import { connect } from 'node:net'
import { counters } from '../../src/extensions/counters/system.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { CommandReader, FAULT, MORE } from '../../src/gateway/resp/command-reader.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { nextTurn } from '../support/turns.ts'
import type { Chance } from './chance.ts'
import { mutated } from './mutation.ts'
import { promised, type Target, type Tried } from './target.ts'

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
  'GET',
  'INCR',
  'DECRBY',
  'mget',
  'EXISTS',
  'DEL',
  'EXPIRE',
  'ttl',
  'PERSIST',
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
/** A broker that has seen so much is closed, and a new one takes its place. */
const LIFE_ITERATIONS = 1_500
/** The turns of the loop after which a client goes away, whether it was answered or not. */
const TURNS_MAX = 40

/** Commands as arrays and as lines, some of them changed, some torn. */
function hostileCommands(chance: Chance): Buffer {
  const commands = Array.from({ length: 1 + chance.below(6) }, () => {
    const words = Array.from({ length: 1 + chance.below(6) }, () => chance.pick(WORDS))
    if (chance.is(0.3)) return `${words.join(' ')}${chance.pick(['\r\n', '\n'])}`
    return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`
  })
  const bytes = Buffer.from(commands.join(''))
  if (chance.is(0.05)) return chance.bytes(1 + chance.length(400))
  return chance.is(0.5) ? bytes : mutated(chance, bytes)
}

/** The target of the reader of RESP: a stream says the same, however it is cut. */
export const respCommands: Target = {
  name: 'resp commands',
  weight: 1,
  run(chance, tried) {
    const stream = hostileCommands(chance)
    tried.set('stream', stream)
    const whole = read(stream, () => stream.length)
    const cut = read(stream, (end) => end + 1 + chance.below(30))
    promised(whole.said === cut.said, 'a stream of commands says the same, however it is cut')
    return `${whole.count === 0 ? 'none' : 'some'} read, ${whole.end}`
  },
}

/** Reads a stream of which more and more is there. */
function read(stream: Buffer, more: (end: number) => number) {
  const reader = new CommandReader(() => {})
  let said = ''
  let count = 0
  let position = 0
  for (let end = Math.min(more(0), stream.length); ; ) {
    const next = reader.read(stream, position, end)
    if (next === FAULT) return { said: said + reader.fault, count, end: 'refused' }
    if (next === MORE) {
      if (end === stream.length) return { said, count, end: 'more is missing' }
      end = Math.min(more(end), stream.length)
      continue
    }
    promised(next > position && next <= end, 'a command that is read lies in what is there')
    position = next
    if (reader.wordCount === 0) continue
    count++
    const words = Array.from({ length: reader.count }, (_, index) => [
      reader.text(index),
      reader.integer(index),
    ])
    said += JSON.stringify([reader.name, words])
  }
}

/** The target of a live listener for clients of Redis: whatever one sends, another is served. */
export class RespTarget implements Target {
  readonly name = 'resp'
  readonly weight = 2
  #broker: MemoryBroker | null = null
  #iterations = 0
  /** The additions of a well-behaved client to its counter. */
  #count = 0

  async run(chance: Chance, tried: Tried): Promise<string> {
    if (this.#iterations++ % LIFE_ITERATIONS === 0) await this.close()
    this.#broker ??= await MemoryBroker.start(
      { 'resp.listener': '127.0.0.1:0' },
      { systems: [rateLimiter.another(), counters.another()] },
    )
    const { port } = this.#broker.broker.resp!
    const stream = hostileCommands(chance)
    tried.set('stream', stream)
    const cutAt = chance.is(0.5) ? stream.length : chance.below(stream.length)
    const heard = await say(port, [stream.subarray(0, cutAt), stream.subarray(cutAt)], chance.is(0.5))
    promised(/^(?:$|[-+:$*%_])/.test(heard), 'what a client hears is RESP')
    const neighbour = await say(port, [Buffer.from('CL.THROTTLE me 0 1 1 0\r\n')], true, ':0\r\n')
    promised(neighbour.startsWith('*5\r\n:'), 'another client is served')
    const counted = await say(port, [Buffer.from('INCR fuzz:own\r\n')], true, '\r\n')
    promised(counted === `:${++this.#count}\r\n`, `a counter is ${counted} after ${this.#count} additions`)
    return heard === '' ? 'nothing said' : heard.includes('Protocol error') ? 'refused' : 'answered'
  }

  async close(): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    this.#count = 0
    await broker?.stop()
  }
}

/** Sends the pieces, and resolves to what was heard until the end, until `ending`, or for a while. */
async function say(port: number, pieces: readonly Buffer[], ends: boolean, ending?: string): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true })
  let heard = ''
  let isClosed = false
  socket.on('error', () => {})
  socket.on('end', () => socket.end())
  socket.on('close', () => {
    isClosed = true
  })
  socket.on('data', (chunk) => {
    heard += chunk.toString('latin1')
  })
  for (const piece of pieces) {
    socket.write(piece)
    await nextTurn()
  }
  if (ends) socket.end()
  const isOver = () => isClosed || (ending !== undefined && heard.endsWith(ending))
  for (let turn = 0; !isOver() && (ending !== undefined || turn < TURNS_MAX); turn++) await nextTurn()
  socket.destroy()
  return heard
}
