import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { deferred, settled, until } from '../../../test/support/runtime/wait.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand } from '../../endpoint/resp-command.ts'
import type { Reply } from '../../endpoint/resp-reply.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { RespListener } from './resp-listener.ts'

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close()
})

/** A TCP client that records all the text it receives. */
class RawClient {
  readonly socket: Socket
  received = ''
  isClosed = false

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    this.socket.on('data', (chunk) => {
      this.received += chunk.toString()
    })
    this.socket.on('error', () => {})
    this.socket.on('end', () => this.socket.end())
    this.socket.on('close', () => {
      this.isClosed = true
    })
    cleanups.push(() => this.socket.destroy())
  }

  /** Sends `lines` and returns the replies once they end with `ending`. */
  async send(lines: string, ending: string): Promise<string> {
    const from = this.received.length
    this.socket.write(lines)
    await until(() => this.received.length > from && this.received.endsWith(ending))
    return this.received.slice(from)
  }
}

interface ListenerLimits {
  readonly admission?: AdmissionControl
  readonly descriptors?: DescriptorBudget
  readonly connectionsMax?: number
  readonly pendingCommandsMax?: number
}

/** Starts a listener with a SLOW command, whose calls stay pending until the test responds to them. */
async function startListener(limits: ListenerLimits = {}) {
  const environment = new ManualEnvironment()
  const pending: { readonly word: string; readonly respond: (value: Reply) => void }[] = []
  const slow: RespCommand = {
    name: 'SLOW',
    usage: 'word',
    summary: 'Answers later',
    requires: 'nothing',
    handle(call) {
      const word = call.text(0)
      if (word === 'throws') throw new TypeError('not foreseen')
      const { promise, resolve } = deferred<Reply>()
      pending.push({ word, respond: resolve })
      return promise
    },
  }
  const dependencies = { environment, logger: silentLogger, commands: [slow], security: NO_LISTENER_AUTH }
  const listener = await RespListener.open({ host: '127.0.0.1', port: 0, ...dependencies, ...limits })
  cleanups.push(async () => {
    const closed = listener.close(0)
    environment.advance(0)
    await closed
  })
  return { listener, environment, pending, client: () => new RawClient(listener.port) }
}

describe('RESP connection', () => {
  it('replies in command order, regardless of completion order', async () => {
    const { pending, client } = await startListener()
    const connection = client()
    connection.socket.write('SLOW a\r\nPING\r\nSLOW b\r\nECHO end\r\n')
    await until(() => pending.length === 2)
    pending[1]!.respond('second')
    await settled()
    expect(connection.received).toBe('')
    pending[0]!.respond(['first', null])
    await until(() => connection.received.endsWith('end\r\n'))
    expect(connection.received).toBe('*2\r\n$5\r\nfirst\r\n$-1\r\n+PONG\r\n$6\r\nsecond\r\n$3\r\nend\r\n')
  })

  it.each([
    [64, 7, 84],
    [40, 9, 40],
  ])('with %i MiB of request memory, has after a reply of %i MiB %i MiB', async (before, size, after) => {
    const limits = { 'endpoint.request.memory.max.bytes': before * 2 ** 20 }
    const admission = new AdmissionControl(systemEnvironment, limits)
    const { pending, client } = await startListener({ admission })
    client().socket.write('SLOW a\r\n')
    await until(() => pending.length === 1)
    pending[0]!.respond('x'.repeat(size * 2 ** 20))
    await settled()
    expect(Math.round(admission.endpoints[0]!.memory.capacityBytes / 2 ** 20)).toBe(after)
  })

  it('discards an oversized command without running its content, and stays open', async () => {
    const { client, pending } = await startListener()
    const payload = 'SLOW a\r\n'.repeat(50_000)
    const command = `*3\r\n$4\r\nECHO\r\n$${payload.length}\r\n${payload}\r\n$6\r\nSLOW b\r\n`
    expect(await client().send(`${command}${command}PING\r\n`, '+PONG\r\n')).toBe(
      `${'-ERR argument too large: 400000 bytes, but the maximum is 65536\r\n'.repeat(2)}+PONG\r\n`,
    )
    expect(pending).toEqual([])
  })

  it('runs an exclusive command after earlier commands complete', async () => {
    const { client, pending } = await startListener()
    const received = client().send('SLOW a\r\nHELLO 3\r\nSLOW b\r\n', '_\r\n')
    await until(() => pending.length > 0)
    await settled()
    expect(pending.length).toBe(1)
    pending[0]!.respond(null)
    await until(() => pending.length === 2)
    pending[1]!.respond(null)
    expect(await received).toMatch(/^\$-1\r\n%7/)
  })

  it('switches to RESP3 on HELLO 3 and restores the defaults on RESET', async () => {
    const { client } = await startListener()
    const connection = client()
    expect(await connection.send('HELLO 3 SETNAME me\r\n', '*0\r\n')).toMatch(/^%7\r\n\$6\r\nserver\r\n/)
    expect(await connection.send('CLIENT GETNAME\r\n', 'me\r\n')).toBe('$2\r\nme\r\n')
    expect(await connection.send('RESET\r\nCLIENT GETNAME\r\n', '$-1\r\n')).toBe('+RESET\r\n$-1\r\n')
    expect(await connection.send('HELLO 4\r\n', '\r\n')).toMatch(/^-NOPROTO /)
  })

  it('stays open after unknown commands, wrong arguments and internal errors', async () => {
    const { client } = await startListener()
    const connection = client()
    expect(await connection.send('GET key\r\n', '\r\n')).toMatch(
      /^-ERR unknown command 'GET', with args beginning with: 'key' \r\n$/,
    )
    expect(await connection.send('SLOW\r\n', '\r\n')).toBe(
      "-ERR wrong number of arguments for 'SLOW'; expected: word\r\n",
    )
    expect(await connection.send('SLOW throws\r\n', '\r\n')).toMatch(
      /^-ERR internal error while running the command/,
    )
    expect(await connection.send('AUTH secret\r\n', '\r\n')).toMatch(/without any password configured/)
    expect(await connection.send('SELECT 16\r\nSELECT 0\r\n', 'OK\r\n')).toMatch(
      /^-ERR DB index is out of range/,
    )
  })

  it('closes on a protocol error after replying to earlier commands', async () => {
    const { client } = await startListener()
    const connection = client()
    connection.socket.write('PING\r\nGET / HTTP/1.1\r\nHost: here\r\nPING\r\n')
    await until(() => connection.isClosed)
    expect(connection.received).toBe(
      "+PONG\r\n-ERR Protocol error: received an HTTP request on the Redis port; use the broker's HTTP port\r\n",
    )
  })

  it('closes on QUIT or a half-close after sending the pending replies', async () => {
    const { pending, client } = await startListener()
    const quitting = client()
    quitting.socket.write('PING\r\nQUIT\r\nPING\r\n')
    await until(() => quitting.isClosed)
    expect(quitting.received).toBe('+PONG\r\n+OK\r\n')
    const halfClosed = client()
    halfClosed.socket.end('SLOW a\r\n')
    await until(() => pending.length === 1)
    await settled()
    pending[0]!.respond(7)
    await until(() => halfClosed.isClosed)
    expect(halfClosed.received).toBe(':7\r\n')
  })

  it('pauses reading at 1,000 in-flight commands without losing any', async () => {
    const { pending, client } = await startListener()
    const connection = client()
    connection.socket.write('SLOW a\r\n'.repeat(2_500))
    await until(() => pending.length === 1_000)
    await settled()
    expect(pending.length).toBe(1_000)
    for (let count = 0; count < 2_500; count++) {
      await until(() => pending.length > count)
      pending[count]!.respond(count)
    }
    await until(() => connection.received.endsWith(':2499\r\n'))
    expect(connection.received.split('\r\n').length).toBe(2_501)
  })

  it('pauses reading while the client does not read, without losing replies', async () => {
    const { client } = await startListener()
    const connection = client()
    connection.socket.pause()
    const word = 'x'.repeat(10_000)
    const count = 4_500 // 20 MB more than the broker buffers
    connection.socket.write(`*2\r\n$4\r\nECHO\r\n$${word.length}\r\n${word}\r\n`.repeat(count))
    await settled(200)
    expect(connection.socket.writableLength).toBeGreaterThan(0)
    connection.socket.resume()
    const reply = `$${word.length}\r\n${word}\r\n`
    await until(() => connection.received.length >= count * reply.length)
    expect(connection.received === reply.repeat(count)).toBe(true)
  })
})

describe('RESP listener', () => {
  it('completes a pipeline that exceeds the input buffer, if the client reads only after writing it all', async () => {
    const connection = (await startListener()).client()
    const word = 'w'.repeat(1_000)
    const padding = ' '.repeat(3_000)
    const count = 14_000
    connection.socket.pause()
    await new Promise((resolve) =>
      connection.socket.write(`ECHO ${word}${padding}\r\n`.repeat(count), resolve),
    )
    connection.socket.resume()
    await until(() => connection.received.length === `$1000\r\n${word}\r\n`.length * count)
    expect(connection.isClosed).toBe(false)
  })

  it('rejects the rest of a pipeline whose replies do not fit, so that the client does not resend it', async () => {
    const { client, environment } = await startListener()
    const connection = client()
    const word = 'w'.repeat(10_000)
    const count = 6_000
    connection.socket.pause()
    connection.socket.write(`*2\r\n$4\r\nECHO\r\n$${word.length}\r\n${word}\r\n`.repeat(count))
    await until(() => {
      environment.advance(2)
      return connection.socket.writableLength === 0
    })
    connection.socket.resume()
    await until(() => connection.isClosed)
    const replyTypes = connection.received.match(/^[$-]/gm)!.join('')
    expect(replyTypes).toMatch(/^\$+-+$/)
    expect(replyTypes).toHaveLength(count)
  })

  it('rejects connections beyond the connection limit or the descriptor budget', async () => {
    const full = await startListener({ connectionsMax: 1 })
    expect(await full.client().send('PING\r\n', '\r\n')).toBe('+PONG\r\n')
    const second = full.client()
    await until(() => second.isClosed)
    expect(second.received).toBe('-ERR max number of clients reached\r\n')
    const descriptors = new DescriptorBudget(0, { log: 0, connection: 0, other: 0 })
    const third = (await startListener({ descriptors })).client()
    await until(() => third.isClosed)
    expect(third.received).toBe('-ERR max number of clients reached\r\n')
  })

  it('replies BUSY while too many commands are in flight across all clients', async () => {
    const { pending, client } = await startListener({ pendingCommandsMax: 1 })
    client().socket.write('SLOW a\r\n')
    await until(() => pending.length === 1)
    expect(await client().send('SLOW b\r\n', '\r\n')).toMatch(/^-BUSY /)
    pending[0]!.respond(0)
    await settled()
    client().socket.write('SLOW c\r\n')
    await until(() => pending.length === 2)
  })

  it('times out incomplete commands, and connections that are idle for an hour', async () => {
    const { client, environment } = await startListener()
    const unfinished = client()
    const idle = client()
    await idle.send('PING\r\n', '\r\n')
    await unfinished.send('PING\r\nPIN', '\r\n')
    environment.advance(60_000)
    await until(() => unfinished.isClosed)
    expect(unfinished.received).toMatch(
      /-ERR Protocol error: timed out waiting for the rest of a command\r\n$/,
    )
    expect(idle.isClosed).toBe(false)
    environment.advance(3_600_000)
    await until(() => idle.isClosed)
  })

  it('waits for pending replies on shutdown until the grace period ends', async () => {
    const { pending, client, environment, listener } = await startListener()
    const completed = client()
    const hanging = client()
    completed.socket.write('SLOW a\r\n')
    await until(() => pending.length === 1)
    hanging.socket.write('SLOW b\r\n')
    await until(() => pending.length === 2)
    const closed = listener.close(1_000)
    pending[0]!.respond('done')
    await until(() => completed.isClosed)
    expect(completed.received).toBe('$4\r\ndone\r\n')
    environment.advance(1_000)
    await closed
    await until(() => hanging.isClosed)
  })

  it('supports COMMAND COUNT and COMMAND INFO for redis-cli', async () => {
    const { client } = await startListener()
    const connection = client()
    expect(await connection.send('COMMAND COUNT\r\n', '\r\n')).toBe(':12\r\n')
    expect(await connection.send('COMMAND INFO slow none\r\n', '$-1\r\n')).toBe(
      '*2\r\n*6\r\n$4\r\nslow\r\n:2\r\n*0\r\n:0\r\n:0\r\n:0\r\n$-1\r\n',
    )
  })
})
