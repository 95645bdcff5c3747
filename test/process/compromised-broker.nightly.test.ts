import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect, type TLSSocket } from 'node:tls'
import { Webhook } from 'standardwebhooks'
import { afterAll, expect, it } from 'vitest'
import { METADATA_TOPIC } from '../../src/broker/metadata/internal-topics.ts'
import { CLUSTER_MECHANISM, respondToClusterChallenge } from '../../src/security/sasl/cluster-mechanism.ts'
import { Child, run, runUnchecked } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { builtFile, packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const page = readFileSync(join(packageRoot, 'docs/operations/compromised-broker.md'), 'utf8')
const blocks = Array.from(page.matchAll(/^```sh\n(.*?)^```/gms), ([, block]) => block!)
const TIMEOUT_MS = 300_000
const directory = testDirectory()
const launcher = builtFile('bin/millrace.cjs')
const ports = await freePorts(9)
const portsOf = (id: number) => ({ kafka: ports[id - 1]!, http: ports[id + 2]!, peer: ports[id + 5]! })
const read = (path: string): string => readFileSync(join(directory, path), 'latin1')
const environment = {
  MILLRACE_BOOTSTRAP: `localhost:${portsOf(1).kafka}`,
  MILLRACE_HTTP: `https://localhost:${portsOf(1).http}`,
  MILLRACE_COMMAND_CONFIG: 'millrace-security/kcat.conf',
}
const children: Child[] = []
const receiver = createServer().listen(0, '127.0.0.1')

afterAll(async () => {
  receiver.close().closeAllConnections()
  await Promise.all(children.map((child) => child.kill('SIGKILL')))
})

async function shell(script: string): Promise<string> {
  const prelude = `millrace() { '${process.execPath}' '${launcher}' "$@"; }\n`
  const options = { directory, environment, timeoutMs: TIMEOUT_MS }
  return (await run('sh', ['-ec', prelude + script.replace(/[abc]\.example/g, 'localhost')], options)).stdout
}

/** Runs the next block of commands in the runbook. */
const nextBlock = (): Promise<string> => shell(blocks.shift()!)

function startBroker(id: number, data: string, files = 'millrace-security'): Child {
  const { kafka, http, peer } = portsOf(id)
  const name = `${files}/broker${id === 1 ? '' : `-${id}`}`
  const settings = Object.entries({
    listeners: `SASL_SSL://127.0.0.1:${kafka}`,
    'advertised.listeners': `SASL_SSL://localhost:${kafka}`,
    'http.listener': `127.0.0.1:${http}`,
    'peer.listener': `127.0.0.1:${peer}`,
    'peer.advertised.listener': `localhost:${peer}`,
    ...(id > 1 && { 'peer.join': `localhost:${portsOf(1).peer}` }),
    'ssl.keystore.location': `${name}.pem`,
    'ssl.truststore.location': `${files}/ca.pem`,
    'secrets.key.file': `${files}/secrets.key`,
    'delegation.token.secret.key': read(`${files}/ca.pem`).replace(/\W/g, ''),
    'egress.allowed.networks': '127.0.0.0/8',
    'webhook.portal.url': 'https://portal.example',
  }).flatMap(([key, value]) => ['--set', `${key}=${value}`])
  const args = [launcher, 'start', '--json', '--config', `${name}.properties`, '--data', data, ...settings]
  children.push(new Child(process.execPath, args, { directory }))
  return children.at(-1)!
}

const ready = (broker: Child) => broker.waitFor('stdout', /"port"/, TIMEOUT_MS)

/** Like the other helpers of the attacker, it does not verify the broker's certificate. */
async function https(id: number, method: string, path: string, headers: Record<string, string>) {
  const options = { host: '127.0.0.1', port: portsOf(id).http, rejectUnauthorized: false, agent: false }
  const [response] = await once(request({ ...options, method, path, headers }).end(), 'response')
  return (response as IncomingMessage).resume()
}

function basic(user: string, files: string): Record<string, string> {
  const [, password] = /^sasl.password=(.*)/m.exec(read(`${files}/kcat.conf`))!
  return { authorization: `Basic ${btoa(`${user}:${password}`)}` }
}

/** In TLS 1.2, the client's handshake fails if the server rejects its certificate. */
function isPeerAccepted(id: number, pem: string): Promise<boolean> {
  const address = { host: '127.0.0.1', port: portsOf(id).peer }
  const socket = connect({
    ...address,
    key: pem,
    cert: pem,
    rejectUnauthorized: false,
    maxVersion: 'TLSv1.2',
  })
  return once(socket, 'secureConnect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

/** Sends a Kafka request whose body is one field with a length of `lengthBytes`. Returns the response body. */
async function call(socket: TLSSocket, apiKey: number, version: number, lengthBytes: number, field: Buffer) {
  const head = Buffer.alloc(14 + lengthBytes)
  head.writeInt32BE(head.length - 4 + field.length)
  head.writeInt16BE(apiKey, 4)
  head.writeInt16BE(version, 6)
  head.writeIntBE(field.length, 14, lengthBytes)
  socket.write(Buffer.concat([head, field]))
  return ((await once(socket, 'data'))[0] as Buffer).subarray(8)
}

/** Whether the broker proves that it has this cluster key, which it then also accepts. */
async function hasClusterKey(id: number, key: Buffer): Promise<boolean> {
  const socket = connect({ host: '127.0.0.1', port: portsOf(id).kafka, rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  await call(socket, 17, 1, 2, Buffer.from(CLUSTER_MECHANISM))
  const nonce = randomBytes(32)
  const challenge = (await call(socket, 36, 0, 4, nonce)).subarray(-64)
  const binding = socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
  socket.destroy()
  return respondToClusterChallenge({ key, binding }, nonce, challenge) !== null
}

/** Logs in with a delegation token. */
async function isTokenAccepted(id: number, username: string, password: string): Promise<boolean> {
  const login = `x.ScramLoginModule required username="${username}" password="${password}" tokenauth="true";`
  const settings = `security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nssl.ca.location=millrace-security/ca.pem`
  writeFileSync(join(directory, 'token.conf'), `${settings}\nsasl.jaas.config=${login}\n`)
  const args = ['--command-config', 'token.conf', '--bootstrap', `localhost:${portsOf(id).kafka}`]
  return (
    (await runUnchecked(process.execPath, [launcher, ...args, 'topic', 'list'], { directory })).code === 0
  )
}

/** Produces a record, and returns whether the signature of its webhook request matches `secret`. */
async function isSignedWith(secret: string, value: string): Promise<boolean> {
  const delivered = new Promise<readonly [string, Record<string, string>]>((resolve) => {
    receiver.removeAllListeners('request').on('request', async (incoming, response) => {
      const body = await text(incoming)
      response.end()
      if (body.includes(value)) resolve([body, incoming.headers as Record<string, string>])
    })
  })
  await shell(`echo ${value} | millrace produce orders`)
  const [body, headers] = await delivered
  const time = new Date(Number(headers['webhook-timestamp']) * 1_000)
  return headers['webhook-signature']!.includes(new Webhook(secret).sign(headers['webhook-id']!, time, body))
}

/** Copies what broker 3 has or sees. Returns a function that tries all of it against a broker. */
async function steal(): Promise<(id: number) => Promise<Record<string, boolean>>> {
  mkdirSync(join(directory, 'stolen'))
  for (const name of ['broker-3.pem', 'broker-3.properties', 'ca.pem', 'secrets.key'])
    cpSync(join(directory, 'millrace-security', name), join(directory, 'stolen', name))
  const log = read(`data-3/${METADATA_TOPIC}-0/${'0'.repeat(20)}.log`)
  const clusterKey = [...log.matchAll(/cluster-key:key[\s\S]{0,20}?\xd9,([\w+/]{43}=)/g)].at(-1)![1]!
  // The owner has no password, so no password change ends this key.
  const [apiKey] = /\S{30,}/.exec(await shell('millrace apikey create --owner ghost'))!
  const token = await shell('millrace token create --owner ghost')
  const [, username, password] = /username\s+(\S+)\s+password\s+(\S+)/.exec(token)!
  const admin = basic('admin', 'millrace-security')
  const cookie = (await https(3, 'POST', '/v1/sessions', admin)).headers['set-cookie']![0]!.split(';')[0]!
  const logins = {
    admin,
    billing: basic('billing', 'billing'),
    intruder: basic('intruder', 'intruder'),
    apiKey: { authorization: `Bearer ${apiKey}` },
    session: { cookie, 'millrace-console': '1' },
  }
  return async (id) => {
    const results: Record<string, boolean> = {
      certificate: await isPeerAccepted(id, read('stolen/broker-3.pem')),
      clusterKey: await hasClusterKey(id, Buffer.from(clusterKey, 'base64')),
      token: await isTokenAccepted(id, username!, password!),
    }
    for (const [name, headers] of Object.entries(logins))
      results[name] = (await https(id, 'GET', '/v1/api-keys', headers)).statusCode !== 401
    return results
  }
}

const namesWith = (results: Record<string, boolean>, value: boolean): string[] =>
  Object.keys(results).filter((name) => results[name] === value)

it('the runbook for a compromised broker ends all access of that broker', { timeout: 900_000 }, async () => {
  await shell('for id in 1 2 3; do millrace security init --broker $id; done')
  const brokers: Child[] = []
  for (const id of [1, 2, 3]) {
    brokers.push(startBroker(id, `data-${id}`))
    await ready(brokers.at(-1)!)
  }
  const secret = `whsec_${randomBytes(24).toString('base64')}`
  await shell(`millrace topic create orders
millrace user create billing --files billing
millrace user create intruder --files intruder
millrace webhook set shop http://127.0.0.1:${(receiver.address() as AddressInfo).port}/ --topic orders --secret ${secret}
millrace cluster health --brokers 3 --wait 4m`)
  expect(await isSignedWith(secret, 'before')).toBe(true)
  const attack = await steal()
  await brokers.pop()!.kill('SIGKILL')
  expect(namesWith(await attack(1), false)).toEqual([])

  await nextBlock()
  await Promise.all(brokers.map((broker) => broker.kill()))
  await nextBlock()
  await Promise.all([1, 2].map((id) => ready(startBroker(id, `data-${id}`))))
  await nextBlock()
  environment.MILLRACE_COMMAND_CONFIG = 'new-admin/client.properties'
  await nextBlock()

  // The old broker returns with its disk, before the cluster has a replacement for it.
  const intruder = startBroker(3, 'data-3', 'stolen')
  await intruder.waitFor('stderr', /certificate/i, TIMEOUT_MS)
  await nextBlock()
  expect(intruder.stdout).not.toMatch(/"port"/)
  await intruder.kill('SIGKILL')
  await ready(startBroker(3, 'new-data-3'))
  await nextBlock()
  await nextBlock()
  await nextBlock()
  expect(blocks).toEqual([])

  for (const id of [1, 2, 3]) {
    expect(namesWith(await attack(id), true)).toEqual([])
    expect(await isPeerAccepted(id, read('new-security/broker-3.pem'))).toBe(true)
    expect((await https(id, 'GET', '/v1/api-keys', basic('billing', 'new-billing'))).statusCode).toBe(200)
  }
  expect(await isSignedWith(secret, 'after')).toBe(false)
  expect(await shell('millrace consume orders --exit-at-end')).toBe('before\nafter\n')
})
