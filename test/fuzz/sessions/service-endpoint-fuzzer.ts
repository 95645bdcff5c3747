import type { Acl, Identity, Permission } from '../../integration/authorization/endpoints/access-model.ts'
import { EndpointFixture } from '../../integration/authorization/endpoints/endpoint-fixture.ts'
import { EXPECTATIONS } from '../../integration/authorization/endpoints/expected-permissions.ts'
import { expectedOutcome, Prober, type Subject } from '../../integration/authorization/endpoints/prober.ts'
import { CREDENTIAL, NAMES } from '../../integration/authorization/endpoints/resource-fixtures.ts'
import { settled } from '../../support/runtime/wait.ts'
import { Random } from '../random.ts'
import { invariant } from '../target.ts'
import { DEFINITIONS, OwnedDefinitions } from './service-ownership-model.ts'
import { attackSharedState } from './user-isolation.ts'

/** The number of steps in one run. Most are a single request. */
export const SERVICE_STEPS = 600
const USERS = ['ann', 'bob', 'cyd']
const ROLES = ['readers', 'writers']
const IDENTITIES_MAX = 12
const STEPS_SHOWN = 12
const OPERATIONS = ['all', 'read', 'write', 'create', 'delete', 'alter', 'describe']
const NEEDS = [...EXPECTATIONS.flatMap(({ needs }) => needs), ...DEFINITIONS.flatMap(({ toUse }) => toUse)]

type Key = Identity & { readonly id: string }

/**
 * Runs one broker while clients use its HTTP, Redis and gRPC endpoints, and ACLs, roles, API keys and users
 * change.
 */
export async function fuzzServices(seed: number): Promise<void> {
  const fixture = await EndpointFixture.start(seed)
  try {
    await new ServiceRun(new Random(seed), fixture, await Prober.start(fixture)).run()
  } finally {
    await fixture.stop()
  }
}

class ServiceRun {
  readonly #random: Random
  readonly #fixture: EndpointFixture
  readonly #prober: Prober
  readonly #definitions: OwnedDefinitions
  /** The most recent passwords and API keys, including those that are no longer valid. */
  readonly #identities: Identity[] = []
  readonly #valid = new Set<Identity>()
  readonly #steps: string[] = []
  #passwordCount = 0

  constructor(random: Random, fixture: EndpointFixture, prober: Prober) {
    this.#random = random
    this.#fixture = fixture
    this.#prober = prober
    this.#definitions = new OwnedDefinitions(fixture)
  }

  async run(): Promise<void> {
    try {
      await this.#definitions.create()
      for (const user of USERS) await this.#addUser(user)
      for (const role of ROLES) await this.#fixture.addRole(role)
      await this.#fixture.addAcls(Array.from({ length: 30 }, () => this.#randomAcl()))
      for (let count = 0; count < SERVICE_STEPS; count++) await this.#step()
      await this.#definitions.finish()
      await attackSharedState(this.#fixture)
      const secrets = [CREDENTIAL, ...this.#identities.map(({ secret }) => secret)]
      for (const line of this.#fixture.logLines) {
        invariant(!line.startsWith('ERROR'), `the broker logged an error: ${line}`)
        invariant(!secrets.some((secret) => line.includes(secret)), `the log contains a secret: ${line}`)
      }
    } catch (error) {
      if (error instanceof Error) error.message += `\n${this.#steps.slice(-STEPS_SHOWN).join('\n')}`
      throw error
    }
  }

  async #step(): Promise<void> {
    const random = this.#random
    if (random.chance(0.87)) return this.#request()
    const kind = random.below(10)
    if (kind < 3) await this.#changeAcls()
    else if (kind < 5) await this.#changeRoles()
    else if (kind < 7) await this.#changeCredentials()
    else await this.#saveDefinition()
    await this.#definitions.checkStatus()
    if (random.chance(0.12)) await this.#definitions.checkWork()
  }

  async #request(): Promise<void> {
    const random = this.#random
    const identity = random.chance(0.03)
      ? null
      : random.pick(random.chance(0.9) ? [...this.#valid] : this.#identities)
    const isValid = identity !== null && this.#valid.has(identity)
    const subject: Subject = { identity, may: isValid ? this.#fixture.model.permissionsOf(identity) : null }
    const expectation = random.pick(EXPECTATIONS)
    const { request, fixture } = expectation
    const name = random.pick(NAMES)
    const isAllowed = expectedOutcome(subject, expectation, name) === 'succeeded'
    // Profiles and the Swagger UI take too long. The permission matrix requests them.
    if (isAllowed && /^GET \/(debug|docs|openapi)/.test(request)) return
    this.#steps.push(
      `${identity?.user} (key: ${identity?.isKey}, valid: ${isValid}) sends ${request} for ${name}`,
    )
    await this.#prober.restore(fixture)
    const probe = () => this.#prober.probe(subject, expectation, name)
    if (isAllowed || request.startsWith('GET ') || random.chance(0.8)) return void (await probe())
    await settled()
    const startMs = this.#fixture.environment.monotonicMs()
    const before = `${await this.#prober.stateOf(fixture, name)}`
    await probe()
    const after = `${await this.#prober.stateOf(fixture, name)}`
    // A failed login takes time, in which a lease may expire.
    if (this.#fixture.environment.monotonicMs() === startMs)
      invariant(before === after, `a denied ${request} changed the state: ${before} became ${after}`)
  }

  /** A permission that some endpoint needs, often with another operation, a prefix or a wildcard. */
  #randomPermission(): Permission {
    const random = this.#random
    const [needed, type, name] = random.pick(NEEDS).replace('$', random.pick(NAMES)).split(' ') as [
      string,
      string,
      string?,
    ]
    const operation = random.chance(0.6) ? needed : random.pick(OPERATIONS)
    if (name === undefined) return `${operation} ${type}`
    return `${operation} ${type} ${random.pick([name, name, `${name.slice(0, 2)}*`, `${name}*`, '*'])}`
  }

  #randomAcl(): Acl {
    const random = this.#random
    const user = `User:${random.pick([...USERS, ...USERS, '*'])}`
    return {
      principal: random.chance(0.35) ? `Role:${random.pick(ROLES)}` : user,
      permission: this.#randomPermission(),
      isDeny: random.chance(0.12),
      host: random.chance(0.85) ? '*' : random.pick(['127.0.0.1', '10.0.0.1']),
    }
  }

  async #changeAcls(): Promise<void> {
    const random = this.#random
    const { acls } = this.#fixture.model
    if (acls.length > 0 && random.chance(0.5)) {
      // The newest ACLs are often those that an owner depends on.
      const acl = random.pick(random.chance(0.7) ? acls.slice(-4) : acls)
      this.#steps.push(`remove ${JSON.stringify(acl)}`)
      return this.#fixture.removeAcl(acl)
    }
    const added = Array.from({ length: 3 }, () => this.#randomAcl())
    this.#steps.push(`add ${JSON.stringify(added)}`)
    await this.#fixture.addAcls(added)
  }

  async #changeRoles(): Promise<void> {
    const random = this.#random
    const role = random.pick(ROLES)
    const user = random.pick(USERS)
    if (random.chance(0.15)) {
      this.#steps.push(`delete and create the role ${role}`)
      await this.#fixture.deleteRole(role)
      return this.#fixture.addRole(role)
    }
    const isMember = !this.#fixture.model.roles.get(role)!.has(user)
    this.#steps.push(`${user} ${isMember ? 'joins' : 'leaves'} ${role}`)
    await this.#fixture.setMember(role, user, isMember)
  }

  async #changeCredentials(): Promise<void> {
    const random = this.#random
    const user = random.pick(USERS)
    const keys = [...this.#valid].filter((identity): identity is Key => identity.isKey)
    if (random.chance(0.2)) {
      this.#steps.push(`delete and create the user ${user}`)
      await this.#fixture.deleteUser(user)
      for (const identity of this.#valid) if (identity.user === user) this.#valid.delete(identity)
      this.#definitions.userDeleted(user)
      await this.#addUser(user)
    } else if (keys.length > 0 && random.chance(0.3)) {
      const key = random.pick(keys)
      this.#steps.push(`revoke a key of ${key.user}`)
      await this.#fixture.admin(`DELETE /v1/api-keys/${key.id}`)
      this.#valid.delete(key)
    } else {
      const scope = random.chance(0.25) ? null : Array.from({ length: 15 }, () => this.#randomPermission())
      this.#steps.push(`create a key of ${user} with the scope ${scope}`)
      this.#add(await this.#fixture.addKey(user, scope))
    }
  }

  /**
   * Tries to save a resource that acts with its owner's permissions, such as a webhook, as a random client.
   * Random ACLs seldom allow that, so most attempts are granted the permissions first.
   */
  async #saveDefinition(): Promise<void> {
    const random = this.#random
    const definition = random.pick(DEFINITIONS)
    const permissions = [definition.toSave, ...definition.toUse]
    let identity = random.pick([...this.#valid])
    const { user } = identity
    if (random.chance(0.8)) {
      const roles = ROLES.filter((role) => this.#fixture.model.roles.get(role)!.has(user))
      const principal = random.pick([`User:${user}`, ...roles.map((role) => `Role:${role}`)])
      await this.#fixture.addAcls(permissions.map((permission) => ({ principal, permission })))
    }
    if (random.chance(0.3))
      identity = this.#add(
        await this.#fixture.addKey(
          user,
          permissions.filter(() => random.chance(0.85)).concat('describe cluster'),
        ),
      )
    this.#steps.push(`${user} (scope: ${identity.scope}) saves ${definition.path}`)
    await this.#definitions.save(definition, identity)
  }

  async #addUser(user: string): Promise<void> {
    const [identity] = await this.#fixture.addUsers([user], `password-${++this.#passwordCount}`)
    this.#add(identity!)
  }

  #add(identity: Identity): Identity {
    this.#valid.add(identity)
    this.#identities.push(identity)
    if (this.#identities.length > IDENTITIES_MAX) this.#identities.shift()
    return identity
  }
}
