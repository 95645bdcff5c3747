import { readFileSync, writeFileSync } from 'node:fs'
import { Redis } from 'ioredis'
import { Kafka, type KafkaConfig, logLevel, type SASLOptions } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  AUTH_METHODS,
  type AuthMethod,
  MultiAuthBroker,
  passwordOf,
  type User,
} from '../support/brokers/multi-auth-broker.ts'
import { KAFKAJS_STRICT } from '../support/brokers/topology.ts'
import { findCurl, findKcat, findRedisCli } from '../support/clients/external-clients.ts'
import { uniqueName } from '../support/data/unique-names.ts'
import { run, runJson, runUnchecked } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const LOCALHOST = '127.0.0.1'
const PASSWORD_METHOD = AUTH_METHODS.find(({ name }) => name === 'SASL_SSL PLAIN')!

let secured: MultiAuthBroker

beforeAll(async () => {
  secured = await MultiAuthBroker.start(testDirectory())
  await secured.allowAlice()
})
afterAll(() => secured.stop())

const kcat = findKcat()
describe.skipIf(kcat.missing)(kcat.title, { concurrent: true }, () => {
  const program = (): string => kcat.command ?? 'kcat'

  /** Writes the settings of a user as a file for `kcat -F`. */
  function writeConfig(method: AuthMethod, user: User, password?: string): string {
    const file = secured.file(`${uniqueName('kcat')}.conf`)
    const settings = Object.entries(secured.librdkafka(method, user, password))
    writeFileSync(file, settings.map(([name, value]) => `${name}=${value}\n`).join(''))
    return file
  }

  // kcat has no way to supply a signed token.
  const methods = AUTH_METHODS.filter(({ name }) => name !== 'SASL_SSL OAUTHBEARER')
  it.each(methods)('produces and consumes in a group with $name', async (method) => {
    const topic = uniqueName('alice')
    const file = writeConfig(method, 'alice')
    await run(program(), ['-F', file, '-P', '-t', topic], { input: 'hello\n' })
    const consumerArgs = [
      '-F',
      file,
      '-X',
      'auto.offset.reset=earliest',
      '-c',
      '1',
      '-q',
      '-J',
      '-G',
      topic,
      topic,
    ]
    expect(await runJson(program(), consumerArgs)).toMatchObject([{ payload: 'hello' }])
  })

  it('reports authentication and authorization errors', async () => {
    const wrong = await runUnchecked(program(), ['-F', writeConfig(PASSWORD_METHOD, 'alice', 'wrong'), '-L'])
    expect(wrong.stderr).toContain('Authentication failed: Invalid username or password')
    const topic = uniqueName('alice')
    const denied = await runUnchecked(
      program(),
      ['-F', writeConfig(PASSWORD_METHOD, 'bob'), '-P', '-t', topic],
      {
        input: 'no\n',
      },
    )
    expect(denied.stderr).toContain('Topic authorization failed')
  })
})

describe('kafkajs', { concurrent: true }, () => {
  async function settingsOf(
    { protocol, mechanism }: AuthMethod,
    user: User,
    password?: string,
  ): Promise<KafkaConfig> {
    const read = (name: string): string => readFileSync(secured.file(name), 'utf8')
    const clientCertificate =
      mechanism === null ? { key: read(`${user}.key`), cert: read(`${user}.crt`) } : {}
    const value = await secured.token(user)
    const login = { username: user, password: password ?? passwordOf(user) }
    const sasl =
      mechanism === 'OAUTHBEARER'
        ? { mechanism: 'oauthbearer', oauthBearerProvider: () => Promise.resolve({ value }) }
        : { mechanism: mechanism?.toLowerCase(), ...login }
    return {
      brokers: [secured.bootstrapOf(protocol)],
      logLevel: logLevel.NOTHING,
      ...KAFKAJS_STRICT,
      ...(protocol === 'SASL_PLAINTEXT' ? {} : { ssl: { ca: read('ca.pem'), ...clientCertificate } }),
      ...(mechanism === null ? {} : { sasl: sasl as SASLOptions }),
    }
  }

  async function send(settings: KafkaConfig, topic: string): Promise<void> {
    const producer = new Kafka(settings).producer({ allowAutoTopicCreation: false })
    await producer.connect()
    await producer.send({ topic, messages: [{ value: 'hello' }] }).finally(() => producer.disconnect())
  }

  // kafkajs does not create unsigned tokens.
  const methods = AUTH_METHODS.filter(({ name }) => name !== 'SASL_PLAINTEXT OAUTHBEARER')
  it.each(methods)('produces and consumes in a group with $name', async (method) => {
    const topic = uniqueName('alice')
    const settings = await settingsOf(method, 'alice')
    const admin = new Kafka(settings).admin()
    await admin.createTopics({ topics: [{ topic }] })
    await admin.disconnect()
    await send(settings, topic)
    const consumer = new Kafka(settings).consumer({ groupId: topic })
    await consumer.subscribe({ topic, fromBeginning: true })
    const value = await new Promise((resolve, reject) => {
      consumer
        .run({ eachMessage: ({ message }) => Promise.resolve(resolve(message.value?.toString())) })
        .catch(reject)
    })
    await consumer.disconnect()
    expect(value).toBe('hello')
  })

  it('reports authentication and authorization errors', async () => {
    const topic = uniqueName('alice')
    await expect(send(await settingsOf(PASSWORD_METHOD, 'alice', 'wrong'), topic)).rejects.toThrow(
      'Authentication failed: Invalid username or password',
    )
    await expect(send(await settingsOf(PASSWORD_METHOD, 'bob'), topic)).rejects.toThrow(
      'Not authorized to access topics: [Topic authorization failed]',
    )
  })
})

describe('Redis clients', () => {
  const redisCli = findRedisCli()
  it.skipIf(redisCli.missing)(`${redisCli.title} authenticates and is subject to ACLs`, async () => {
    const port = secured.broker.respPort!
    const incrementAs = async (user: User, password: string): Promise<string> => {
      const args = [
        '--tls',
        '--cacert',
        secured.file('ca.pem'),
        '--user',
        user,
        '-h',
        LOCALHOST,
        '-p',
        `${port}`,
      ]
      const environment = { REDISCLI_AUTH: password }
      const { stdout, stderr } = await runUnchecked(
        redisCli.command ?? 'redis-cli',
        [...args, 'COUNTER.INCR', uniqueName('visits')],
        { environment },
      )
      return `${stdout}${stderr}`
    }
    expect(await incrementAs('admin', passwordOf('admin'))).toBe('1\n')
    expect(await incrementAs('bob', passwordOf('bob'))).toContain('NOPERM')
    expect(await incrementAs('admin', 'wrong')).toContain('WRONGPASS')
  })

  it('ioredis authenticates and is subject to ACLs', async () => {
    const connect = (username: User, password: string): Redis =>
      new Redis({
        host: LOCALHOST,
        port: secured.broker.respPort!,
        tls: { ca: readFileSync(secured.file('ca.pem')) },
        username,
        password,
        lazyConnect: true,
        retryStrategy: () => null,
      }).on('error', () => {})
    const admin = connect('admin', passwordOf('admin'))
    expect(await admin.call('COUNTER.INCR', uniqueName('visits'))).toBe(1)
    admin.disconnect()
    const bob = connect('bob', passwordOf('bob'))
    await expect(bob.call('COUNTER.INCR', uniqueName('visits'))).rejects.toThrow('NOPERM')
    bob.disconnect()
    const wrong = connect('admin', 'wrong')
    await expect(wrong.call('COUNTER.INCR', uniqueName('visits'))).rejects.toThrow('WRONGPASS')
    wrong.disconnect()
  })
})

const curl = findCurl()
describe.skipIf(curl.missing)(curl.title, () => {
  it('accesses records with Basic and Bearer authentication', async () => {
    const topic = uniqueName('alice')
    const url = `https://${LOCALHOST}:${secured.broker.httpPort}/v1/topics/${topic}/records`
    const curlStatus = async (...args: string[]): Promise<unknown> => {
      const all = ['-s', '--cacert', secured.file('ca.pem'), '-w', '\n{"status":%{http_code}}', ...args, url]
      const output = await runJson<{ status?: number }>(curl.command ?? 'curl', all)
      return output.at(-1)!.status
    }
    const record = ['--json', '{"value": "hello"}']
    const byPassword = ['--user', `alice:${passwordOf('alice')}`]
    expect(await curlStatus(...byPassword, ...record)).toBe(200)
    expect(await curlStatus(...byPassword)).toBe(200)
    expect(await curlStatus('-H', `Authorization: Bearer ${await secured.token('alice')}`)).toBe(200)
    expect(await curlStatus('--user', `bob:${passwordOf('bob')}`, ...record)).toBe(403)
    expect(await curlStatus('--user', 'alice:wrong', ...record)).toBe(401)
    expect(await curlStatus(...record)).toBe(401)
  })
})
