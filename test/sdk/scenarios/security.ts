import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { expect } from 'vitest'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { type SecureBroker, startHttpBroker, startSecureBroker } from '../brokers.ts'
import type { Fields } from '../driver.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { expectError, HOUR_MS, type Scenarios } from './scenario.ts'

const tlsTo = ({ url, file }: SecureBroker) => ({ urls: [url], ca_file: file('ca.pem') })

export const SECURITY_SCENARIOS: Scenarios = {
  async 'authenticates with a password over TLS'({ connect, secureBroker, name }) {
    const client = await connect({ ...tlsTo(secureBroker), username: 'admin', password: passwordOf('admin') })
    expect(await client.call('locks.try', { name })).toBe(true)
  },

  async 'reads credentials and the CA from the environment, only for the brokers in MILLRACE_URL'({
    startDriver,
    secureBroker,
    name,
  }) {
    const { url, file, send } = secureBroker
    const cluster = [
      `MILLRACE_URL=https://other:1,${url}`,
      `MILLRACE_CA_BASE64=${readFileSync(file('ca.pem'), 'base64')}`,
    ]
    for (const credentials of [
      ['MILLRACE_USERNAME=admin', `MILLRACE_PASSWORD=${passwordOf('admin')}`],
      [`MILLRACE_API_KEY=${(await send('POST /v1/api-keys', {}))['key']}`],
    ]) {
      const driver = startDriver([...cluster, ...credentials])
      const lockWith = async (options: Fields) =>
        (await driver.connect({ urls: [url], ...options })).call('locks.try', { name })
      await lockWith({})
      await expectError(lockWith({ username: 'alice', password: passwordOf('alice') }), 'PermissionDenied')
      const unlisted = url.replace('127.0.0.1', 'localhost')
      await expectError(lockWith({ urls: [unlisted], ca_file: file('ca.pem') }), 'Authentication')
    }
  },

  async 'authenticates with a client certificate'({ connect, name, defer }) {
    const broker = await startSecureBroker('SSL')
    defer(broker.kill)
    const identity = { cert_file: broker.file('admin.crt'), key_file: broker.file('admin.key') }
    const client = await connect({ ...tlsTo(broker), ...identity })
    expect(await client.call('locks.try', { name })).toBe(true)
  },

  async 'needs only write to enqueue and only read to work, until the API key is revoked'({
    connect,
    secureBroker,
    name,
  }) {
    const createKey = (operation: string) =>
      secureBroker.send('POST /v1/api-keys', { scope: [{ type: 'queue', name, operation }] })
    const writeKey = await createKey('write')
    const readKey = await createKey('read')
    const producer = await connect({ ...tlsTo(secureBroker), token: writeKey['key'] })
    const consumer = await connect({ ...tlsTo(secureBroker), token: readKey['key'] })
    await secureBroker.send(`PUT /v1/queues/${name}`, {})
    await expectError(consumer.enqueue(name), 'PermissionDenied')
    await expectError(producer.call('jobs.work', { queue: name }), 'PermissionDenied')

    const job = await producer.enqueue(name)
    const worker = consumer.start('jobs.work', { queue: name })
    await consumer.finish(await worker.next('started'))
    expect(await consumer.call('jobs.wait_for', job)).toMatchObject({ state: 'completed' })
    await secureBroker.send(`DELETE /v1/api-keys/${readKey['id']}`)
    await expectError(worker.result, 'Authentication')
  },

  async 'reports a wrong credential without revealing it'({ connect, secureBroker, name }) {
    for (const credential of [{}, { token: 'mr_hidden' }, { username: 'alice', password: 'hidden' }]) {
      const client = await connect({ ...tlsTo(secureBroker), ...credential, retry_timeout_ms: HOUR_MS })
      const error = await expectError(client.enqueue(name), 'Authentication')
      expect(error).toMatchObject({ status: 401, message: expect.not.stringContaining('hidden') })
      await expectError(client.call('jobs.work', { queue: name }), 'Authentication')
    }
  },

  async 'ends a wait for a lock or an election if a permission is missing'({ connect, secureBroker, name }) {
    const client = await connect({ ...tlsTo(secureBroker), username: 'bob', password: passwordOf('bob') })
    for (const op of ['locks.hold', 'locks.elect'])
      await expectError(client.call(op, { name, owner: 'bob' }), 'PermissionDenied')
  },

  async 'does not retry an untrusted certificate, even in a worker'({ connect, secureBroker, name }) {
    const client = await connect({ urls: [secureBroker.url], retry_timeout_ms: HOUR_MS })
    expect((await expectError(client.enqueue(name), 'Millrace')).message).toContain('certificate')
    await expectError(client.call('jobs.work', { queue: name }), 'Millrace')
  },

  async "rejects a trusted certificate that lacks the broker's host name"({
    connect,
    secureBroker,
    name,
    defer,
  }) {
    const pem = readFileSync(secureBroker.file('bob.pem'))
    const impostor = createServer({ key: pem, cert: pem }, (_, response) => response.writeHead(403).end())
    await once(impostor.listen(0, '127.0.0.1'), 'listening')
    defer(() => impostor.close())
    const urls = [`https://127.0.0.1:${(impostor.address() as AddressInfo).port}`]
    const client = await connect({ ...tlsTo(secureBroker), urls })
    expect((await expectError(client.enqueue(name), 'Millrace')).message).toContain('certificate')
  },

  async 'retries if a working URL presents a wrong certificate for a while'({
    connect,
    secureBroker,
    name,
    defer,
  }) {
    const contextOf = (file: string) => {
      const pem = readFileSync(secureBroker.file(file))
      return { key: pem, cert: pem }
    }
    const server = createServer(contextOf('server.pem'), (_, response) =>
      response.writeHead(200, { connection: 'close' }).end('{"id":"7","duplicate":false}'),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    defer(() => server.close())
    const urls = [`https://127.0.0.1:${(server.address() as AddressInfo).port}`]
    const client = await connect({ ...tlsTo(secureBroker), urls, retry_timeout_ms: HOUR_MS })
    await client.enqueue(name)
    server.setSecureContext(contextOf('bob.pem'))
    server.once('connection', (socket) =>
      socket.once('close', () => server.setSecureContext(contextOf('server.pem'))),
    )
    expect(await client.enqueue(name)).toMatchObject({ job: '7' })
  },

  async 'keeps a worker whose failover meets a wrong certificate'({
    connect,
    client: admin,
    broker,
    secureBroker,
    name,
    defer,
  }) {
    const open = async (file: string) => {
      const proxy = await FaultProxy.open(broker.url, readFileSync(secureBroker.file(file)))
      defer(() => proxy.close())
      return proxy
    }
    const trusted = await open('server.pem')
    const untrusted = await open('bob.pem')
    const client = await connect({ ...tlsTo(secureBroker), urls: [trusted.url, untrusted.url] })
    await client.call('queues.set', { name })
    await admin.enqueue(name)
    trusted.failOnce(/\/take /, { status: 503 })
    await client.finish(await client.start('jobs.work', { queue: name }).next('started'))
  },

  async 'reports a full memory budget'({ connect, name, defer }) {
    const broker = await startHttpBroker({ 'service.memory.bytes': '4194304' })
    defer(broker.kill)
    const client = await connect({ urls: [broker.url] })
    await client.call('queues.set', { name })
    const fill = async (): Promise<never> => {
      for (;;) await client.call('jobs.enqueue_many', { queue: name, payloads: Array(500).fill(0) })
    }
    await expectError(fill(), 'QuotaExceeded')
  },
}
