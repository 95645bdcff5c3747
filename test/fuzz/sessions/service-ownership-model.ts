import type { Identity, Permission } from '../../integration/authorization/endpoints/access-model.ts'
import type { EndpointFixture } from '../../integration/authorization/endpoints/endpoint-fixture.ts'
import { YEARLY } from '../../integration/authorization/endpoints/resource-fixtures.ts'
import { invariant } from '../target.ts'

/** The name of each resource whose ownership is fuzzed, such as a webhook, and the prefix of its topics. */
const OWNED = 'owned'
/** How long to wait for a service to act on a record, a schedule run or a rejected rate-limit check. */
const ACTION_MS = 300
const CATCH_UP_MS_MAX = 30_000

/** A stored resource, such as a webhook, that acts with the permissions of its owner. */
interface Definition {
  readonly path: string
  body(fixture: EndpointFixture): object
  /**
   * The permission needed to save the resource, such as a webhook. The owner does not have to keep it
   * afterwards.
   */
  readonly toSave: Permission
  /** The permissions that the owner needs at each use. */
  readonly toUse: readonly Permission[]
  /**
   * Triggers the resource, such as a webhook, as the super user. Returns a function that checks whether the
   * resource did its work.
   */
  use?(fixture: EndpointFixture, id: string): Promise<() => Promise<boolean>>
  /**
   * Whether the resource, such as a webhook, processes work that arrived while it was paused once it resumes.
   */
  readonly catchesUp?: boolean
}

async function recordsOf(fixture: EndpointFixture, topic: string): Promise<string> {
  return fixture.adminText(`GET /v1/topics/${topic}/records?limit=1000`)
}

export const DEFINITIONS: readonly Definition[] = [
  {
    path: '/v1/webhooks/owned',
    body: ({ receiver }) => ({ url: receiver.url, topics: ['owned.in'], dead_letter: 'owned.dlq' }),
    toSave: 'alter webhook owned',
    toUse: ['read topic owned.in', 'write topic owned.dlq'],
    catchesUp: true,
    async use(fixture, id) {
      await fixture.admin('POST /v1/topics/owned.in/records', { value: id })
      return async () => fixture.receiver.received.some(({ body }) => body.includes(id))
    },
  },
  {
    path: '/v1/schedules/owned',
    body: () => ({ pattern: YEARLY, target: { topic: 'owned.runs', value: 'x' } }),
    toSave: 'alter schedule owned',
    toUse: ['write topic owned.runs'],
    async use(fixture) {
      const before = await recordsOf(fixture, 'owned.runs')
      await fixture.adminText('POST /v1/schedules/owned/trigger')
      return async () => (await recordsOf(fixture, 'owned.runs')) !== before
    },
  },
  {
    path: '/v1/limits/api?domain=owned',
    body: () => ({ limit: 1, window: '1d', events: 'owned.events' }),
    toSave: 'alter limit owned',
    toUse: ['write topic owned.events', 'read limit owned'],
    async use(fixture, key) {
      const check = () => fixture.adminText('POST /v1/limit-checks?domain=owned', { name: 'api', key })
      await check()
      invariant((await check()).startsWith('429'), 'a limit must apply even while its events are paused')
      return async () => (await recordsOf(fixture, 'owned.events')).includes(key)
    },
  },
  {
    path: '/v1/counter-namespaces/owned',
    body: () => ({ ttl: '1d' }),
    toSave: 'alter counter owned',
    toUse: ['delete counter owned'],
  },
]

/**
 * Models the owners of resources such as webhooks, and validates that each resource works exactly while its
 * owner has the permissions.
 */
export class OwnedDefinitions {
  readonly #fixture: EndpointFixture
  /**
   * The owner of each resource, such as a webhook, or null if the owner was deleted. A resource without an
   * entry belongs to the super user.
   */
  readonly #owners = new Map<Definition, Identity | null>()
  readonly #pending: (() => Promise<boolean>)[] = []
  #useCount = 0

  constructor(fixture: EndpointFixture) {
    this.#fixture = fixture
  }

  async create(): Promise<void> {
    await this.#fixture.createTopics(['in', 'dlq', 'runs', 'events'].map((end) => `${OWNED}.${end}`))
    await this.#takeOver()
  }

  /** Tries to save a definition as a client that is authenticated. */
  async save(definition: Definition, identity: Identity): Promise<void> {
    const fixture = this.#fixture
    const { path, toSave, toUse } = definition
    const isAllowed = [toSave, ...toUse].every(fixture.model.permissionsOf(identity))
    const { outcome, text } = await fixture.done(
      fixture.clients.http(identity, `PUT ${path}`, JSON.stringify(definition.body(fixture))),
    )
    invariant(
      outcome === (isAllowed ? 'succeeded' : 'denied'),
      `${identity.user} ${isAllowed ? 'must' : 'must not'} be able to save ${path}: ${text}`,
    )
    if (isAllowed) this.#owners.set(definition, identity)
  }

  userDeleted(user: string): void {
    for (const [definition, owner] of this.#owners)
      if (owner?.user === user) this.#owners.set(definition, null)
  }

  /** Validates the status of every definition. */
  async checkStatus(): Promise<void> {
    for (const definition of DEFINITIONS) {
      const text = await this.#fixture.adminText(`GET ${definition.path}`)
      const isPaused = this.#isPaused(definition)
      invariant(
        text.includes('"blocked_reason":"') === isPaused,
        `${definition.path} must be ${isPaused ? 'paused' : 'active'}: ${text}`,
      )
    }
  }

  /**
   * Triggers every owned resource, such as a webhook. The active ones must do their work, and the paused ones
   * must not.
   */
  async checkWork(): Promise<void> {
    const checks = new Map<Definition, () => Promise<boolean>>()
    for (const definition of DEFINITIONS)
      if (definition.use !== undefined)
        checks.set(definition, await definition.use(this.#fixture, `use-${++this.#useCount}.`))
    await this.#fixture.pass(ACTION_MS)
    for (const [definition, isDone] of checks)
      if (!this.#isPaused(definition))
        await this.#await(isDone, `${definition.path} must work while it is active`)
    for (const [definition, isDone] of checks) {
      if (!this.#isPaused(definition)) continue
      invariant(!(await isDone()), `${definition.path} must do nothing while it is paused`)
      if (definition.catchesUp) this.#pending.push(isDone)
    }
  }

  /**
   * Resumes every owned resource, such as a webhook, under the super user, and validates that no work was
   * lost while it was paused.
   */
  async finish(): Promise<void> {
    await this.#takeOver()
    await this.checkStatus()
    for (const isDone of this.#pending) await this.#await(isDone, 'a paused webhook lost a record')
  }

  async #takeOver(): Promise<void> {
    for (const { path, body } of DEFINITIONS) await this.#fixture.admin(`PUT ${path}`, body(this.#fixture))
    this.#owners.clear()
  }

  #isPaused(definition: Definition): boolean {
    const owner = this.#owners.get(definition)
    if (owner === undefined) return false
    return owner === null || !definition.toUse.every(this.#fixture.model.permissionsOf(owner))
  }

  async #await(isDone: () => Promise<boolean>, label: string): Promise<void> {
    for (let waitedMs = 0; !(await isDone()); waitedMs += ACTION_MS) {
      invariant(waitedMs < CATCH_UP_MS_MAX, label)
      await this.#fixture.pass(ACTION_MS)
    }
  }
}
