import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Agent, fetch, type RequestInit } from 'undici'
import { BrokerCluster } from '../support/brokers/broker-cluster.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { bootstrapUsers, passwordOf, writeCertificates } from '../support/brokers/multi-auth-broker.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import type { Fields } from './driver.ts'

/** A broker process with an HTTP listener. */
export interface HttpBroker {
  readonly url: string
  /** Sends a request such as `GET /v1/locks` without an SDK. Rejects unless it succeeds. */
  send<Body = Fields>(route: string, body?: unknown): Promise<Body>
  kill(): Promise<void>
}

/** A broker with TLS and ACLs. `send` acts as the super user `admin`, and `bob` has no permissions. */
export interface SecureBroker extends HttpBroker {
  /** Returns the path of `ca.pem`, `USER.crt` or `USER.key`. */
  file(name: string): string
}

export async function startHttpBroker(settings: Record<string, string> = {}): Promise<HttpBroker> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const { kill } = await startBroker({
    dataDirectory: testDirectory(),
    settings: {
      'http.listener': address,
      'egress.allowed.networks': '127.0.0.0/8',
      'egress.tenant.allowed.networks': '127.0.0.0/8',
      'webhook.portal.url': 'https://portal.example.com',
      ...settings,
    },
  })
  return { url: `http://${address}`, send: senderTo(`http://${address}`), kill }
}

/** With `SSL`, clients authenticate with a certificate, and `send` is unavailable. */
export async function startSecureBroker(protocol: 'SSL' | 'SASL_SSL'): Promise<SecureBroker> {
  const { file, settings, adminAt } = await createSecurity(protocol)
  const broker = await startHttpBroker(settings)
  const url = broker.url.replace('http:', 'https:')
  return { ...broker, url, send: adminAt(url), file }
}

/** Writes certificates, and returns the settings of a `SecureBroker`. `adminAt` returns its `send`. */
export async function createSecurity(protocol: 'SSL' | 'SASL_SSL') {
  const directory = testDirectory()
  const file = (name: string): string => join(directory, name)
  await writeCertificates(directory)
  const settings = {
    'listener.security.protocol.map': `PLAINTEXT:PLAINTEXT,HTTP:${protocol}`,
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-512',
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': file('server.pem'),
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': file('ca.pem'),
    'ssl.client.auth': protocol === 'SSL' ? 'required' : 'none',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin;User:CN=admin',
    'security.bootstrap.users': await bootstrapUsers(),
  }
  const adminAt = (url: string) =>
    senderTo(url, {
      dispatcher: new Agent({ connect: { ca: readFileSync(file('ca.pem')) } }),
      headers: { authorization: `Basic ${btoa(`admin:${passwordOf('admin')}`)}` },
    })
  return { file, settings, adminAt }
}

/** Three brokers for scenarios that run one at a time. They start on first use. */
export class SharedCluster {
  readonly #directory = testDirectory()
  #started: ReturnType<typeof createCluster> | undefined

  /** Returns the cluster after starting or resuming each of its brokers. `send` uses the last one. */
  async restore() {
    this.#started ??= createCluster(this.#directory)
    const { cluster } = await this.#started
    if (!cluster.wasStarted) await cluster.startAll()
    for (const id of cluster.ids)
      await (cluster.running.includes(id) ? cluster.resume(id) : cluster.start(id))
    return this.#started
  }

  async kill(): Promise<void> {
    await (await this.#started)?.cluster.killAll()
  }
}

/** Prepares three brokers with HTTP listeners, without starting them. */
export async function createCluster(directory: string, more: Record<string, string> = {}) {
  const ports = await freePorts(9)
  const hosts = [0, 3, 6].map((index) => ({
    host: '127.0.0.1',
    port: ports[index]!,
    peerPort: ports[index + 1]!,
    httpPort: ports[index + 2]!,
  }))
  const settings = { 'auto.leader.rebalance.enable': 'false', ...more }
  const cluster = new BrokerCluster({ directory, hosts, settings })
  const urls: readonly string[] = hosts.map(({ host, httpPort }) => `http://${host}:${httpPort}`)
  return { cluster, urls, send: senderTo(urls[2]!) }
}

/** Returns the `send` function for the broker at `url`. */
export function senderTo(url: string, defaults: RequestInit = {}): HttpBroker['send'] {
  return async <Body>(route: string, body?: unknown) => {
    const [method, path] = route.split(' ')
    const json = body === undefined ? null : new Blob([JSON.stringify(body)], { type: 'application/json' })
    const response = await fetch(url + path, { ...defaults, method: method!, body: json })
    if (!response.ok) throw new Error(`${route} returned ${response.status}: ${await response.text()}`)
    return (await response.json()) as Body
  }
}
