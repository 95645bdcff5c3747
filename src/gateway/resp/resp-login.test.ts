import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { entryOf } from '../../../test/support/known-users.ts'
import { until } from '../../../test/support/turns.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand } from '../../base/resp-command.ts'
import { RespListener } from './resp-listener.ts'

const NOAUTH = '-NOAUTH Authentication required.'
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.'

const get: RespCommand = {
  name: 'GET',
  usage: 'key',
  summary: 'Answers the key',
  needs: (call) => [{ operation: 'read', type: 'counter', name: call.text(0) }],
  handle: (call) => call.text(0),
}

let listener: RespListener
beforeAll(async () => {
  listener = await RespListener.open({
    host: '127.0.0.1',
    port: 0,
    commands: [get],
    environment: systemEnvironment,
    logger: silentLogger,
    entry: entryOf(new Set(['ann read counter web'])),
  })
})
afterAll(() => listener.close(0))

/** The lines that are answered to these commands, which are sent together. */
async function heardFor(...commands: readonly string[]): Promise<readonly string[]> {
  const socket = connect(listener.port, '127.0.0.1')
  socket.write([...commands, 'QUIT', ''].join('\r\n'))
  const lines = (await text(socket)).split('\r\n')
  expect(lines.splice(-2)).toEqual(['+OK', ''])
  return lines
}

it('a client has to say who it is before anything else', async () => {
  for (const command of ['GET web', 'INFO', 'PING', 'COMMAND', 'CLIENT ID', 'HELLO 3', 'RESET'])
    expect(await heardFor(command)).toEqual([NOAUTH])
  expect(await heardFor('AUTH ann eve', 'AUTH token-eve', 'HELLO 3 AUTH eve eve', 'GET web')).toEqual([
    WRONGPASS,
    WRONGPASS,
    WRONGPASS,
    NOAUTH,
  ])
})

it('what a client sends behind its password waits until that was looked at', async () => {
  const heard = await heardFor('AUTH ann ann', 'GET web', 'GET shop', 'AUTH token-ann', 'RESET', 'GET web')
  expect(heard).toEqual([
    '+OK',
    '$3',
    'web',
    "-NOPERM ann does not have the 'read' permission on counter shop",
    '+OK',
    '+RESET',
    NOAUTH,
  ])
})

it('a client that does not say who it is has 10 s for it', async () => {
  const environment = new ManualEnvironment()
  const entry = entryOf(new Set(['ann read counter web']))
  const around = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const hurried = await RespListener.open({ ...around, environment, entry })
  const [stranger, ann] = [connect(hurried.port, '127.0.0.1'), connect(hurried.port, '127.0.0.1')]
  stranger.write('PING\r\n')
  ann.write('AUTH ann ann\r\n')
  for (const socket of [stranger, ann]) await once(socket, 'data')
  environment.advance(5_000)
  stranger.write('PING\r\n')
  await once(stranger, 'data')
  environment.advance(5_000)
  await once(stranger, 'close')
  ann.write('GET web\r\n')
  expect(String((await once(ann, 'data'))[0])).toContain('web')
  ann.destroy()
  await hurried.close(0)
})

it('repeating a wrong password does not extend the time to log in', async () => {
  const environment = new ManualEnvironment()
  let attempts = 0
  const byToken = async () => (++attempts === 1 ? null : new Promise<null>(() => {}))
  const { authenticator, authorizer } = entryOf(new Set())
  const entry = { authenticator: { ...authenticator!, byToken }, authorizer }
  const around = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const own = await RespListener.open({ ...around, environment, entry })
  const socket = connect(own.port, '127.0.0.1').resume()
  socket.write('AUTH wrong\r\nAUTH wrong\r\n')
  await until(() => attempts === 2)
  environment.advance(10_000)
  await once(socket, 'close')
  await own.close(0)
})

it('a client has to say anew who it is when its key has ended', async () => {
  let isOver = false
  const { authenticator, authorizer } = entryOf(new Set(['ann read counter web']))
  const byToken = async () => ({ name: 'ann', scope: null, isOver: () => isOver })
  const around = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const environment = new ManualEnvironment()
  const entry = { authenticator: { ...authenticator!, byToken }, authorizer }
  const own = await RespListener.open({ ...around, environment, entry })
  const socket = connect(own.port, '127.0.0.1')
  const hear = async (command: string): Promise<string> => {
    socket.write(`${command}\r\n`)
    return String((await once(socket, 'data'))[0]).trim()
  }
  expect(await hear('AUTH mr_key')).toBe('+OK')
  expect(await hear('GET web')).toContain('web')
  isOver = true
  expect(await hear('GET web')).toBe(NOAUTH)
  environment.advance(10_000)
  await once(socket, 'close')
  await own.close(0)
})

it('HELLO takes a name and a password, and is answered in the protocol that it chooses', async () => {
  const heard = await heardFor('HELLO 3 AUTH ann ann SETNAME it', 'CLIENT GETNAME')
  expect(heard[0]).toBe('%7')
  expect(heard.slice(-2)).toEqual(['$2', 'it'])
})
