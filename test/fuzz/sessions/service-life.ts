import type { Acl, Identity, Permission } from '../../authorization/endpoints/access-model.ts'
import { CREDENTIAL, NAMES } from '../../authorization/endpoints/fixtures.ts'
import { expectedOutcome, Prober, type Subject } from '../../authorization/endpoints/prober.ts'
import { EndpointRig } from '../../authorization/endpoints/rig.ts'
import { EXPECTATIONS } from '../../authorization/endpoints/table.ts'
import { settled } from '../../support/turns.ts'
import { Chance } from '../chance.ts'
import { promised } from '../target.ts'
import { DEFINITIONS, OwnedDefinitions } from './definitions.ts'
import { attackSharedState } from './shared-state.ts'

/** The steps of one service life. Most are a single request. */
export const SERVICE_STEPS = 600
const USERS = ['ann', 'bob', 'cyd']
const ROLES = ['readers', 'writers']
const IDENTITIES_MAX = 12
const STEPS_SHOWN = 12
const OPERATIONS = ['all', 'read', 'write', 'create', 'delete', 'alter', 'describe']
const NEEDS = [...EXPECTATIONS.flatMap(({ needs }) => needs), ...DEFINITIONS.flatMap(({ toUse }) => toUse)]

type Key = Identity & { readonly id: string }

/** Runs one broker while clients use its HTTP, Redis and gRPC endpoints, and ACLs, roles, API keys and users change. */
export async function runServiceLife(seed: number): Promise<void> {
  const rig = await EndpointRig.start(seed)
  try {
    await new ServiceLife(new Chance(seed), rig, await Prober.start(rig)).live()
  } finally {
    await rig.stop()
  }
}

class ServiceLife {
  readonly #chance: Chance
  readonly #rig: EndpointRig
  readonly #prober: Prober
  readonly #definitions: OwnedDefinitions
  /** The most recent passwords and API keys, including those that are no longer valid. */
  readonly #identities: Identity[] = []
  readonly #valid = new Set<Identity>()
  readonly #steps: string[] = []
  #passwordCount = 0

  constructor(chance: Chance, rig: EndpointRig, prober: Prober) {
    this.#chance = chance
    this.#rig = rig
    this.#prober = prober
    this.#definitions = new OwnedDefinitions(rig)
  }

  async live(): Promise<void> {
    try {
      await this.#definitions.create()
      for (const user of USERS) await this.#addUser(user)
      for (const role of ROLES) await this.#rig.addRole(role)
      await this.#rig.addAcls(Array.from({ length: 30 }, () => this.#randomAcl()))
      for (let count = 0; count < SERVICE_STEPS; count++) await this.#step()
      await this.#definitions.finish()
      await attackSharedState(this.#rig)
      const secrets = [CREDENTIAL, ...this.#identities.map(({ secret }) => secret)]
      for (const line of this.#rig.logLines) {
        promised(!line.startsWith('ERROR'), `the broker logs no error: ${line}`)
        promised(!secrets.some((secret) => line.includes(secret)), `the log has no secrets: ${line}`)
      }
    } catch (error) {
      if (error instanceof Error) error.message += `\n${this.#steps.slice(-STEPS_SHOWN).join('\n')}`
      throw error
    }
  }

  async #step(): Promise<void> {
    const chance = this.#chance
    if (chance.is(0.87)) return this.#request()
    const kind = chance.below(10)
    if (kind < 3) await this.#changeAcls()
    else if (kind < 5) await this.#changeRoles()
    else if (kind < 7) await this.#changeCredentials()
    else await this.#saveDefinition()
    await this.#definitions.checkStatus()
    if (chance.is(0.12)) await this.#definitions.checkWork()
  }

  async #request(): Promise<void> {
    const chance = this.#chance
    const identity = chance.is(0.03)
      ? null
      : chance.pick(chance.is(0.9) ? [...this.#valid] : this.#identities)
    const isValid = identity !== null && this.#valid.has(identity)
    const subject: Subject = { identity, may: isValid ? this.#rig.model.permissionsOf(identity) : null }
    const expectation = chance.pick(EXPECTATIONS)
    const { request, fixture } = expectation
    const name = chance.pick(NAMES)
    const isAllowed = expectedOutcome(subject, expectation, name) === 'succeeded'
    // Profiles and the Swagger UI take too long. The permission matrix requests them.
    if (isAllowed && /^GET \/(debug|docs|openapi)/.test(request)) return
    this.#steps.push(
      `${identity?.user} (key: ${identity?.isKey}, valid: ${isValid}) sends ${request} for ${name}`,
    )
    await this.#prober.restore(fixture)
    const probe = () => this.#prober.probe(subject, expectation, name)
    if (isAllowed || request.startsWith('GET ') || chance.is(0.8)) return void (await probe())
    await settled()
    const startMs = this.#rig.environment.monotonicMs()
    const before = `${await this.#prober.stateOf(fixture, name)}`
    await probe()
    const after = `${await this.#prober.stateOf(fixture, name)}`
    // A failed login takes time, in which a lease may expire.
    if (this.#rig.environment.monotonicMs() === startMs)
      promised(before === after, `a denied ${request} changes nothing: ${before} became ${after}`)
  }

  /** A permission that some endpoint needs, often with another operation, a prefix or a wildcard. */
  #randomPermission(): Permission {
    const chance = this.#chance
    const [needed, type, name] = chance.pick(NEEDS).replace('$', chance.pick(NAMES)).split(' ') as [
      string,
      string,
      string?,
    ]
    const operation = chance.is(0.6) ? needed : chance.pick(OPERATIONS)
    if (name === undefined) return `${operation} ${type}`
    return `${operation} ${type} ${chance.pick([name, name, `${name.slice(0, 2)}*`, `${name}*`, '*'])}`
  }

  #randomAcl(): Acl {
    const chance = this.#chance
    const user = `User:${chance.pick([...USERS, ...USERS, '*'])}`
    return {
      principal: chance.is(0.35) ? `Role:${chance.pick(ROLES)}` : user,
      permission: this.#randomPermission(),
      isDeny: chance.is(0.12),
      host: chance.is(0.85) ? '*' : chance.pick(['127.0.0.1', '10.0.0.1']),
    }
  }

  async #changeAcls(): Promise<void> {
    const chance = this.#chance
    const { acls } = this.#rig.model
    if (acls.length > 0 && chance.is(0.5)) {
      // The newest ACLs are often those that an owner depends on.
      const acl = chance.pick(chance.is(0.7) ? acls.slice(-4) : acls)
      this.#steps.push(`remove ${JSON.stringify(acl)}`)
      return this.#rig.removeAcl(acl)
    }
    const added = Array.from({ length: 3 }, () => this.#randomAcl())
    this.#steps.push(`add ${JSON.stringify(added)}`)
    await this.#rig.addAcls(added)
  }

  async #changeRoles(): Promise<void> {
    const chance = this.#chance
    const [role, user] = [chance.pick(ROLES), chance.pick(USERS)]
    if (chance.is(0.15)) {
      this.#steps.push(`delete and create the role ${role}`)
      await this.#rig.deleteRole(role)
      return this.#rig.addRole(role)
    }
    const isMember = !this.#rig.model.roles.get(role)!.has(user)
    this.#steps.push(`${user} ${isMember ? 'joins' : 'leaves'} ${role}`)
    await this.#rig.setMember(role, user, isMember)
  }

  async #changeCredentials(): Promise<void> {
    const chance = this.#chance
    const user = chance.pick(USERS)
    const keys = [...this.#valid].filter((identity): identity is Key => identity.isKey)
    if (chance.is(0.2)) {
      this.#steps.push(`delete and create the user ${user}`)
      await this.#rig.deleteUser(user)
      for (const identity of this.#valid) if (identity.user === user) this.#valid.delete(identity)
      this.#definitions.userDeleted(user)
      await this.#addUser(user)
    } else if (keys.length > 0 && chance.is(0.3)) {
      const key = chance.pick(keys)
      this.#steps.push(`revoke a key of ${key.user}`)
      await this.#rig.admin(`DELETE /v1/api-keys/${key.id}`)
      this.#valid.delete(key)
    } else {
      const scope = chance.is(0.25) ? null : Array.from({ length: 15 }, () => this.#randomPermission())
      this.#steps.push(`create a key of ${user} with the scope ${scope}`)
      this.#add(await this.#rig.addKey(user, scope))
    }
  }

  /** Random ACLs seldom allow a whole definition, so most attempts are given the permissions first. */
  async #saveDefinition(): Promise<void> {
    const chance = this.#chance
    const definition = chance.pick(DEFINITIONS)
    const permissions = [definition.toSave, ...definition.toUse]
    let identity = chance.pick([...this.#valid])
    const { user } = identity
    if (chance.is(0.8)) {
      const roles = ROLES.filter((role) => this.#rig.model.roles.get(role)!.has(user))
      const principal = chance.pick([`User:${user}`, ...roles.map((role) => `Role:${role}`)])
      await this.#rig.addAcls(permissions.map((permission) => ({ principal, permission })))
    }
    if (chance.is(0.3))
      identity = this.#add(
        await this.#rig.addKey(user, permissions.filter(() => chance.is(0.85)).concat('describe cluster')),
      )
    this.#steps.push(`${user} (scope: ${identity.scope}) saves ${definition.path}`)
    await this.#definitions.save(definition, identity)
  }

  async #addUser(user: string): Promise<void> {
    const [identity] = await this.#rig.addUsers([user], `password-${++this.#passwordCount}`)
    this.#add(identity!)
  }

  #add(identity: Identity): Identity {
    this.#valid.add(identity)
    this.#identities.push(identity)
    if (this.#identities.length > IDENTITIES_MAX) this.#identities.shift()
    return identity
  }
}
