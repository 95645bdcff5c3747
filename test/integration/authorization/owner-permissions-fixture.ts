import assert from 'node:assert/strict'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { saltPassword } from '../../../src/protocol/scram/keys.ts'
import { formatBootstrapUsers } from '../../../src/security/users/bootstrap-users.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { scramKeys } from '../../support/data/scram-keys.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { connectAs } from './connect-as.ts'

const TOPIC = 2
const SCRAM_SHA_256 = 1
const ITERATIONS = 4096
const POLL_MS = 200
const POLLS_MAX = 150

/** The fields of responses that the scenarios read. */
interface Body {
  readonly key?: string
  readonly value?: string
  readonly owner?: string
  readonly blocked_reason?: string
  readonly detail?: string
  readonly id?: string
  readonly url?: string
  readonly token?: number
  readonly waiting?: number
  readonly holders?: readonly object[]
  readonly records?: readonly { readonly value: unknown }[]
  readonly state?: {
    readonly status?: string
    readonly paused?: boolean
    readonly owner?: string
    readonly blocked_reason?: string | null
  }
}

/**
 * A secured cluster with all services, on a manual clock. Each request goes to the next broker, so many are
 * forwarded.
 */
export class OwnerFixture {
  readonly cluster: MemoryCluster
  readonly receiver: WebhookReceiver
  #requestCount = 0

  private constructor(cluster: MemoryCluster, receiver: WebhookReceiver) {
    this.cluster = cluster
    this.receiver = receiver
  }

  static async start(
    brokerCount: number,
    overrides: Readonly<Record<string, string>> = {},
  ): Promise<OwnerFixture> {
    const keys = [['SCRAM-SHA-256', await scramKeys('admin-secret')]] as const
    const settings = {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'sasl.enabled.mechanisms': 'PLAIN',
      'http.listener': '127.0.0.1:0',
      'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT',
      'security.bootstrap.users': formatBootstrapUsers([{ user: 'admin', keys }]),
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
      'audit.enable': 'false',
      'log.retention.check.interval.ms': '500',
      'egress.allowed.networks': '127.0.0.0/8',
      ...overrides,
    }
    return new OwnerFixture(
      await MemoryCluster.start(settings, brokerCount, BUILT_IN_SERVICES),
      await WebhookReceiver.open(),
    )
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
    await this.receiver.close()
  }

  /** Sends an HTTP request as a user or with an API key, and retries on 503. */
  async http(
    userOrKey: string,
    method: string,
    path: string,
    body?: object,
    moreHeaders: Readonly<Record<string, string>> = {},
  ): Promise<{ status: number; body: Body }> {
    const authorization = userOrKey.startsWith('mr_')
      ? `Bearer ${userOrKey}`
      : `Basic ${btoa(`${userOrKey}:${userOrKey}-secret`)}`
    const headers = { ...moreHeaders, authorization, ...(body && { 'content-type': 'application/json' }) }
    for (;;) {
      const sent = fetch(`${this.#nextBroker().httpUrl}${path}`, {
        method,
        headers,
        body: body ? JSON.stringify(body) : null,
      })
      const response = await this.cluster.done(
        sent.then(async (one) => ({ status: one.status, body: (await one.json()) as Body })),
      )
      if (response.status !== 503) return response
      await this.cluster.pass(POLL_MS)
    }
  }

  async get(path: string): Promise<Body> {
    return (await this.http('admin', 'GET', path)).body
  }

  async kafka<Result>(user: string, use: (client: WireClient) => Promise<Result>): Promise<Result> {
    const client = await this.cluster.done(connectAs(this.#nextBroker().port, user))
    return this.cluster.done(use(client)).finally(() => client.close())
  }

  /** Creates a user, with permissions such as 'read topic orders'. A name that ends in `*` is a prefix. */
  async addUser(name: string, ...permissions: readonly string[]): Promise<void> {
    const salt = Buffer.from('the same each time')
    const saltedPassword = await saltPassword('SCRAM-SHA-256', `${name}-secret`, salt, ITERATIONS)
    const upsertions = [{ name, mechanism: SCRAM_SHA_256, iterations: ITERATIONS, salt, saltedPassword }]
    await this.kafka('admin', (client) =>
      client.call('AlterUserScramCredentials', 0, { deletions: [], upsertions }),
    )
    if (permissions.length > 0) await this.allow(name, ...permissions)
  }

  async deleteUser(name: string): Promise<void> {
    const deletions = [{ name, mechanism: SCRAM_SHA_256 }]
    await this.kafka('admin', (client) =>
      client.call('AlterUserScramCredentials', 0, { deletions, upsertions: [] }),
    )
  }

  async allow(user: string, ...permissions: readonly string[]): Promise<void> {
    const rules = permissions.map((permission) => ruleOf(user, permission))
    assert.equal((await this.http('admin', 'POST', '/v1/access/rules', { rules })).status, 200)
  }

  async revoke(user: string, permission: string): Promise<void> {
    const path = `/v1/access/rules?${new URLSearchParams(ruleOf(user, permission))}`
    assert.equal((await this.http('admin', 'DELETE', path)).status, 200)
  }

  async createTopics(...names: readonly string[]): Promise<void> {
    assert.equal(await this.kafka('admin', (client) => createTopics(client, names)), 0)
  }

  /** Sets a topic config, or deletes it if `value` is null. Resolves to the error code. */
  async configure(user: string, topic: string, name: string, value: string | null): Promise<number> {
    const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
    const request = {
      resources: [{ resourceType: TOPIC, resourceName: topic, configs }],
      validateOnly: false,
    }
    const { responses } = await this.kafka(user, (client) =>
      client.call('IncrementalAlterConfigs', 1, request),
    )
    return responses[0]!.errorCode
  }

  async produce(topic: string, value: string): Promise<void> {
    const { status } = await this.http('admin', 'POST', `/v1/topics/${topic}/records`, { key: 'k', value })
    assert.equal(status, 200)
  }

  async valuesOf(topic: string): Promise<readonly unknown[]> {
    const { records = [] } = await this.get(`/v1/topics/${topic}/records`)
    return records.map(({ value }) => value)
  }

  /** Returns the request bodies that the webhook receiver recorded for a path. */
  receivedAt(path: string): readonly string[] {
    return this.receiver.received.filter((one) => one.path === path).map(({ body }) => body)
  }

  /**
   * Returns how many of a service's resources, such as webhooks, are paused, summed over the metrics of all
   * brokers.
   */
  async pausedCount(service: string): Promise<number> {
    const headers = { authorization: `Basic ${btoa('admin:admin-secret')}` }
    const series = `millrace_service_paused_definitions{service="${service}"} `
    let count = 0
    for (const { broker } of this.cluster.members) {
      const text = await this.cluster.done(
        fetch(`${broker.httpUrl}/metrics`, { headers }).then((one) => one.text()),
      )
      count += Number(text.split(series)[1]!.split('\n')[0])
    }
    return count
  }

  hasLogged(text: string): boolean {
    return this.cluster.members.some(({ lines }) => lines.some((line) => line.includes(text)))
  }

  /** Advances the clock until a condition holds, for at most 30 s. */
  async eventually(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    for (let count = 0; !(await condition()); count++) {
      assert.ok(count < POLLS_MAX, `timed out waiting for: ${description}`)
      await this.cluster.pass(POLL_MS)
    }
  }

  #nextBroker() {
    const { members } = this.cluster
    return members[this.#requestCount++ % members.length]!.broker
  }
}

function ruleOf(user: string, permission: string): Record<string, string> {
  const [operation, type, name] = permission.split(' ') as [string, string, string]
  const pattern = name.endsWith('*') ? 'prefixed' : 'literal'
  return { principal: `User:${user}`, operation, type, pattern, name: name.replace('*', '') }
}
