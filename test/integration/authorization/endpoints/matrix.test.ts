import { Readable } from 'node:stream'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { groupBy } from '../../../../src/base/collections.ts'
import { BUILT_IN_SERVICES } from '../../../../src/broker/service-host/hosted-services.ts'
import type { HttpRoute } from '../../../../src/endpoint/http-route.ts'
import { RESOURCE_TYPES } from '../../../../src/extensions/service-topics-and-configs.ts'
import { HttpRoutes } from '../../../../src/gateway/http/http-routes.ts'
import { Profiler } from '../../../../src/gateway/http/profiler.ts'
import { OPERATIONS } from '../../../../src/model/security/access-control.ts'
import { loadEndpoints } from '../../../../src/state-machine/service/define-service.ts'
import { IS_FULL_SIZE } from '../../../support/runtime/test-size.ts'
import type { Acl, Identity, Permission } from './access-model.ts'
import { EndpointFixture } from './endpoint-fixture.ts'
import { EXPECTATIONS, type Expectation } from './expected-permissions.ts'
import { KEY_COMMANDS } from './key-commands.ts'
import { expectedOutcome, impliedBy, Prober, protocolOf, routeOf, type Subject } from './prober.ts'
import { FIXTURES, type FixtureKind, NAMES } from './resource-fixtures.ts'

const [NAME, OTHER_NAME] = NAMES
/** The matrix grows with each route, and a busy machine takes several times as long. */
const TIMEOUT_MS = 600_000
/** Longer than any service waits before it persists usage or progress. */
const SETTLE_MS = 20_000
const KINDS = Object.keys(FIXTURES) as FixtureKind[]

/** A client, and the requests that it sends. */
interface Trial extends Subject {
  readonly expectations: readonly Expectation[]
}

/** The ways in which a client can have exactly one set of permissions. */
type Grant = 'user' | 'role' | 'scoped key' | 'key of a limited user'

interface Plan {
  readonly grant: Grant
  readonly permissions: readonly Permission[]
  /** A permission that `permissions` imply, but that an ACL denies. */
  readonly denied?: Permission
  readonly expectations: readonly Expectation[]
}

function singlePermissions(name: string): Permission[] {
  return RESOURCE_TYPES.flatMap((type) => {
    if (type === 'cluster' && name !== NAME) return []
    return ['all', ...OPERATIONS].map(
      (operation) => `${operation} ${type}${type === 'cluster' ? '' : ` ${name}`}`,
    )
  })
}

/** The required permissions of each request, and each of those sets without one permission. */
function boundarySets(): ReadonlyMap<string, Expectation[]> {
  const sets = new Map<string, Expectation[]>()
  for (const expectation of EXPECTATIONS) {
    const { needs, alternative } = expectation
    const smaller = needs.map((missing) => needs.filter((need) => need !== missing))
    for (const set of [needs, ...smaller, ...(alternative === undefined ? [] : [[alternative]])]) {
      const key = set.join().replaceAll('$', NAME) || 'describe topic unrelated'
      sets.set(key, [...(sets.get(key) ?? []), expectation])
    }
  }
  return sets
}

function* plans(): Generator<Plan> {
  // The boundary sets show that a request that needs no permission succeeds without one.
  const restricted = EXPECTATIONS.filter(({ needs, lists }) => needs.length > 0 || lists !== undefined)
  for (const permission of [NAME, OTHER_NAME].flatMap(singlePermissions)) {
    const permissions = [permission]
    const [operation, type, name] = permission.split(' ')
    // Roles and scopes are tried on the endpoints of the permission's resource type.
    const expectations = restricted.filter(({ needs, alternative, lists }) =>
      `${[needs, alternative, lists?.permission]}`.includes(` ${type}`),
    )
    // `all` includes each operation, so a short run tries only `all` on other types and on the other name.
    const isExhaustive = IS_FULL_SIZE || operation === 'all'
    if (!isExhaustive && name === OTHER_NAME) continue
    yield { grant: 'user', permissions, expectations: isExhaustive ? restricted : expectations }
    if (expectations.length > 0)
      for (const grant of ['role', 'scoped key'] as const) yield { grant, permissions, expectations }
  }
  for (const [key, expectations] of boundarySets())
    for (const grant of ['user', 'role', 'scoped key', 'key of a limited user'] as const)
      yield { grant, permissions: key.split(','), expectations }
  for (const [key, expectations] of groupBy(EXPECTATIONS, ({ needs }) => `${needs}`)) {
    const permissions = key.replaceAll('$', NAME).split(',')
    for (const denied of new Set(permissions.map(impliedBy)))
      if (!permissions.includes(denied)) yield { grant: 'user', permissions, denied, expectations }
  }
}

async function createTrials(): Promise<Trial[]> {
  const all = [...plans()]
  const users = await fixture.addUsers(
    all.map(({ grant, permissions }, index) =>
      `${index}-${grant}-${permissions}`
        .replace(/\W/g, '-')
        .replaceAll(NAME, 'a')
        .replaceAll(OTHER_NAME, 'b'),
    ),
  )
  const everything = RESOURCE_TYPES.map((type) => `all ${type}${type === 'cluster' ? '' : ' *'}`)
  const acls: Acl[] = everything.map((permission) => ({ principal: 'User:key-owner', permission }))
  await fixture.addUsers(['key-owner'])
  const identities: Identity[] = []
  for (const [index, { grant, permissions, denied }] of all.entries()) {
    const { user } = users[index]!
    if (grant === 'role') {
      await fixture.addRole(user)
      await fixture.setMember(user, user, true)
    }
    const principal = `${grant === 'role' ? 'Role' : 'User'}:${user}`
    if (denied !== undefined) acls.push({ principal, permission: denied, isDeny: true })
    if (grant === 'scoped key') identities.push(await fixture.addKey('key-owner', permissions))
    else {
      acls.push(...permissions.map((permission) => ({ principal, permission })))
      identities.push(
        grant === 'key of a limited user' ? await fixture.addKey(user, everything) : users[index]!,
      )
    }
  }
  for (let start = 0; start < acls.length; start += 500) await fixture.addAcls(acls.slice(start, start + 500))
  return [
    { identity: null, may: null, expectations: EXPECTATIONS },
    ...identities.map((identity, index) => ({
      identity,
      may: fixture.model.permissionsOf(identity),
      expectations: all[index]!.expectations,
    })),
  ]
}

let fixture: EndpointFixture
let prober: Prober
let trials: readonly Trial[]
let routes: readonly HttpRoute[]

beforeAll(async () => {
  const add = vi.spyOn(HttpRoutes.prototype, 'add')
  fixture = await EndpointFixture.start()
  routes = [...(await (add.mock.contexts[0] as HttpRoutes).loadAll())]
  // A heap snapshot of the test process would take longer than the whole matrix.
  vi.spyOn(Profiler.prototype, 'heapSnapshot').mockImplementation(async () => Readable.from(['{}']))
  vi.spyOn(Profiler.prototype, 'record').mockResolvedValue('{}')
  prober = await Prober.start(fixture)
  trials = await createTrials()
}, TIMEOUT_MS)
afterAll(async () => {
  vi.restoreAllMocks()
  await fixture.stop()
})

/** Sends all requests that should succeed, or all others. Returns the first mismatch of each request. */
async function mismatches(shouldSucceed: boolean): Promise<string[]> {
  const found = new Map<Expectation, string>()
  const sent = new Set<Expectation>()
  for (const trial of trials) {
    for (const expectation of trial.expectations) {
      if (
        (expectedOutcome(trial, expectation, NAME) === 'succeeded') !== shouldSucceed ||
        found.has(expectation)
      )
        continue
      sent.add(expectation)
      await prober
        .probe(trial, expectation, NAME)
        .catch((error: Error) => found.set(expectation, error.message))
    }
    fixture.clients.logOut(trial.identity)
  }
  expect(sent.size).toBe(EXPECTATIONS.filter(({ isPublic }) => shouldSucceed || !isPublic).length)
  return [...found.values()]
}

function requestsOf(protocol: string): string[] {
  return EXPECTATIONS.filter((one) => protocolOf(one) === protocol).map(({ request }) => request)
}

test('every HTTP route has an expectation', () => {
  const lines = routes.map(({ method, path }) => `${method} ${path}`)
  expect(new Set(requestsOf('http').map((request) => routeOf(lines, request)))).toEqual(new Set(lines))
})

test('every Redis command and gRPC method has an expectation', async () => {
  const namesOf = (protocol: string) => new Set(requestsOf(protocol).map((request) => request.split(' ')[0]))
  const { text } = await fixture.done(fixture.clients.redis(trials[1]!.identity, 'COMMAND LIST'))
  const keyCommands = Object.values(KEY_COMMANDS)
    .flat()
    .map((call) => call.split(' ')[0])
  expect(new Set([...namesOf('redis'), ...keyCommands])).toEqual(
    new Set(text.toUpperCase().match(/^[A-Z].*/gm)),
  )
  expect(namesOf('grpc')).toEqual(
    new Set((await loadEndpoints(BUILT_IN_SERVICES, 'methods')).map(({ path }) => path)),
  )
})

test(
  'a request without the required permissions is denied, and changes and reveals nothing',
  async () => {
    const state = async (): Promise<string[]> => {
      const views: string[] = []
      for (const kind of KINDS) views.push(...(await prober.stateOf(kind, NAME)))
      return views
    }
    for (const kind of KINDS) await prober.restore(kind)
    await fixture.pass(SETTLE_MS)
    const before = await state()
    const deliveryCount = fixture.receiver.received.length
    const written = new Set<string>()
    fixture.broker.fileSystem.onOperation = ({ kind, path }) => {
      if (kind === 'write' && path.endsWith('.log')) written.add(path)
      return null
    }
    expect(await mismatches(false)).toEqual([])
    await fixture.pass(SETTLE_MS)
    expect([...written]).toEqual([])
    expect(await state()).toEqual(before)
    expect(fixture.receiver.received).toHaveLength(deliveryCount)
  },
  TIMEOUT_MS,
)

test(
  'a denial does not reveal whether the resource exists',
  async () => {
    const [identity] = await fixture.addUsers(['no-permissions'])
    for (const expectation of EXPECTATIONS.filter(({ needs }) => needs.length > 0)) {
      await prober.restore(expectation.fixture)
      const existing = await prober.send(identity!, expectation, NAME)
      const missing = await prober.send(identity!, expectation, 'ghost')
      expect(missing.text.replaceAll('ghost', NAME)).toBe(existing.text)
    }
  },
  TIMEOUT_MS,
)

test(
  'a request with the required permissions succeeds, and lists only what the client may describe',
  async () => {
    expect(await mismatches(true)).toEqual([])
    expect(fixture.logLines.filter((line) => line.startsWith('ERROR'))).toEqual([])
  },
  TIMEOUT_MS,
)
