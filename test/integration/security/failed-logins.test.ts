import { afterAll, beforeAll, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'

const LONG_NAME = 'l'.repeat(300)
const USERS = `user_alice="alice-secret" user_${LONG_NAME}="x"`
const { logger, lines } = recordingLogger('info')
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

async function failureLogLine(mechanism: string, ...messages: readonly Buffer[]): Promise<string> {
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
  failureLogLine('PLAIN', Buffer.from(parts.join('\0')))
const scram = (user: string, token = ''): Promise<string> =>
  failureLogLine('SCRAM-SHA-256', Buffer.from(`n,a=nobody,n=${user},r=abc${token}`))

it('a failed login is logged with the user name', async () => {
  expect(await plain('', 'alice', 'wrong')).toMatch(/ mechanism=PLAIN user=alice reason=/)
  expect(await scram('alice')).toMatch(/ mechanism=SCRAM-SHA-256 user=alice reason=/)
  expect(await plain('', LONG_NAME, 'wrong')).toContain(` user=${LONG_NAME.slice(0, 256)}… `)
})

it('an unknown user name is not logged, because it may be a password', async () => {
  for (const line of [await plain('', 'alice-secret', 'alice'), await scram('alice-secret')])
    expect(line).toContain(' user=(unknown) ')
  for (const parts of [['alice', 'alice-secret'], ['alice-secret'], ['', '', 'alice-secret']])
    expect(await plain(...parts)).toMatch(/ mechanism=PLAIN reason=/)
  expect(JSON.stringify(lines)).not.toContain('secret')
})

it('a failed HTTP login is logged with the user name only if the user exists', async () => {
  const httpFailureLogLine = async (authorization: string): Promise<string> => {
    lines.length = 0
    expect((await fetch(`${broker.httpUrl}/v1/topics`, { headers: { authorization } })).status).toBe(401)
    return lines.find((line) => line.startsWith('INFO client authentication failed')) ?? ''
  }
  expect(await httpFailureLogLine(`Basic ${btoa('alice:wrong')}`)).toMatch(
    / listener=HTTP client=127.0.0.1 user=alice$/,
  )
  expect(await httpFailureLogLine(`Basic ${btoa('alice-secret:')}`)).toMatch(/ user=\(unknown\)$/)
  expect(await httpFailureLogLine('Bearer alice-secret')).toMatch(/ client=127.0.0.1$/)
})
