import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { fakeAccessControl } from '../../../test/support/fakes/fake-access-control.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand } from '../../endpoint/resp-command.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { Endpoint } from '../admission/endpoint.ts'
import { RespListener } from './resp-listener.ts'
import { RespLogin } from './resp-login.ts'

const NOAUTH = '-NOAUTH Authentication required.'
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.'

const get: RespCommand = {
  name: 'GET',
  usage: 'key',
  summary: 'Answers the key',
  requires: (call) => [{ operation: 'read', type: 'counter', name: call.text(0) }],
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
    security: fakeAccessControl(new Set(['ann read counter web'])),
  })
})
afterAll(() => listener.close(0))

/** Pipelines the commands on a new connection and returns the reply lines. */
async function repliesTo(...commands: readonly string[]): Promise<readonly string[]> {
  const socket = connect(listener.port, '127.0.0.1')
  socket.write([...commands, 'QUIT', ''].join('\r\n'))
  const lines = (await text(socket)).split('\r\n')
  expect(lines.splice(-2)).toEqual(['+OK', ''])
  return lines
}

it('requires authentication before other commands', async () => {
  for (const command of ['GET web', 'INFO', 'PING', 'COMMAND', 'CLIENT ID', 'HELLO 3', 'RESET'])
    expect(await repliesTo(command)).toEqual([NOAUTH])
  expect(await repliesTo('AUTH ann eve', 'AUTH token-eve', 'HELLO 3 AUTH eve eve', 'GET web')).toEqual([
    WRONGPASS,
    WRONGPASS,
    WRONGPASS,
    NOAUTH,
  ])
})

it('delays commands pipelined after AUTH until authentication completes', async () => {
  const replies = await repliesTo('AUTH ann ann', 'GET web', 'GET shop', 'AUTH token-ann', 'RESET', 'GET web')
  expect(replies).toEqual([
    '+OK',
    '$3',
    'web',
    "-NOPERM ann does not have the 'read' permission on counter shop",
    '+OK',
    '+RESET',
    NOAUTH,
  ])
})

it('closes a connection that does not authenticate within 10 s', async () => {
  const environment = new ManualEnvironment()
  const entry = fakeAccessControl(new Set(['ann read counter web']))
  const dependencies = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const timedListener = await RespListener.open({ ...dependencies, environment, security: entry })
  const anonymous = connect(timedListener.port, '127.0.0.1')
  const ann = connect(timedListener.port, '127.0.0.1')
  anonymous.write('PING\r\n')
  ann.write('AUTH ann ann\r\n')
  for (const socket of [anonymous, ann]) await once(socket, 'data')
  environment.advance(5_000)
  anonymous.write('PING\r\n')
  await once(anonymous, 'data')
  environment.advance(5_000)
  await once(anonymous, 'close')
  ann.write('GET web\r\n')
  expect(String((await once(ann, 'data'))[0])).toContain('web')
  ann.destroy()
  await timedListener.close(0)
})

it('repeating a wrong password does not extend the time to log in', async () => {
  const environment = new ManualEnvironment()
  let attempts = 0
  const byToken = async () => (++attempts === 1 ? null : new Promise<null>(() => {}))
  const { authenticator, authorizer } = fakeAccessControl(new Set())
  const entry = { authenticator: { ...authenticator!, verifyToken: byToken }, authorizer }
  const dependencies = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const timedListener = await RespListener.open({ ...dependencies, environment, security: entry })
  const socket = connect(timedListener.port, '127.0.0.1').resume()
  socket.write('AUTH wrong\r\nAUTH wrong\r\n')
  await until(() => attempts === 2)
  environment.advance(10_000)
  await once(socket, 'close')
  await timedListener.close(0)
})

it('requires authentication again after the API key is revoked', async () => {
  let isRevoked = false
  const { authenticator, authorizer } = fakeAccessControl(new Set(['ann read counter web']))
  const byToken = async () => ({ name: 'ann', scope: null, isRevoked: () => isRevoked })
  const dependencies = { host: '127.0.0.1', port: 0, commands: [get], logger: silentLogger }
  const environment = new ManualEnvironment()
  const entry = { authenticator: { ...authenticator!, verifyToken: byToken }, authorizer }
  const timedListener = await RespListener.open({ ...dependencies, environment, security: entry })
  const socket = connect(timedListener.port, '127.0.0.1')
  const send = async (command: string): Promise<string> => {
    socket.write(`${command}\r\n`)
    return String((await once(socket, 'data'))[0]).trim()
  }
  expect(await send('AUTH mr_key')).toBe('+OK')
  expect(await send('GET web')).toContain('web')
  isRevoked = true
  expect(await send('GET web')).toBe(NOAUTH)
  environment.advance(10_000)
  await once(socket, 'close')
  await timedListener.close(0)
})

it('authenticates with HELLO and replies in the requested protocol version', async () => {
  const replies = await repliesTo('HELLO 3 AUTH ann ann SETNAME it', 'CLIENT GETNAME')
  expect(replies[0]).toBe('%7')
  expect(replies.slice(-2)).toEqual(['$2', 'it'])
})

/** Connects with a certificate of bob, who may have one connection, and then authenticates as ann. */
async function switchFromCertificateUser() {
  const environment = new ManualEnvironment()
  const admission = new AdmissionControl(environment, { 'endpoint.max.connections.per.user': 1 })
  const limits = { connectionsLimitName: 'max', connectionsMax: 10 }
  const endpoint = new Endpoint('redis', { environment, logger: silentLogger, admission }, limits)
  const slot = endpoint.accept('host', () => {})!
  endpoint.logIn(slot, 'bob')
  const security = fakeAccessControl(new Set(['ann read counter web']))
  const login = new RespLogin(security, slot, { name: 'bob', scope: null })
  expect(await login.logIn('ann', 'ann')).toBeNull()
  return { endpoint, slot, login }
}

it('charges the connection to the certificate user again after RESET', async () => {
  const { slot, login } = await switchFromCertificateUser()
  login.logOut()
  expect([login.principal.name, slot.account.user]).toEqual(['bob', 'bob'])
})

it('leaves the connection unauthenticated after RESET if the certificate user has too many', async () => {
  const { endpoint, login } = await switchFromCertificateUser()
  endpoint.logIn(endpoint.accept('host', () => {})!, 'bob')
  const error = login.logOut()
  expect(login.principal.name).toBe('ANONYMOUS')
  expect(error?.error).toContain('max number of clients reached')
})
