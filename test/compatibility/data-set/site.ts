import { createHmac } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { HttpSender, OutboundRequest } from '../../../src/base/http-sender.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { runCli } from '../../../src/cli/program.ts'
import { describeConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import type { PasswordLogin } from '../../../src/kafka-client/connection/client-security.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { batchBytes, batchIsControl, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { saltPassword } from '../../../src/protocol/scram/keys.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import '../../support/brokers/preload-group-protocols.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { acquireRecords } from '../../support/fixtures/group-types.ts'
import { nextIdleTurn, sleep, until } from '../../support/runtime/wait.ts'
import type { Probe, Settings } from './data-set.ts'

const ADMIN = { mechanism: 'plain', username: 'admin', password: 'admin-secret' } as const
export const WEBHOOK_KEY = Buffer.alloc(32, 'webhook')
/** The simulated time after which a wait fails. */
const WAIT_MS_MAX = 120_000
const STEP_MS = 2
const FAST_STEPS_MAX = 100

/** A simulated clock that advances while its user waits, and a temporary directory for the CLI. */
export class Workspace {
  readonly environment: ManualEnvironment
  readonly directory = mkdtempSync(join(tmpdir(), 'millrace-data-set-'))

  /** The time also seeds the random numbers, so that a reader does not repeat the IDs of the writer. */
  constructor(wallMs: number) {
    this.environment = new ManualEnvironment({ wallMs, seed: wallMs % 2 ** 31 })
  }

  /**
   * Advances the clock until `work` settles. A long wait is slowed to real time, because it may be for an import,
   * during which the clock would otherwise pass every deadline.
   */
  async done<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    work.then(settle, settle)
    for (let step = 0; !isSettled; step++) {
      await nextIdleTurn(() => isSettled)
      if (step >= FAST_STEPS_MAX) await sleep(STEP_MS)
      if (!isSettled) this.environment.advance(STEP_MS)
    }
    return work
  }

  passUntil(wallMs: number): Promise<void> {
    const { environment } = this
    return until(() => environment.wallMs() >= wallMs, { environment, stepMs: 100 })
  }

  pass(ms: number): Promise<void> {
    return this.passUntil(this.environment.wallMs() + ms)
  }

  /** Repeats `check` until it resolves to true. */
  async eventually(event: string, check: () => Promise<boolean>): Promise<void> {
    const endMs = this.environment.wallMs() + WAIT_MS_MAX
    while (!(await check())) {
      if (this.environment.wallMs() > endMs) throw new Error(`timed out before ${event}`)
      await this.pass(500)
    }
  }

  /** Runs a command with `--json`, and resolves to its output. `~` stands for the temporary directory. */
  async cli(line: string): Promise<unknown[]> {
    const io = new FakeIo(this.environment)
    const args = line.split(' ').map((word) => word.replace('~', this.directory))
    const exitCode = await this.done(runCli([...args, '--json'], io))
    if (exitCode !== 0) throw new Error(`millrace ${line}: ${io.notes.join('\n')}${io.outText}`)
    return io.outText.split('\n').flatMap((text) => (text === '' ? [] : [JSON.parse(text)]))
  }

  close(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }
}

/**
 * A broker on a simulated clock and disk, with clients for its public interfaces. Data sets store calls of the
 * methods from `http` on, so keep their names, arguments and results.
 */
export class Site {
  readonly space: Workspace
  readonly broker: MemoryBroker
  readonly wire: WireClient
  readonly kafka: Cluster
  readonly logLines: readonly string[]
  readonly settings: Settings
  /** The webhook receiver responds with 500 to paths that start with `/down`, until this is set. */
  isReceiverUp = false
  #sent: OutboundRequest[] = []

  private constructor(
    space: Workspace,
    broker: MemoryBroker,
    [wire, kafka]: [WireClient, Cluster],
    logLines: readonly string[],
    settings: Settings,
  ) {
    this.space = space
    this.broker = broker
    this.wire = wire
    this.kafka = kafka
    this.logLines = logLines
    this.settings = settings
  }

  static async start(
    space: Workspace,
    fileSystem: MemoryFileSystem,
    settings: Settings,
    archiveDisk = fileSystem,
  ): Promise<Site> {
    const { environment } = space
    const { logger, lines } = recordingLogger('warn')
    let site: Site | undefined
    const sender: HttpSender = {
      send: async (request) => ({ status: site ? site.#receive(request) : 500, headers: {}, body: 'text' }),
      validateUrl: async () => null,
      close: async () => {},
    }
    await loadCompression()
    const starting = MemoryBroker.start(settings, {
      environment,
      logger,
      fileSystem,
      sender,
      hashPassword: saltPassword,
      services: BUILT_IN_SERVICES.map((service) => service.clone()),
      archiveStore: new DirectoryStore('/archive', archiveDisk, environment),
    })
    const broker = await space.done(starting)
    const clients = await space.done(Promise.all([broker.connect(), connect(space, broker, ADMIN)]))
    site = new Site(space, broker, clients, lines, settings)
    // The broker closes a connection that stays silent after it is opened.
    await space.done(offsetAt(site.wire, 'none', -1))
    return site
  }

  #receive(request: OutboundRequest): number {
    this.#sent.push(request)
    return request.url.includes('/down') && !this.isReceiverUp ? 500 : 200
  }

  async stop(): Promise<void> {
    this.kafka.close()
    await this.space.done(this.broker.stop())
  }

  probe([method, ...args]: Probe): Promise<unknown> {
    return (this[method as 'http'] as (...args: unknown[]) => Promise<unknown>).apply(this, args)
  }

  /**
   * Sends a request such as `GET topics`, by default as admin, and resolves to the body of the response. Repeats
   * the request while a service loads.
   * @throws Error if the status is not `status`, which defaults to any success
   */
  async http<Body>(request: string, body: unknown = null, headers = {}, status?: number): Promise<Body> {
    const [method, path] = request.split(' ') as [string, string]
    const url = path.startsWith('/api/')
      ? `http://127.0.0.1:${this.broker.broker.portal!.port}${path}`
      : `${this.broker.httpUrl}/v1/${path}`
    const init = {
      method,
      headers: {
        authorization: `Basic ${btoa(`${ADMIN.username}:${ADMIN.password}`)}`,
        // The simulated clock passes the broker's idle timeout at once.
        connection: 'close',
        ...(body !== null && { 'content-type': 'application/json' }),
        ...headers,
      },
      body: body === null ? null : JSON.stringify(body),
    }
    for (let attempt = 1; ; attempt++) {
      const response = await this.space.done(fetch(url, init))
      const text = await this.space.done(response.text())
      if (status === undefined ? response.ok : response.status === status) return JSON.parse(text || 'null')
      if (response.status !== 503 || attempt === 20) throw new Error(`${request}: ${response.status} ${text}`)
      await this.space.pass(250)
    }
  }

  /** Runs a command with `--json` as admin. */
  cli(line: string): Promise<unknown[]> {
    const properties = [
      `bootstrap.servers=127.0.0.1:${this.broker.broker.listeners[1]!.port}`,
      `http.url=${this.broker.httpUrl}`,
      'security.protocol=SASL_PLAINTEXT',
      'sasl.mechanism=PLAIN',
      `sasl.username=${ADMIN.username}`,
      `sasl.password=${ADMIN.password}`,
    ]
    writeFileSync(join(this.space.directory, 'client.properties'), properties.join('\n'))
    return this.space.cli(`${line} --command-config ~/client.properties`)
  }

  /** Sends Redis commands as admin, and resolves to the encoded replies. */
  async redis(...commands: string[]): Promise<string[]> {
    const socket = await RespSocket.open('127.0.0.1', this.broker.broker.resp!.port, 600_000)
    const lines = [`AUTH ${ADMIN.username} ${ADMIN.password}`, ...commands].map((line) => line.split(' '))
    const replies: string[] = []
    for (const args of lines) replies.push((await this.space.done(socket.call(...args))).raw)
    socket.close()
    const error = replies.find((reply) => reply.startsWith('-'))
    if (error !== undefined) throw new Error(error)
    return replies.slice(1)
  }

  /** Fetches partition 0, and resolves to its offsets, all its records, and the committed values. */
  async records(topic: string) {
    const start = await this.offsetAt(topic, -2)
    const end = await this.offsetAt(topic, -1)
    const records: string[] = []
    const committed: string[] = []
    for (let fetchOffset = start, stableOffset = end; fetchOffset < stableOffset; ) {
      const options = { isolationLevel: 1, maxWaitMs: 100 }
      const fetched = await this.space.done(fetchOne(this.wire, topic, { fetchOffset }, options))
      if (fetched.errorCode !== 0) throw new Error(`${topic}: ${errorName(fetched.errorCode)}`)
      const bytes = fetched.records ?? Buffer.alloc(0)
      stableOffset = Math.min(end, fetched.lastStableOffset)
      committed.push(...committedValues(bytes, fetched.abortedTransactions))
      for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
        if (!batchIsControl(bytes, at))
          for (const { offset, timestamp, key, value, headers } of decodeRecords(bytes, at))
            records.push(
              `${offset} ${timestamp} ${key} ${value} ${headers.map((one) => `${one.key}=${one.value}`)}`,
            )
        fetchOffset = batchNextOffset(bytes, at)
      }
    }
    return { start, end, records, committed }
  }

  /** Resolves to the committed values of partition 0. */
  async values(topic: string): Promise<string[]> {
    return (await this.records(topic)).committed
  }

  async offsetAt(topic: string, timestamp: number): Promise<number> {
    return (await this.space.done(offsetAt(this.wire, topic, timestamp, { version: 11 }))).offset
  }

  /** Produces a batch to partition 0, and resolves to its offset or the name of the error. */
  async produce(topic: string, batch: Buffer): Promise<number | string> {
    const { errorCode, baseOffset } = await this.space.done(produce(this.wire, topic, Buffer.from(batch)))
    return errorCode === 0 ? baseOffset : errorName(errorCode)
  }

  async commitTransaction(id: string, producer: TransactionalClient['producer']): Promise<string> {
    const client = new TransactionalClient(this.wire, id)
    const { error } = await this.space.done(client.end(true, producer))
    await this.space.done(client.settled())
    return error
  }

  /** Resolves to the configs that are set on a resource. */
  async configs(kind: 'topic' | 'broker' | 'group', name: string): Promise<object> {
    const entries = await this.space.done(describeConfigs(this.kafka, { kind, name }))
    return Object.fromEntries(entries.filter(({ own }) => own).map((entry) => [entry.name, entry.value]))
  }

  /** Logs in to the Kafka listener, and resolves to the topics that the user may describe. */
  async login(sasl: PasswordLogin): Promise<string[]> {
    const cluster = await this.space.done(connect(this.space, this.broker, sasl))
    const { topics } = await this.space.done(cluster.sendToAny('Metadata', { topics: null }))
    cluster.close()
    return topics.map(({ name }) => String(name)).sort()
  }

  /** Acquires `count` records as a new member of a share group, and resolves to their offsets. */
  async acquire(groupId: string, topic: string, count: number): Promise<number[]> {
    const { consumer, records } = await this.space.done(acquireRecords(this.kafka, groupId, topic, count))
    await this.space.done(consumer.close())
    return records.map(({ offset }) => offset)
  }

  /** Lets the receiver recover and the time pass. Resolves to the webhook requests in that time. */
  async deliveriesUntil(wallMs: number): Promise<string[]> {
    this.isReceiverUp = true
    this.#sent = []
    await this.space.passUntil(wallMs)
    const describe = ({ url, headers, body }: OutboundRequest): string => {
      const signed = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`
      const signature = createHmac('sha256', WEBHOOK_KEY).update(signed).digest('base64')
      const isSigned = headers['webhook-signature']?.includes(signature)
      return `${url} ${headers['webhook-id']} ${headers['authorization']} signed=${isSigned} ${body}`
    }
    return this.#sent.map(describe).sort()
  }
}

function connect(
  { environment }: Workspace,
  { broker }: MemoryBroker,
  sasl: PasswordLogin,
): Promise<Cluster> {
  const bootstrap = [{ host: '127.0.0.1', port: broker.listeners[1]!.port }]
  return Cluster.open({ bootstrap, environment, sasl })
}
