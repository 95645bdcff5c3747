import { afterAll, beforeAll, expect, it } from 'vitest'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { keptLog } from '../support/kept-log.ts'
import { MemoryBroker } from '../support/memory-broker.ts'

const LONG = 'l'.repeat(300)
const USERS = `user_alice="alice-secret" user_${LONG}="x"`
const { logger, lines } = keptLog('info')
let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start(
    {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'http.listener': '127.0.0.1:0',
      'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
      'listener.name.sasl_plaintext.plain.sasl.jaas.config': `x required ${USERS};`,
      'listener.name.http.plain.sasl.jaas.config': `x required ${USERS};`,
    },
    { logger },
  )
})
afterAll(() => broker.stop())

async function refusalOf(mechanism: string, ...messages: readonly Buffer[]): Promise<string> {
  lines.length = 0
  const client = await broker.connect()
  await client.call('SaslHandshake', 1, { mechanism })
  const codes: number[] = []
  for (const authBytes of messages)
    codes.push((await client.call('SaslAuthenticate', 2, { authBytes })).errorCode)
  expect(codes.at(-1)).toBe(ERROR_CODES.SASL_AUTHENTICATION_FAILED)
  return lines.find((line) => line.startsWith('INFO client authentication failed')) ?? ''
}

const plain = (...parts: readonly string[]): Promise<string> =>
  refusalOf('PLAIN', Buffer.from(parts.join('\0')))
const scram = (user: string, token = ''): Promise<string> =>
  refusalOf('SCRAM-SHA-256', Buffer.from(`n,a=nobody,n=${user},r=abc${token}`))

it('the log of a refused login names the user that was tried', async () => {
  expect(await plain('', 'alice', 'wrong')).toMatch(/ mechanism=PLAIN user=alice reason=/)
  expect(await scram('alice')).toMatch(/ mechanism=SCRAM-SHA-256 user=alice reason=/)
  expect(await plain('', LONG, 'wrong')).toContain(` user=${LONG.slice(0, 256)}… `)
})

it('it has nothing that may be a password in the place of a name', async () => {
  for (const line of [await plain('', 'alice-secret', 'alice'), await scram('alice-secret')])
    expect(line).toContain(' user=(unknown) ')
  for (const parts of [['alice', 'alice-secret'], ['alice-secret'], ['', '', 'alice-secret']])
    expect(await plain(...parts)).toMatch(/ mechanism=PLAIN reason=/)
  expect(JSON.stringify(lines)).not.toContain('secret')
})

it('so it is for clients of HTTP', async () => {
  const ask = async (authorization: string): Promise<string> => {
    lines.length = 0
    expect((await fetch(`${broker.httpUrl}/v1/topics`, { headers: { authorization } })).status).toBe(401)
    return lines.find((line) => line.startsWith('INFO client authentication failed')) ?? ''
  }
  expect(await ask(`Basic ${btoa('alice:wrong')}`)).toMatch(/ listener=HTTP client=127.0.0.1 user=alice$/)
  expect(await ask(`Basic ${btoa('alice-secret:')}`)).toMatch(/ user=\(unknown\)$/)
  expect(await ask('Bearer alice-secret')).toMatch(/ client=127.0.0.1$/)
})
