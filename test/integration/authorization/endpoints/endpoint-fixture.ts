import assert from 'node:assert/strict'
import { pbkdf2Sync } from 'node:crypto'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../../../src/broker/service-host/hosted-services.ts'
import { defaultInitProducerIdRequest } from '../../../../src/protocol/generated/index.ts'
import type { saltPassword } from '../../../../src/protocol/scram/keys.ts'
import { formatBootstrapUsers } from '../../../../src/security/users/bootstrap-users.ts'
import { MemoryBroker } from '../../../support/brokers/memory-broker.ts'
import { createTopics } from '../../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../../support/clients/wire-client.ts'
import { scramKeys } from '../../../support/data/scram-keys.ts'
import { recordingLogger } from '../../../support/fakes/recording-logger.ts'
import { WebhookReceiver } from '../../../support/fakes/webhook-receiver.ts'
import { nextIdleTurn, settled, sleep } from '../../../support/runtime/wait.ts'
import { connectAs } from '../connect-as.ts'
import { AccessModel, type Acl, ADMIN, fieldsOf, type Identity, type Permission } from './access-model.ts'
import { Clients } from './clients.ts'

export const ADMIN_IDENTITY: Identity = { user: ADMIN, secret: `${ADMIN}-secret`, isKey: false, scope: null }
const BROKER = 4
const SCRAM_SHA_256 = 1
const SHA_256_BYTES = 32
const ITERATIONS = 4096
/** A request that waits for no timer completes within this many event loop iterations. */
const STILL_TURNS = 30
/**
 * After this many iterations, a request is probably waiting for a module or a file, so the clock slows to
 * real time.
 */
const BUSY_TURNS = 200
const STEP_MS = 50

const SETTINGS = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
  'sasl.enabled.mechanisms': 'PLAIN',
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'rls.listener': '127.0.0.1:0',
  'webhook.portal.url': 'https://portal.example',
  'egress.tenant.allowed.networks': '127.0.0.0/8',
  'listener.security.protocol.map': ['SASL_PLAINTEXT', 'HTTP', 'RESP', 'RLS']
    .map((name) => `${name}:SASL_PLAINTEXT`)
    .join(),
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': `User:${ADMIN}`,
  // The audit log records denials, which would count as changes.
  'audit.enable': 'false',
  'egress.allowed.networks': '127.0.0.0/8',
}

/**
 * A manual clock on the real event loop. `ManualEnvironment` alone would run `afterTurn` callbacks at once.
 */
class EventLoopEnvironment extends ManualEnvironment {
  override defer(callback: () => void): void {
    setImmediate(callback)
  }
}

const hashes = new Map<string, Buffer>()

/** Hashes each password once, and without a thread, so that no login depends on real time. */
const hashPassword: typeof saltPassword = async (_mechanism, password, salt, iterations) => {
  const key = `${password} ${salt.toString('hex')} ${iterations}`
  if (!hashes.has(key)) hashes.set(key, pbkdf2Sync(password, salt, iterations, SHA_256_BYTES, 'sha256'))
  return hashes.get(key)!
}

/** Awaits `work`, and advances the clock only if `work` does not complete without that. */
async function completed<Value>(environment: ManualEnvironment, work: Promise<Value>): Promise<Value> {
  let isSettled = false
  const mark = (): void => {
    isSettled = true
  }
  work.then(mark, mark)
  for (let turns = 0; !isSettled; turns++) {
    if (turns > STILL_TURNS) environment.advance(1)
    await (turns < BUSY_TURNS ? nextIdleTurn() : sleep(1).then(() => nextIdleTurn()))
  }
  return work
}

function aclFieldsOf({ principal, permission, isDeny = false, host = '*' }: Acl): Record<string, string> {
  return { ...fieldsOf(permission), principal, host, permission: isDeny ? 'deny' : 'allow' }
}

/**
 * A secured broker with every service and listener, on a manual clock. Access changes go to the broker and to
 * `model`.
 */
export class EndpointFixture {
  readonly model = new AccessModel()
  readonly broker: MemoryBroker
  readonly environment: ManualEnvironment
  readonly receiver: WebhookReceiver
  readonly clients: Clients
  readonly logLines: readonly string[]

  private constructor(
    broker: MemoryBroker,
    environment: ManualEnvironment,
    receiver: WebhookReceiver,
    logLines: readonly string[],
  ) {
    this.broker = broker
    this.environment = environment
    this.receiver = receiver
    this.logLines = logLines
    const { http, resp, rls } = broker.broker
    this.clients = new Clients({ http: http!.port, redis: resp!.port, grpc: rls!.port })
  }

  static async start(seed = 1, overrides: Readonly<Record<string, string>> = {}): Promise<EndpointFixture> {
    const keys = [['SCRAM-SHA-256', await scramKeys(ADMIN_IDENTITY.secret)]] as const
    const settings = {
      ...SETTINGS,
      ...overrides,
      'security.bootstrap.users': formatBootstrapUsers([{ user: ADMIN, keys }]),
    }
    const environment = new EventLoopEnvironment({ seed })
    const { logger, lines } = recordingLogger('info')
    const services = BUILT_IN_SERVICES.map((service) => service.clone())
    const broker = await completed(
      environment,
      MemoryBroker.start(settings, { environment, logger, services, hashPassword }),
    )
    return new EndpointFixture(broker, environment, await WebhookReceiver.open(), lines)
  }

  async stop(): Promise<void> {
    this.clients.close()
    await this.done(this.broker.stop())
    await this.receiver.close()
  }

  done<Value>(work: Promise<Value>): Promise<Value> {
    return completed(this.environment, work)
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      this.environment.advance(STEP_MS)
      await settled(4)
    }
  }

  /** Sends an HTTP request as the super user. Resolves to the status and the body. */
  async adminText(line: string, body?: object): Promise<string> {
    return (await this.done(this.clients.http(ADMIN_IDENTITY, line, JSON.stringify(body)))).text
  }

  /** Sends an HTTP request as the super user, which must succeed. Resolves to the parsed body. */
  async admin<Body>(line: string, body?: object): Promise<Body> {
    const text = await this.adminText(line, body)
    assert.ok(text.startsWith('2'), `${line} failed for the super user: ${text}`)
    return JSON.parse(text.slice(4)) as Body
  }

  /** Sends a Redis command as the super user, and throws if it fails. */
  async adminRedis(command: string): Promise<void> {
    const { outcome, text } = await this.done(this.clients.redis(ADMIN_IDENTITY, command))
    if (outcome !== 'succeeded') throw new Error(`${command} failed: ${text}`)
  }

  async createTopics(
    names: readonly string[],
    configs: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    assert.equal(await this.#kafka((client) => createTopics(client, names, configs)), 0)
  }

  /** Sets a dynamic config for all brokers. */
  async configure(name: string, value: string): Promise<void> {
    const resources = [
      { resourceType: BROKER, resourceName: '', configs: [{ name, value, configOperation: 0 }] },
    ]
    const { responses } = await this.#kafka((client) =>
      client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }),
    )
    assert.equal(responses[0]!.errorMessage, null)
  }

  /** Initializes a transactional ID, and retries while its coordinator is starting. */
  async addTransactionalId(transactionalId: string): Promise<void> {
    const request = { ...defaultInitProducerIdRequest(), transactionalId, transactionTimeoutMs: 60_000 }
    await this.#kafka(async (client) => {
      await client.call('FindCoordinator', 2, { key: transactionalId, keyType: 1, coordinatorKeys: [] })
      while ((await client.call('InitProducerId', 2, request)).errorCode !== 0) await this.pass(1)
    })
  }

  async addUsers(users: readonly string[], secret = 'password'): Promise<Identity[]> {
    const salt = Buffer.from('the same each time')
    const saltedPassword = await hashPassword('SCRAM-SHA-256', secret, salt, ITERATIONS)
    const upsertions = users.map((name) => ({
      name,
      mechanism: SCRAM_SHA_256,
      iterations: ITERATIONS,
      salt,
      saltedPassword,
    }))
    await this.#kafka((client) => client.call('AlterUserScramCredentials', 0, { deletions: [], upsertions }))
    return users.map((user) => ({ user, secret, isKey: false, scope: null }))
  }

  async deleteUser(name: string): Promise<void> {
    const deletions = [{ name, mechanism: SCRAM_SHA_256 }]
    await this.#kafka((client) => client.call('AlterUserScramCredentials', 0, { deletions, upsertions: [] }))
  }

  async addKey(
    user: string,
    scope: readonly Permission[] | null,
  ): Promise<Identity & { readonly id: string }> {
    const body = { owner: user, ...(scope && { scope: scope.map(fieldsOf) }) }
    const { id, key } = await this.admin<{ id: string; key: string }>('POST /v1/api-keys', body)
    return { id, user, secret: key, isKey: true, scope }
  }

  async addAcls(acls: readonly Acl[]): Promise<void> {
    await this.admin('POST /v1/access/rules', { rules: acls.map(aclFieldsOf) })
    this.model.acls = [...this.model.acls, ...acls]
  }

  async removeAcl(acl: Acl): Promise<void> {
    const queryOf = (one: Acl): string => `${new URLSearchParams(aclFieldsOf(one))}`
    await this.admin(`DELETE /v1/access/rules?${queryOf(acl)}`)
    this.model.acls = this.model.acls.filter((other) => queryOf(other) !== queryOf(acl))
  }

  async addRole(role: string): Promise<void> {
    await this.admin(`PUT /v1/access/roles/${role}`)
    this.model.roles.set(role, new Set())
  }

  async deleteRole(role: string): Promise<void> {
    await this.admin(`DELETE /v1/access/roles/${role}`)
    this.model.roles.delete(role)
    this.model.acls = this.model.acls.filter(({ principal }) => principal !== `Role:${role}`)
  }

  async setMember(role: string, user: string, isMember: boolean): Promise<void> {
    await this.admin(`${isMember ? 'PUT' : 'DELETE'} /v1/access/roles/${role}/members/${user}`)
    this.model.roles.get(role)![isMember ? 'add' : 'delete'](user)
  }

  async #kafka<Result>(use: (client: WireClient) => Promise<Result>): Promise<Result> {
    const client = await this.done(connectAs(this.broker.port, ADMIN))
    return this.done(use(client)).finally(() => client.close())
  }
}
