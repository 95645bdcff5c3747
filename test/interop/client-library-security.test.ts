import { UnsecuredJWT } from 'jose'
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest'
import { AUTH_METHODS, MultiAuthBroker } from '../support/brokers/multi-auth-broker.ts'
import {
  DownloadError,
  fetchConfluentPython,
  fetchJavaClient,
  JVM_FAST_START_FLAGS,
} from '../support/clients/client-generator.ts'
import { clientProgram, findJava, findPythonWith } from '../support/clients/external-clients.ts'
import { uniqueName } from '../support/data/unique-names.ts'
import { runJson } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

/**
 * The session lifetime for SASL_SSL with SCRAM-SHA-512. Clients re-authenticate near its end, and the rest must
 * outlast a stall of a busy machine. `RUN_SECONDS` is long enough for two re-authentications.
 */
const SESSION_MS = 10_000
const RUN_SECONDS = 21
const REAUTH_METHOD = AUTH_METHODS.find(({ name }) => name === 'SASL_SSL SCRAM-SHA-512')!
const PASSWORD_METHOD = AUTH_METHODS.find(({ name }) => name === 'SASL_SSL PLAIN')!
const EXPECTED_BY_METHOD = Object.fromEntries(AUTH_METHODS.map(({ name }) => [name, ['hello']]))
const OPTIONS = { timeout: 120_000 }

let secured: MultiAuthBroker

beforeAll(async () => {
  secured = await MultiAuthBroker.start(testDirectory(), {
    'listener.name.sasl_ssl.scram-sha-512.connections.max.reauth.ms': String(SESSION_MS),
  })
  await secured.allowAlice()
})
afterAll(() => secured.stop())

/** Awaits a package download. Skips the test if the registry is unreachable. */
async function orSkip<T>(download: Promise<T>, { skip }: TestContext): Promise<T> {
  try {
    return await download
  } catch (error) {
    if (error instanceof DownloadError) skip(error.message)
    throw error
  }
}

function unsignedToken(user: string): string {
  return new UnsecuredJWT({ sub: user }).setIssuedAt().setExpirationTime('1h').encode()
}

const python = findPythonWith('pip', 'python3-pip')
describe.skipIf(python.missing)(`confluent-kafka, with ${python.title}`, () => {
  it('works with every authentication method and reports access errors', OPTIONS, async (context) => {
    const command = (await orSkip(fetchConfluentPython(), context))!
    const input = JSON.stringify({
      topic: uniqueName('alice'),
      methods: Object.fromEntries(
        AUTH_METHODS.map((method) => [method.name, secured.librdkafka(method, 'alice')]),
      ),
      tokens: { 'SASL_SSL OAUTHBEARER': await secured.token('alice') },
      wrong: secured.librdkafka(PASSWORD_METHOD, 'alice', 'wrong'),
      denied: secured.librdkafka(PASSWORD_METHOD, 'bob'),
      admin: secured.librdkafka(PASSWORD_METHOD, 'admin'),
      again: secured.librdkafka(REAUTH_METHOD, 'alice'),
      seconds: RUN_SECONDS,
    })
    const environment = { PYTHONDONTWRITEBYTECODE: '1' }
    const program = [clientProgram('secured-confluent.py')]
    const [results] = await runJson(command, program, { environment, input, timeoutMs: OPTIONS.timeout })
    expect(results).toEqual({
      methods: EXPECTED_BY_METHOD,
      'wrong password': expect.stringContaining('Authentication failed: Invalid username or password'),
      rules: [['TOPIC_AUTHORIZATION_FAILED'], [null], ['WRITE'], 1, 'CLUSTER_AUTHORIZATION_FAILED'],
      transaction: ['a', 'b'],
      'long session': [[], [], true],
    })
  })
})

const kafkaPython = findPythonWith('kafka', 'python3-kafka')
describe.skipIf(kafkaPython.missing)(kafkaPython.title, () => {
  it('works with every authentication method and reports access errors', OPTIONS, async () => {
    const input = JSON.stringify({
      topic: uniqueName('alice'),
      methods: Object.fromEntries(
        AUTH_METHODS.map((method) => [method.name, secured.librdkafka(method, 'alice')]),
      ),
      tokens: {
        'SASL_SSL OAUTHBEARER': await secured.token('alice'),
        'SASL_PLAINTEXT OAUTHBEARER': unsignedToken('alice'),
      },
      wrong: secured.librdkafka(PASSWORD_METHOD, 'alice', 'wrong'),
      denied: secured.librdkafka(PASSWORD_METHOD, 'bob'),
      admin: secured.librdkafka(PASSWORD_METHOD, 'admin'),
    })
    const program = [clientProgram('secured-kafka-python.py')]
    const command = kafkaPython.command ?? 'python3'
    const [results] = await runJson(command, program, { input, timeoutMs: OPTIONS.timeout })
    expect(results).toEqual({
      methods: EXPECTED_BY_METHOD,
      rules: ['KafkaTimeoutError', 'written', ['WRITE']],
      wrong: 'NoBrokersAvailable',
    })
  })
})

const java = findJava()
describe.skipIf(java.missing)(`the Apache Kafka Java client, with ${java.title}`, () => {
  it('works with every authentication method and reports access errors', OPTIONS, async (context) => {
    const classes = await orSkip(fetchJavaClient(), context)
    const topic = uniqueName('alice')
    const methods = AUTH_METHODS.map(async (method) => [method.name, await secured.java(method, 'alice')])
    const byToken = await secured.java(REAUTH_METHOD, 'alice')
    const input = JSON.stringify({
      topic,
      methods: Object.fromEntries(await Promise.all(methods)),
      wrong: await secured.java(PASSWORD_METHOD, 'alice', 'wrong'),
      denied: await secured.java(PASSWORD_METHOD, 'bob'),
      admin: await secured.java(PASSWORD_METHOD, 'admin'),
      again: await secured.java(REAUTH_METHOD, 'alice'),
      byToken: {
        ...byToken,
        'sasl.jaas.config': byToken['sasl.jaas.config']!.replace(
          /username.*/,
          'username="TOKEN-ID" password="HMAC" tokenauth="true";',
        ),
      },
      seconds: RUN_SECONDS,
    })
    const urls = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file://${secured.file('alice.jwt')}`
    const program = [...JVM_FAST_START_FLAGS, urls, '-cp', classes, clientProgram('secured-client.java')]
    const [results] = await runJson('java', program, { input, timeoutMs: OPTIONS.timeout })
    expect(results).toEqual({
      methods: EXPECTED_BY_METHOD,
      'wrong password': 'Authentication failed: Invalid username or password',
      rules: [
        `Not authorized to access topics: [${topic}]`,
        'written',
        'WRITE',
        1,
        'ClusterAuthorizationException',
      ],
      transaction: ['a', 'b'],
      token: [
        'alice',
        'written',
        'Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512',
      ],
      'long session': [[], true],
    })
  })
})
