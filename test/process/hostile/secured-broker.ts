import { readFileSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { Agent, request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { run } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

/** The ports of the listeners under test. */
export interface Ports {
  readonly http: number
  readonly redis: number
  readonly grpc: number
}

/** Sends a request as one user, and resolves to the status and the body. */
type Http = (method: string, path: string, body?: unknown) => Promise<readonly [number, string]>

/** A broker process with TLS, authentication and ACLs on all listeners. */
export interface SecuredBroker {
  readonly ports: Ports
  readonly kafkaPort: number
  readonly pid: number
  readLog(): string
  stop(): Promise<void>
}

const RESOURCE_TYPES = ['topic', 'limit', 'counter', 'lock', 'schedule', 'queue', 'webhook', 'key']

/** The Authorization header of a user whose password is its name. */
export function basic(user: string): string {
  return `Basic ${btoa(`${user}:${user}`)}`
}

/** An HTTPS client that keeps its connections open. */
export function httpOf(port: number, user: string): Http {
  const agent = new Agent({ keepAlive: true, rejectUnauthorized: false })
  return (method, path, body) =>
    new Promise((resolve, reject) => {
      const headers = { authorization: basic(user), 'content-type': 'application/json' }
      request({ host: '127.0.0.1', port, agent, method, path, headers }, (response) => {
        text(response).then((received) => resolve([response.statusCode!, received]), reject)
      })
        .on('error', reject)
        .end(body === undefined ? undefined : JSON.stringify(body))
    })
}

/** The peak resident memory of a process, in MiB. Linux only. */
export async function peakMemoryMib(pid: number): Promise<number> {
  return Math.round(
    Number(/^VmHWM:\s+(\d+)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024,
  )
}

/**
 * The CPU time of a process's main thread, in ms. Unlike the clock, it leaves out other processes. Linux
 * only.
 */
export function cpuMsOf(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e6
}

/**
 * Starts the broker. Each user has all permissions on the resources that start with its name, and has a topic,
 * a queue and a rate limit domain of that name. The domain has the limit `api`. The user `admin` is a super user.
 * `overrides` are broker configs, and `nodeArgs` make Node.js run `millrace`.
 */
export async function startSecuredBroker(
  users: readonly string[],
  overrides: Readonly<Record<string, string>> = {},
  nodeArgs: readonly string[] = [builtFile('bin/millrace.cjs')],
): Promise<SecuredBroker> {
  const directory = await mkdtemp(join(tmpdir(), 'millrace-flood-'))
  await run(process.execPath, [...nodeArgs, 'security', 'init', '--dir', directory])
  const [http, redis, grpc] = (await freePorts(3)) as [number, number, number]
  const passwords = ['admin', ...users].map((user) => `user_${user}="${user}"`).join(' ')
  const settings: Record<string, string> = {
    listeners: 'SASL_SSL://127.0.0.1:0',
    'advertised.listeners': 'SASL_SSL://localhost:0',
    'listener.security.protocol.map': 'SASL_SSL:SASL_SSL,HTTP:SASL_SSL,RESP:SASL_SSL,RLS:SASL_SSL',
    'listener.name.rls.ssl.client.auth': 'none',
    'listener.name.sasl_ssl.plain.sasl.jaas.config': `x required ${passwords};`,
    ...overrides,
  }
  for (const [name, port] of Object.entries({ http, resp: redis, rls: grpc })) {
    settings[`${name}.listener`] = `127.0.0.1:${port}`
    settings[`listener.name.${name}.plain.sasl.jaas.config`] = `x required ${passwords};`
  }
  const program = [process.execPath, ...nodeArgs]
  const broker = await startBroker({ config: join(directory, 'broker.properties'), settings, program })
  const stop = async (): Promise<void> => {
    await broker.stop()
    await rm(directory, { recursive: true, force: true })
  }
  try {
    for (const user of users)
      await setUp(httpOf(http, 'admin'), user, overrides['authorizer.class.name'] !== '')
  } catch (error) {
    await stop()
    throw error
  }
  return {
    ports: { http, redis, grpc },
    kafkaPort: broker.port,
    pid: broker.pid,
    readLog: () => broker.log,
    stop,
  }
}

async function setUp(admin: Http, name: string, hasAcls: boolean): Promise<void> {
  const rule = { principal: `User:${name}`, operation: 'all', name, pattern: 'prefixed' }
  const calls = [
    ['POST', '/v1/access/rules', { rules: RESOURCE_TYPES.map((type) => ({ ...rule, type })) }],
    ['PUT', `/v1/limits/api?domain=${name}`, { limit: 1e9, window: '1s', match: { key: '*' } }],
    ['PUT', `/v1/queues/${name}`, {}],
    ['POST', `/v1/topics/${name}/records`, { value: 'first' }],
  ] as const
  for (const [method, path, body] of hasAcls ? calls : calls.slice(1)) {
    const [status, received] = await admin(method, path, body)
    if (status >= 300) throw new Error(`${method} ${path} failed: ${received}`)
  }
}
