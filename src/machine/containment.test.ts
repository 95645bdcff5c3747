import { describe, expect, test } from 'vitest'
import { MemoryMachineLog } from '../../test/support/memory-machine-log.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { type LogFields, type Logger, silentLogger } from '../base/logger.ts'
import { Leadership } from './leadership.ts'
import type { EventCodec } from './machine.ts'
import { type Caller, type HostedMachine, MachineRuntime } from './runtime.ts'

/** A machine that says back what it is told, but not twice, parks 'wait', and breaks on the word that it can't bear. */
class Parrot implements HostedMachine<string, string, string, never, string> {
  readonly words: string[] = []
  readonly #unbearable: string

  constructor(unbearable = '') {
    this.#unbearable = unbearable
  }

  decide(word: string, ticket: number) {
    if (word === 'wait') return { events: [], replies: [], timers: [] }
    if (this.words.at(-1) === word) return { events: [], replies: [{ ticket, reply: 'again' }], timers: [] }
    return { events: [word], replies: [{ ticket, reply: word }], timers: [] }
  }

  apply(word: string): void {
    if (word === this.#unbearable) throw new TypeError('no such word')
    this.words.push(word)
  }

  answer(): string {
    return this.words.join(' ')
  }

  resume() {
    return { events: [], replies: [], timers: [] }
  }
}

const codec: EventCodec<string> = {
  encode: (word) => ({ key: null, value: Buffer.from(word) }),
  decode: (_key, value) => String(value),
}

async function runtimeOn(log: MemoryMachineLog, unansweredMax = 100) {
  const environment = new ManualEnvironment()
  const common = { codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
  const machine = new Parrot()
  const overloads = { queue: 0, share: 0 }
  const runtime = new MachineRuntime<string, string, string, never, string>({
    ...common,
    machine,
    unansweredMax,
    overloads,
  })
  await runtime.start()
  return { runtime, overloads, environment }
}

describe('a query', () => {
  test('tells nothing that is not committed', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { runtime } = await runtimeOn(log)
    void runtime.submit('one')
    let answer: unknown = null
    void runtime.query('').then((told) => {
      answer = told
    })
    await new Promise((resolve) => setImmediate(resolve))
    expect(answer).toBe(null)
    log.commitTo()
    await new Promise((resolve) => setImmediate(resolve))
    expect(answer).toBe('one')
  })

  test('writes nothing', async () => {
    const log = new MemoryMachineLog()
    const { runtime } = await runtimeOn(log)
    await runtime.query('')
    expect(log.endOffset).toBe(0)
  })

  test('is refused where another leads by now, although nobody has said so yet', async () => {
    const log = new MemoryMachineLog()
    const { runtime } = await runtimeOn(log)
    log.confirmation = Promise.resolve(false)
    expect(await runtime.query('')).toEqual({ refused: 'not-leader' })
    log.confirmation = Promise.resolve(true)
    expect(await runtime.query('')).toBe('')
  })
})

describe('a command for which nothing is written', () => {
  test('is refused where another leads by now, although nobody has said so yet', async () => {
    const log = new MemoryMachineLog()
    const { runtime } = await runtimeOn(log)
    await runtime.submit('one')
    log.confirmation = Promise.resolve(true)
    expect(await runtime.submit('one')).toBe('again')
    log.confirmation = Promise.resolve(false)
    expect(await runtime.submit('one')).toEqual({ refused: 'not-leader' })
  })

  test('has no proof in the commit of what was appended before it came', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { runtime } = await runtimeOn(log)
    log.confirmation = Promise.resolve(false)
    const first = runtime.submit('one')
    await new Promise((resolve) => setImmediate(resolve))
    const second = runtime.submit('one')
    log.commitTo()
    expect([await first, await second]).toEqual(['one', { refused: 'not-leader' }])
  })

  test('is one of those that may wait while others are asked, and is refused when the machine ends', async () => {
    const log = new MemoryMachineLog()
    const { runtime } = await runtimeOn(log, 1)
    await runtime.submit('one')
    log.confirmation = new Promise(() => {})
    const waiting = runtime.submit('one')
    expect(await runtime.submit('one')).toEqual({ refused: 'overloaded' })
    runtime.close('unavailable')
    expect(await waiting).toEqual({ refused: 'unavailable' })
  })

  test('asks nobody where it waits for what is appended after it came', async () => {
    const log = new MemoryMachineLog()
    const { runtime, environment } = await runtimeOn(log)
    log.confirmation = Promise.resolve(false)
    const replies: Promise<unknown>[] = []
    environment.inOneTurn(() => replies.push(runtime.submit('one'), runtime.submit('one')))
    expect(await Promise.all(replies)).toEqual(['one', 'again'])
  })
})

describe('a fault of the machine', () => {
  test('at the end of a transaction drops it, as any other does', async () => {
    const environment = new ManualEnvironment()
    const log = new MemoryMachineLog()
    const machine = Object.assign(new Parrot(), {
      endTransaction() {
        throw new TypeError('no such transaction')
      },
    })
    const common = { codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
    const runtime = new MachineRuntime<string, string, string, never, string>({ ...common, machine })
    await runtime.start()
    const ended = await runtime.endTransaction({ id: 1, epoch: 0 }, 0, true)
    expect([ended, runtime.refusal]).toEqual([{ refused: 'unavailable' }, 'unavailable'])
  })
})

describe('one client', () => {
  const callerOf = (client: object): Caller<string> => ({
    client,
    onClose: () => () => {},
    gone: () => 'gone',
  })

  test('takes no more than its share of those who may wait, and the others go on', async () => {
    const { runtime, overloads } = await runtimeOn(new MemoryMachineLog(), 16)
    const greedy = callerOf({})
    void runtime.submit('wait', greedy)
    void runtime.submit('wait', greedy)
    expect(await runtime.submit('wait', greedy)).toEqual({ refused: 'overloaded' })
    expect(await runtime.submit('hello', callerOf({}))).toBe('hello')
    expect(overloads).toEqual({ queue: 0, share: 1 })
  })

  test('has its share back when it is answered', async () => {
    const { runtime } = await runtimeOn(new MemoryMachineLog(), 8)
    const client = callerOf({})
    expect(await runtime.submit('one', client)).toBe('one')
    expect(await runtime.submit('two', client)).toBe('two')
  })
})

describe('an event that the machine does not bear', () => {
  function leadershipOf(log: MemoryMachineLog, unbearable: () => string) {
    const environment = new ManualEnvironment()
    const errors: LogFields[] = []
    const logger: Logger = { ...silentLogger, error: (_message, fields = {}) => void errors.push(fields) }
    const options = { log, codec, environment, logger, name: 'parrot', batchBytesMax: 1_000_000 }
    const begin = () => ({ machine: new Parrot(unbearable()) })
    const leadership = new Leadership<string, string, string, never, Parrot, string>({ ...options, begin })
    const later = async () => {
      environment.advance(1_000)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return { leadership, errors, later, environment }
  }

  test('does not get into the log: the next instance serves', async () => {
    const log = new MemoryMachineLog()
    const { leadership, later } = leadershipOf(log, () => 'bad')
    await leadership.load()
    expect(await leadership.submit('good')).toBe('good')
    expect(await leadership.submit('bad')).toEqual({ refused: 'unavailable' })
    await later()
    expect(await leadership.query('')).toBe('good')
  })

  test('and lies in the log stops the machine at the second time, with its offset', async () => {
    const log = new MemoryMachineLog()
    const before = leadershipOf(log, () => '')
    await before.leadership.load()
    for (const word of ['good', 'bad', 'good']) await before.leadership.submit(word)
    before.leadership.close()
    const { leadership, errors, later, environment } = leadershipOf(log, () => 'bad')
    await expect(leadership.load()).rejects.toThrow('offset 1')
    await later()
    expect(errors.map(({ error }) => error)).toEqual([expect.stringContaining('offset 1')])
    expect(environment.pendingTimers).toBe(0)
    expect(await leadership.submit('good')).toEqual({ refused: 'unavailable' })
  })

  test('but once only, is borne the next time', async () => {
    const log = new MemoryMachineLog()
    const before = leadershipOf(log, () => '')
    await before.leadership.load()
    await before.leadership.submit('bad')
    before.leadership.close()
    let unbearable = 'bad'
    const { leadership, later } = leadershipOf(log, () => unbearable)
    await expect(leadership.load()).rejects.toThrow()
    unbearable = ''
    await later()
    expect(await leadership.query('')).toBe('bad')
  })
})
