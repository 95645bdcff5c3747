import type { Identity, Permission } from '../../authorization/endpoints/access-model.ts'
import { YEARLY } from '../../authorization/endpoints/fixtures.ts'
import type { EndpointRig } from '../../authorization/endpoints/rig.ts'
import { promised } from '../target.ts'

/** The name of each definition, and the prefix of its topics. */
const OWNED = 'owned'
/** Longer than a service needs to act on a record, a run or a rejected check. */
const ACTION_MS = 300
const CATCH_UP_MS_MAX = 30_000

/** A stored definition that acts with the permissions of its owner. */
interface Definition {
  readonly path: string
  body(rig: EndpointRig): object
  /** The permission to save it, which the owner does not have to keep. */
  readonly toSave: Permission
  /** The permissions that the owner needs at each use. */
  readonly toUse: readonly Permission[]
  /** Gives the definition work as the super user, and returns a check of whether the work was done. */
  use?(rig: EndpointRig, id: string): Promise<() => Promise<boolean>>
  /** Work that arrives during a pause is done after it. */
  readonly catchesUp?: boolean
}

async function recordsOf(rig: EndpointRig, topic: string): Promise<string> {
  return rig.adminText(`GET /v1/topics/${topic}/records?limit=1000`)
}

export const DEFINITIONS: readonly Definition[] = [
  {
    path: '/v1/webhooks/owned',
    body: ({ receiver }) => ({ url: receiver.url, topics: ['owned.in'], dead_letter: 'owned.dlq' }),
    toSave: 'alter webhook owned',
    toUse: ['read topic owned.in', 'write topic owned.dlq'],
    catchesUp: true,
    async use(rig, id) {
      await rig.admin('POST /v1/topics/owned.in/records', { value: id })
      return async () => rig.receiver.received.some(({ body }) => body.includes(id))
    },
  },
  {
    path: '/v1/schedules/owned',
    body: () => ({ pattern: YEARLY, target: { topic: 'owned.runs', value: 'x' } }),
    toSave: 'alter schedule owned',
    toUse: ['write topic owned.runs'],
    async use(rig) {
      const before = await recordsOf(rig, 'owned.runs')
      await rig.adminText('POST /v1/schedules/owned/trigger')
      return async () => (await recordsOf(rig, 'owned.runs')) !== before
    },
  },
  {
    path: '/v1/limits/api?domain=owned',
    body: () => ({ limit: 1, window: '1d', events: 'owned.events' }),
    toSave: 'alter limit owned',
    toUse: ['write topic owned.events', 'read limit owned'],
    async use(rig, key) {
      const check = () => rig.adminText('POST /v1/limit-checks?domain=owned', { name: 'api', key })
      await check()
      promised((await check()).startsWith('429'), 'a limit applies even while its events are paused')
      return async () => (await recordsOf(rig, 'owned.events')).includes(key)
    },
  },
  {
    path: '/v1/counter-namespaces/owned',
    body: () => ({ ttl: '1d' }),
    toSave: 'alter counter owned',
    toUse: ['delete counter owned'],
  },
]

/** Models the owner of each definition, and validates that a definition works exactly while its owner has the permissions. */
export class OwnedDefinitions {
  readonly #rig: EndpointRig
  /** null: the owner was deleted. A definition without an entry belongs to the super user. */
  readonly #owners = new Map<Definition, Identity | null>()
  readonly #pending: (() => Promise<boolean>)[] = []
  #useCount = 0

  constructor(rig: EndpointRig) {
    this.#rig = rig
  }

  async create(): Promise<void> {
    await this.#rig.createTopics(['in', 'dlq', 'runs', 'events'].map((end) => `${OWNED}.${end}`))
    await this.#takeOver()
  }

  /** Tries to save a definition as a client that is authenticated. */
  async save(definition: Definition, identity: Identity): Promise<void> {
    const rig = this.#rig
    const { path, toSave, toUse } = definition
    const isAllowed = [toSave, ...toUse].every(rig.model.permissionsOf(identity))
    const { outcome, text } = await rig.done(
      rig.clients.http(identity, `PUT ${path}`, JSON.stringify(definition.body(rig))),
    )
    promised(
      outcome === (isAllowed ? 'succeeded' : 'denied'),
      `${identity.user} ${isAllowed ? 'can' : 'cannot'} save ${path}: ${text}`,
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
      const text = await this.#rig.adminText(`GET ${definition.path}`)
      const isPaused = this.#isPaused(definition)
      promised(
        text.includes('"blocked_reason":"') === isPaused,
        `${definition.path} is ${isPaused ? 'paused' : 'active'}: ${text}`,
      )
    }
  }

  /** Gives every definition work. The active ones must do it, and the paused ones must not. */
  async checkWork(): Promise<void> {
    const checks = new Map<Definition, () => Promise<boolean>>()
    for (const definition of DEFINITIONS)
      if (definition.use !== undefined)
        checks.set(definition, await definition.use(this.#rig, `use-${++this.#useCount}.`))
    await this.#rig.pass(ACTION_MS)
    for (const [definition, isDone] of checks)
      if (!this.#isPaused(definition))
        await this.#await(isDone, `${definition.path} works while it is active`)
    for (const [definition, isDone] of checks) {
      if (!this.#isPaused(definition)) continue
      promised(!(await isDone()), `${definition.path} does nothing while it is paused`)
      if (definition.catchesUp) this.#pending.push(isDone)
    }
  }

  /** Resumes every definition under the super user, and validates that the pauses lost nothing. */
  async finish(): Promise<void> {
    await this.#takeOver()
    await this.checkStatus()
    for (const isDone of this.#pending) await this.#await(isDone, 'a paused webhook loses no record')
  }

  async #takeOver(): Promise<void> {
    for (const { path, body } of DEFINITIONS) await this.#rig.admin(`PUT ${path}`, body(this.#rig))
    this.#owners.clear()
  }

  #isPaused(definition: Definition): boolean {
    const owner = this.#owners.get(definition)
    if (owner === undefined) return false
    return owner === null || !definition.toUse.every(this.#rig.model.permissionsOf(owner))
  }

  async #await(isDone: () => Promise<boolean>, what: string): Promise<void> {
    for (let waitedMs = 0; !(await isDone()); waitedMs += ACTION_MS) {
      promised(waitedMs < CATCH_UP_MS_MAX, what)
      await this.#rig.pass(ACTION_MS)
    }
  }
}
