import assert from 'node:assert/strict'
import type { Identity, Permission } from './access-model.ts'
import type { Response } from './clients.ts'
import type { EndpointFixture } from './endpoint-fixture.ts'
import type { Expectation } from './expected-permissions.ts'
import {
  CREDENTIAL,
  createSharedResources,
  FIXTURES,
  type FixtureKind,
  NAMES,
  PRIVATE,
  type Values,
} from './resource-fixtures.ts'

/** A test client's credentials, and the permissions that the reference ACL model gives it. */
export interface Subject {
  /** null: the client sends no credentials. */
  readonly identity: Identity | null
  /** Checks whether the client is expected to have a permission. Null if the client is not authenticated. */
  readonly may: ((permission: Permission) => boolean) | null
}

export function protocolOf({ request }: Expectation): 'http' | 'redis' | 'grpc' {
  if (request.startsWith('/')) return 'grpc'
  return /^[A-Z]+ \//.test(request) ? 'http' : 'redis'
}

/** Finds the route of a request. As in the router, a literal path such as /v1/limits/watch wins over a parameter. */
export function routeOf(routes: readonly string[], request: string): string | undefined {
  const line = request.split('?')[0]!
  return (
    routes.find((route) => route === line) ??
    routes.find((route) => new RegExp(`^${route.replace(/:\w+/g, '[^/]+')}$`).test(line))
  )
}

/** Returns the `describe` or `describe-configs` permission that `permission` implies, or else `permission`. */
export function impliedBy(permission: Permission): Permission {
  return permission.replace(/^(read|write|delete|alter)/, 'describe')
}

/** The outcome that the documentation requires. */
export function expectedOutcome(
  { identity, may }: Subject,
  expectation: Expectation,
  name: string,
): Response['outcome'] {
  const { needs, looksUp, alternative, isPublic, deniesKeys } = expectation
  if (isPublic) return 'succeeded'
  if (may === null) return 'unauthenticated'
  if (deniesKeys && identity!.isKey) return 'denied'
  const has = (permission: Permission): boolean =>
    may(permission.replace('$', name)) || (permission.startsWith('create topic') && may('create cluster'))
  const lookups = needs.filter((need) => looksUp?.includes(need.split(' ')[1]!)).map(impliedBy)
  return [...needs, ...lookups].every(has) || (alternative !== undefined && has(alternative))
    ? 'succeeded'
    : 'denied'
}

/** Sends the requests of the endpoint table, and throws if a response differs from what the model expects. */
export class Prober {
  readonly #endpoints: EndpointFixture
  /** The values of the fixtures that are intact, by kind and name. */
  readonly #intact = new Map<string, Values>()

  private constructor(endpoints: EndpointFixture) {
    this.#endpoints = endpoints
  }

  static async start(endpoints: EndpointFixture): Promise<Prober> {
    const prober = new Prober(endpoints)
    await createSharedResources(endpoints)
    for (const kind of Object.keys(FIXTURES)) await prober.restore(kind as FixtureKind)
    return prober
  }

  /** Restores the fixtures of a kind that a request has changed. */
  async restore(kind: FixtureKind): Promise<void> {
    for (const name of NAMES)
      if (!this.#intact.has(`${kind} ${name}`))
        this.#intact.set(`${kind} ${name}`, await FIXTURES[kind].restore(this.#endpoints, name))
  }

  /** Marks a fixture as changed. */
  invalidate(kind: FixtureKind, name: string): void {
    this.#intact.delete(`${kind} ${name}`)
  }

  /** The state of a fixture, as the super user sees it. */
  async stateOf(kind: FixtureKind, name: string): Promise<string[]> {
    const state: string[] = []
    for (const path of FIXTURES[kind].views)
      state.push(await this.#endpoints.adminText(`GET ${path.replace('$', name)}`))
    // These fields change with the clock.
    return state.map((view) =>
      view.replace(/"(period|lag|expires_in|oldest_waiting)_ms":\d+|"stalled":\w+/g, ''),
    )
  }

  /** Sends one request for the resource `name`, and validates the response. */
  async probe(subject: Subject, expectation: Expectation, name: string): Promise<Response> {
    const { request, fixture, lists, error, deniesAsNotFound } = expectation
    const expected = expectedOutcome(subject, expectation, name)
    await this.restore(fixture)
    const response = await this.send(subject.identity, expectation, name)
    const { text } = response
    const check = (holds: boolean, problem: string): void => {
      if (holds) return
      const { user = 'an unauthenticated client', isKey, scope } = subject.identity ?? {}
      const caller = isKey ? `an API key of ${user} with scope ${scope}` : user
      assert.fail(`${request.replaceAll('$', name)} by ${caller} ${problem}: ${text.slice(0, 400)}`)
    }
    let { outcome } = response
    if (deniesAsNotFound && text.startsWith('404')) outcome = 'denied'
    if (error !== undefined && text.startsWith(error)) outcome = 'succeeded'
    check(outcome === expected, `should be '${expected}', but was '${outcome}'`)
    check(!text.includes(CREDENTIAL), 'returned a credential')
    if (lists !== undefined && outcome === 'succeeded')
      for (const listed of NAMES) {
        const isVisible =
          subject.may!(lists.permission.replace('$', listed)) ||
          (lists.or !== undefined && subject.may!(lists.or))
        check(
          text.includes(lists.text.replace('$', listed)) === isVisible,
          `should ${isVisible ? 'list' : 'hide'} ${listed}`,
        )
      }
    else if (outcome !== 'succeeded' || expectation.needs.length === 0)
      check(!text.includes(PRIVATE), 'returned stored data')
    if (outcome === 'succeeded' && expectation.needs.length > 0 && !request.startsWith('GET '))
      for (const changed of expectation.changesAll ? NAMES : [name]) this.invalidate(fixture, changed)
    return response
  }

  /** Sends one request. If `name` is not in `NAMES`, it refers to a resource that does not exist. */
  async send(identity: Identity | null, expectation: Expectation, name: string): Promise<Response> {
    const { fixture, body, headers, endsSession } = expectation
    const values = this.#intact.get(`${fixture} ${name}`) ?? this.#intact.get(`${fixture} ${NAMES[0]}`)!
    const fill = (text: string): string =>
      text
        .replaceAll('$', name)
        .replace(/%([a-z]+)/g, (_match, key: string) => `${values[key]}`.replace(NAMES[0], name))
    const { clients } = this.#endpoints
    const request = fill(expectation.request)
    const protocol = protocolOf(expectation)
    if (protocol === 'grpc')
      return this.#endpoints.done(clients.grpc(identity, ...(request.split(' ') as [string, string])))
    if (protocol === 'redis') {
      const response = await this.#endpoints.done(clients.redis(identity, request))
      if (endsSession) clients.logOut(identity)
      return response
    }
    const json = body === undefined ? '' : fill(JSON.stringify(body).replace('"%token"', '%token'))
    return this.#endpoints.done(
      clients.http(identity, request, json, headers && JSON.parse(fill(JSON.stringify(headers)))),
    )
  }
}
