import { describe, expect, test } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { type LogFields, type Logger, silentLogger } from '../base/logger.ts'
import { CommandProcessor } from './command-processor.ts'
import type { Caller, HostedMachine } from './hosted-machine.ts'
import { MachineSupervisor } from './machine-supervisor.ts'
import type { EventCodec } from './state-machine.ts'

/**
 * Stores and echoes each word. Writes nothing for a repeated word, parks 'wait', and throws when it applies
 * the poison word.
 */
class EchoMachine implements HostedMachine<string, string, string, never, string> {
  readonly words: string[] = []
  readonly #poisonWord: string

  constructor(poisonWord = '') {
    this.#poisonWord = poisonWord
  }

  decide(word: string, requestId: number) {
    if (word === 'wait') return { events: [], replies: [], timers: [] }
    if (this.words.at(-1) === word)
      return { events: [], replies: [{ requestId, reply: 'again' }], timers: [] }
    return { events: [word], replies: [{ requestId, reply: word }], timers: [] }
  }

  apply(word: string): void {
    if (word === this.#poisonWord) throw new TypeError('no such word')
    this.words.push(word)
  }

  query(): string {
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

async function startProcessor(log: MemoryMachineLog, pendingMax = 100) {
  const environment = new ManualEnvironment()
  const common = { codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
  const machine = new EchoMachine()
  const overloads = { queue: 0, share: 0 }
  const processor = new CommandProcessor<string, string, string, never, string>({
    ...common,
    machine,
    pendingMax,
    overloads,
  })
  await processor.start()
  return { processor, overloads, environment }
}

describe('a query', () => {
  test('does not return uncommitted state', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor } = await startProcessor(log)
    void processor.submit('one')
    let response: unknown = null
    void processor.query('').then((result) => {
      response = result
    })
    await new Promise((resolve) => setImmediate(resolve))
    expect(response).toBe(null)
    log.commitTo()
    await new Promise((resolve) => setImmediate(resolve))
    expect(response).toBe('one')
  })

  test('writes nothing', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await startProcessor(log)
    await processor.query('')
    expect(log.endOffset).toBe(0)
  })

  test('is rejected by a deposed leader that has not yet noticed the leader change', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await startProcessor(log)
    log.confirmation = Promise.resolve(false)
    expect(await processor.query('')).toEqual({ rejected: 'not-leader' })
    log.confirmation = Promise.resolve(true)
    expect(await processor.query('')).toBe('')
  })
})

describe('a command that writes no events', () => {
  test('is rejected by a deposed leader that has not yet noticed the leader change', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await startProcessor(log)
    await processor.submit('one')
    log.confirmation = Promise.resolve(true)
    expect(await processor.submit('one')).toBe('again')
    log.confirmation = Promise.resolve(false)
    expect(await processor.submit('one')).toEqual({ rejected: 'not-leader' })
  })

  test('does not treat the commit of an earlier append as proof of leadership', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor } = await startProcessor(log)
    log.confirmation = Promise.resolve(false)
    const first = processor.submit('one')
    await new Promise((resolve) => setImmediate(resolve))
    const second = processor.submit('one')
    log.commitTo()
    expect([await first, await second]).toEqual(['one', { rejected: 'not-leader' }])
  })

  test('counts as pending while leadership is confirmed, and is rejected on close', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await startProcessor(log, 1)
    await processor.submit('one')
    log.confirmation = new Promise(() => {})
    const waiting = processor.submit('one')
    expect(await processor.submit('one')).toEqual({ rejected: 'overloaded' })
    processor.close('unavailable')
    expect(await waiting).toEqual({ rejected: 'unavailable' })
  })

  test('skips the leadership confirmation if it waits for a later append', async () => {
    const log = new MemoryMachineLog()
    const { processor, environment } = await startProcessor(log)
    log.confirmation = Promise.resolve(false)
    const replies: Promise<unknown>[] = []
    environment.inOneIteration(() => replies.push(processor.submit('one'), processor.submit('one')))
    expect(await Promise.all(replies)).toEqual(['one', 'again'])
  })
})

describe('an exception in endTransaction', () => {
  test('drops the state machine instance', async () => {
    const environment = new ManualEnvironment()
    const log = new MemoryMachineLog()
    const machine = Object.assign(new EchoMachine(), {
      endTransaction() {
        throw new TypeError('no such transaction')
      },
    })
    const common = { codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
    const processor = new CommandProcessor<string, string, string, never, string>({ ...common, machine })
    await processor.start()
    const ended = await processor.endTransaction({ id: 1, epoch: 0 }, 0, true)
    expect([ended, processor.rejection]).toEqual([{ rejected: 'unavailable' }, 'unavailable'])
  })
})

describe('per-client limit on pending requests', () => {
  const callerOf = (client: object): Caller<string> => ({
    client,
    onClose: () => () => {},
    disconnectCommand: () => 'gone',
  })

  test('rejects a client that exceeds its share and still serves the others', async () => {
    const { processor, overloads } = await startProcessor(new MemoryMachineLog(), 16)
    const greedy = callerOf({})
    void processor.submit('wait', greedy)
    void processor.submit('wait', greedy)
    expect(await processor.submit('wait', greedy)).toEqual({ rejected: 'overloaded' })
    expect(await processor.submit('hello', callerOf({}))).toBe('hello')
    expect(overloads).toEqual({ queue: 0, share: 1 })
  })

  test('frees a slot when a request completes', async () => {
    const { processor } = await startProcessor(new MemoryMachineLog(), 8)
    const client = callerOf({})
    expect(await processor.submit('one', client)).toBe('one')
    expect(await processor.submit('two', client)).toBe('two')
  })
})

describe('an event that throws in apply', () => {
  function createSupervisor(log: MemoryMachineLog, poisonWord: () => string) {
    const environment = new ManualEnvironment()
    const errors: LogFields[] = []
    const logger: Logger = { ...silentLogger, error: (_message, fields = {}) => void errors.push(fields) }
    const options = { log, codec, environment, logger, name: 'parrot', batchBytesMax: 1_000_000 }
    const begin = () => ({ machine: new EchoMachine(poisonWord()) })
    const supervisor = new MachineSupervisor<string, string, string, never, EchoMachine, string>({
      ...options,
      createMachine: begin,
    })
    const waitForReload = async () => {
      environment.advance(1_000)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return { supervisor, errors, waitForReload, environment }
  }

  test('is not appended to the log, so the next instance can load', async () => {
    const log = new MemoryMachineLog()
    const { supervisor, waitForReload } = createSupervisor(log, () => 'bad')
    await supervisor.load()
    expect(await supervisor.processor!.submit('good')).toBe('good')
    expect(await supervisor.processor!.submit('bad')).toEqual({ rejected: 'unavailable' })
    await waitForReload()
    expect(await supervisor.processor!.query('')).toBe('good')
  })

  test('stops the state machine and logs the offset if the replay fails twice', async () => {
    const log = new MemoryMachineLog()
    const before = createSupervisor(log, () => '')
    await before.supervisor.load()
    for (const word of ['good', 'bad', 'good']) await before.supervisor.processor!.submit(word)
    before.supervisor.close()
    const { supervisor, errors, waitForReload, environment } = createSupervisor(log, () => 'bad')
    await expect(supervisor.load()).rejects.toThrow('offset 1')
    await waitForReload()
    expect(errors.map(({ error }) => error)).toEqual([expect.stringContaining('offset 1')])
    expect(environment.pendingTimers).toBe(0)
    expect(await supervisor.processor!.submit('good')).toEqual({ rejected: 'unavailable' })
  })

  test('is applied on the next replay if the error was transient', async () => {
    const log = new MemoryMachineLog()
    const before = createSupervisor(log, () => '')
    await before.supervisor.load()
    await before.supervisor.processor!.submit('bad')
    before.supervisor.close()
    let poisonWord = 'bad'
    const { supervisor, waitForReload } = createSupervisor(log, () => poisonWord)
    await expect(supervisor.load()).rejects.toThrow()
    poisonWord = ''
    await waitForReload()
    expect(await supervisor.processor!.query('')).toBe('bad')
  })
})
