import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { manual, settled, until } from '../../../test/support/turns.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand, RespValue } from '../../base/resp-command.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { RespListener } from './resp-listener.ts'

const closings: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closings.splice(0).reverse()) await close()
})

/** A client that sends text, and what it has heard. */
class RawClient {
  readonly socket: Socket
  heard = ''
  isClosed = false

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    this.socket.on('data', (chunk) => {
      this.heard += chunk.toString()
    })
    this.socket.on('error', () => {})
    this.socket.on('end', () => this.socket.end())
    this.socket.on('close', () => {
      this.isClosed = true
    })
    closings.push(() => this.socket.destroy())
  }

  /** Sends some lines, and resolves to what was heard when it ends like that. */
  async say(lines: string, ending: string): Promise<string> {
    const from = this.heard.length
    this.socket.write(lines)
    await until(() => this.heard.length > from && this.heard.endsWith(ending))
    return this.heard.slice(from)
  }
}

interface Setting {
  readonly descriptors?: DescriptorBudget
  readonly connectionsMax?: number
  readonly underWayMax?: number
}

/** A listener with a command that answers when it is told to, and clients for it. */
async function listening(setting: Setting = {}) {
  const environment = new ManualEnvironment()
  const asked: { readonly word: string; readonly answer: (value: RespValue) => void }[] = []
  const slow: RespCommand = {
    name: 'SLOW',
    usage: 'word',
    summary: 'Answers later',
    needs: 'nothing',
    handle(call) {
      const word = call.text(0)
      if (word === 'throws') throw new TypeError('not foreseen')
      const { promise, resolve } = manual<RespValue>()
      asked.push({ word, answer: resolve })
      return promise
    },
  }
  const around = { environment, logger: silentLogger, commands: [slow], entry: OPEN_ENTRY }
  const listener = await RespListener.open({ host: '127.0.0.1', port: 0, ...around, ...setting })
  closings.push(async () => {
    const closed = listener.close(0)
    environment.advance(0)
    await closed
  })
  return { listener, environment, asked, client: () => new RawClient(listener.port) }
}

describe('a connection', () => {
  it('is answered in the order of its commands, whichever is done first', async () => {
    const { asked, client } = await listening()
    const one = client()
    one.socket.write('SLOW a\r\nPING\r\nSLOW b\r\nECHO end\r\n')
    await until(() => asked.length === 2)
    asked[1]!.answer('second')
    await settled()
    expect(one.heard).toBe('')
    asked[0]!.answer(['first', null])
    await until(() => one.heard.endsWith('end\r\n'))
    expect(one.heard).toBe('*2\r\n$5\r\nfirst\r\n$-1\r\n+PONG\r\n$6\r\nsecond\r\n$3\r\nend\r\n')
  })

  it.each([
    ['EXEC', '-EXECABORT Transaction discarded because of previous errors.'],
    ['DISCARD', '+OK'],
    ['RESET', '+RESET'],
  ])('runs no command between MULTI and %s', async (end, reply) => {
    const { asked, client } = await listening()
    const heard = await client().say(`multi\r\nSLOW a\r\nMULTI\r\nSLOW b\r\n${end}\r\nPING\r\n`, '+PONG\r\n')
    const rejected = expect.stringMatching(/^-ERR transactions are not supported/)
    const nested = '-ERR MULTI calls can not be nested'
    expect(heard.split('\r\n')).toEqual(['+OK', rejected, nested, rejected, reply, '+PONG', ''])
    expect(asked).toEqual([])
  })

  it('commits an empty transaction, and rejects EXEC and DISCARD outside one', async () => {
    const { client } = await listening()
    expect(await client().say('MULTI\r\nEXEC\r\nEXEC\r\nDISCARD\r\nPING\r\n', '+PONG\r\n')).toBe(
      '+OK\r\n*0\r\n-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n+PONG\r\n',
    )
  })

  it('speaks RESP3 from HELLO 3 on, and is as at first after RESET', async () => {
    const { client } = await listening()
    const one = client()
    expect(await one.say('HELLO 3 SETNAME me\r\n', '*0\r\n')).toMatch(/^%7\r\n\$6\r\nserver\r\n/)
    expect(await one.say('CLIENT GETNAME\r\n', 'me\r\n')).toBe('$2\r\nme\r\n')
    expect(await one.say('RESET\r\nCLIENT GETNAME\r\n', '$-1\r\n')).toBe('+RESET\r\n$-1\r\n')
    expect(await one.say('HELLO 4\r\n', '\r\n')).toMatch(/^-NOPROTO /)
  })

  it('hears of what is not served, of wrong arguments and of faults by errors, and goes on', async () => {
    const { client } = await listening()
    const one = client()
    expect(await one.say('GET key\r\n', '\r\n')).toMatch(
      /^-ERR unknown command 'GET'; supported commands: SLOW, PING/,
    )
    expect(await one.say('SLOW\r\n', '\r\n')).toBe(
      "-ERR wrong number of arguments for 'SLOW'; expected: word\r\n",
    )
    expect(await one.say('SLOW throws\r\n', '\r\n')).toMatch(/^-ERR internal error while running the command/)
    expect(await one.say('AUTH secret\r\n', '\r\n')).toMatch(/without any password configured/)
    expect(await one.say('SELECT 1\r\nSELECT 0\r\n', 'OK\r\n')).toMatch(/^-ERR DB index is out of range/)
  })

  it('is ended by whatever is no command, once all before it is answered', async () => {
    const { client } = await listening()
    const one = client()
    one.socket.write('PING\r\nGET / HTTP/1.1\r\nHost: here\r\nPING\r\n')
    await until(() => one.isClosed)
    expect(one.heard).toBe(
      "+PONG\r\n-ERR Protocol error: received an HTTP request on the Redis port; use the broker's HTTP port\r\n",
    )
  })

  it('is ended by QUIT, and by a client that has sent its last, when all is answered', async () => {
    const { asked, client } = await listening()
    const quitting = client()
    quitting.socket.write('PING\r\nQUIT\r\nPING\r\n')
    await until(() => quitting.isClosed)
    expect(quitting.heard).toBe('+PONG\r\n+OK\r\n')
    const half = client()
    half.socket.end('SLOW a\r\n')
    await until(() => asked.length === 1)
    await settled()
    asked[0]!.answer(7)
    await until(() => half.isClosed)
    expect(half.heard).toBe(':7\r\n')
  })

  it('is read no further while a thousand commands are under way, and loses none', async () => {
    const { asked, client } = await listening()
    const one = client()
    one.socket.write('SLOW a\r\n'.repeat(2_500))
    await until(() => asked.length === 1_000)
    await settled()
    expect(asked.length).toBe(1_000)
    for (let count = 0; count < 2_500; count++) {
      await until(() => asked.length > count)
      asked[count]!.answer(count)
    }
    await until(() => one.heard.endsWith(':2499\r\n'))
    expect(one.heard.split('\r\n').length).toBe(2_501)
  })

  it('is read no further while its client does not read, and loses nothing', async () => {
    const { client } = await listening()
    const one = client()
    one.socket.pause()
    const word = 'x'.repeat(10_000)
    const count = 2_000
    one.socket.write(`*2\r\n$4\r\nECHO\r\n$${word.length}\r\n${word}\r\n`.repeat(count))
    await settled(200)
    expect(one.socket.writableLength).toBeGreaterThan(0)
    one.socket.resume()
    const reply = `$${word.length}\r\n${word}\r\n`
    await until(() => one.heard.length >= count * reply.length)
    expect(one.heard === reply.repeat(count)).toBe(true)
  })
})

describe('the listener', () => {
  it('refuses connections beyond its limit, and those for which there is no descriptor', async () => {
    const full = await listening({ connectionsMax: 1 })
    expect(await full.client().say('PING\r\n', '\r\n')).toBe('+PONG\r\n')
    const second = full.client()
    await until(() => second.isClosed)
    expect(second.heard).toBe('-ERR max number of clients reached\r\n')
    const descriptors = new DescriptorBudget(0, { log: 0, connection: 0, other: 0 })
    const third = (await listening({ descriptors })).client()
    await until(() => third.isClosed)
    expect(third.heard).toBe('-ERR max number of clients reached\r\n')
  })

  it('refuses commands by name while too many of all clients are under way', async () => {
    const { asked, client } = await listening({ underWayMax: 1 })
    client().socket.write('SLOW a\r\n')
    await until(() => asked.length === 1)
    expect(await client().say('SLOW b\r\n', '\r\n')).toMatch(/^-BUSY /)
    asked[0]!.answer(0)
    await settled()
    client().socket.write('SLOW c\r\n')
    await until(() => asked.length === 2)
  })

  it('closes who leaves a command unfinished, or says nothing for an hour', async () => {
    const { client, environment } = await listening()
    const [unfinished, idle] = [client(), client()]
    await idle.say('PING\r\n', '\r\n')
    await unfinished.say('PING\r\nPIN', '\r\n')
    environment.advance(60_000)
    await until(() => unfinished.isClosed)
    expect(unfinished.heard).toMatch(/-ERR Protocol error: timed out waiting for the rest of a command\r\n$/)
    expect(idle.isClosed).toBe(false)
    environment.advance(3_600_000)
    await until(() => idle.isClosed)
  })

  it('closes when all is answered, or when the time for that is over', async () => {
    const { asked, client, environment, listener } = await listening()
    const [answered, hanging] = [client(), client()]
    answered.socket.write('SLOW a\r\n')
    await until(() => asked.length === 1)
    hanging.socket.write('SLOW b\r\n')
    await until(() => asked.length === 2)
    const closed = listener.close(1_000)
    asked[0]!.answer('done')
    await until(() => answered.isClosed)
    expect(answered.heard).toBe('$4\r\ndone\r\n')
    environment.advance(1_000)
    await closed
    await until(() => hanging.isClosed)
  })

  it('tells of its commands as redis-cli asks for them', async () => {
    const { client } = await listening()
    const one = client()
    expect(await one.say('COMMAND COUNT\r\n', '\r\n')).toBe(':14\r\n')
    expect(await one.say('COMMAND INFO slow none\r\n', '$-1\r\n')).toBe(
      '*2\r\n*6\r\n$4\r\nSLOW\r\n:2\r\n*0\r\n:0\r\n:0\r\n:0\r\n$-1\r\n',
    )
  })
})
