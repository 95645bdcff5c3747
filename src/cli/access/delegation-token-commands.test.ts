import { writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

const directory = testDirectory()
let broker: MemoryBroker

beforeAll(async () => {
  broker = await MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-512',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config':
      'x required user_alice="a" user_bob="b" user_carol="c";',
    'delegation.token.secret.key': 'secret',
    'connection.failed.authentication.delay.ms': '0',
  })
})
afterAll(() => broker.stop())

/** Runs a command, authenticating with a password or a delegation token. */
function cli(args: string, username: string, password: string, isToken = false) {
  const mechanism = isToken ? 'SCRAM-SHA-512' : 'PLAIN'
  const login = `username="${username}" password="${password}"${isToken ? ' tokenauth="true"' : ''}`
  const file = `${directory}/${username}.properties`
  const lines = ['security.protocol=SASL_PLAINTEXT', `sasl.mechanism=${mechanism}`]
  writeFileSync(file, [...lines, `sasl.jaas.config=x required ${login};`].join('\n'), { mode: 0o600 })
  return runCli(broker.port, `${args} --command-config ${file}`)
}

it('a delegation token can be renewed by its renewer and authenticates until it is expired', async () => {
  const result = await cli('token create --renewer bob --lifetime 2d --json', 'alice', 'a')
  expect(result.notes).toEqual([])
  const [created] = jsonOf(result) as [{ token: string; password: string }]
  const { token, password } = created
  expect(created).toMatchObject({ owner: 'alice', renewers: ['bob'] })
  expect((await cli('topic list', token, password, true)).exitCode).toBe(0)

  expect((await cli(`token describe ${token}`, 'bob', 'b')).lines).toContain('  owner alice')
  const listed = await cli('token list', 'bob', 'b')
  expect(listed.lines[1]).toMatch(new RegExp(`^${token} +alice +bob +20`))
  expect(listed.out + (await cli('token list --json', 'bob', 'b')).out).not.toContain(password)
  expect((await cli(`token renew ${token} --for 2h`, 'bob', 'b')).notes).toEqual([
    expect.stringContaining(`token ${token} expires at 20`),
  ])

  expect((await cli(`token delete ${token}`, 'alice', 'a')).notes).toEqual([
    `delegation token ${token} is no longer valid`,
  ])
  expect((await cli('topic list', token, password, true)).exitCode).not.toBe(0)
  expect((await cli('token list', 'alice', 'a')).notes).toEqual(['no delegation tokens'])
  expect((await cli(`token renew ${token}`, 'alice', 'a')).exitCode).not.toBe(0)
})

it('token create rejects an invalid lifetime and a token-authenticated connection', async () => {
  expect((await cli('token create --lifetime soon', 'alice', 'a')).notes).toEqual([
    "error: invalid --lifetime 'soon': expected a duration such as 500ms, 30s or 1h30m",
  ])
  const [{ token, password }] = jsonOf(await cli('token create --json', 'alice', 'a')) as [
    { token: string; password: string },
  ]
  expect((await cli('token create', token, password, true)).notes).toEqual([
    'error: cannot create a delegation token: delegation token requests are not allowed on anonymous or token-authenticated connections; authenticate with a password or a certificate (DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)',
  ])
})
