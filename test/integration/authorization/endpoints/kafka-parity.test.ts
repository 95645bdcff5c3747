import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { adminRoutes } from '../../../../src/gateway/admin/routes.ts'
import { OPERATIONS } from '../../../../src/model/security/access-control.ts'
import { API_TABLE } from '../../../../src/protocol/api.ts'
import { errorName } from '../../../../src/protocol/error-codes.ts'
import { AuditLog } from '../../../../src/security/audit/audit-log.ts'
import { connectAs } from '../connect-as.ts'
import { ADMIN, type Identity, type Permission } from './access-model.ts'
import { EndpointFixture } from './endpoint-fixture.ts'
import { EXPECTATIONS, type Expectation } from './expected-permissions.ts'
import { KAFKA_EQUIVALENTS, type KafkaRequest } from './kafka-equivalents.ts'
import { Prober, routeOf } from './prober.ts'
import { NAMES } from './resource-fixtures.ts'

const [NAME, OTHER_NAME] = NAMES
const TIMEOUT_MS = 120_000
const ROWS = EXPECTATIONS.flatMap((row) => {
  const kafka =
    KAFKA_EQUIVALENTS[row.request] ?? KAFKA_EQUIVALENTS[`${row.request} ${JSON.stringify(row.body)}`]
  return kafka === undefined ? [] : [[row.request, row, kafka] as const]
})

/** Admin HTTP requests that change nothing on a single idle broker, and so leave no audit event. */
const WITHOUT_EFFECT = [
  'POST /v1/cluster/reassignments/cancel',
  'POST /v1/cluster/rebalance',
  'POST /v1/cluster/features/upgrade',
]

interface AclSet {
  readonly allowed: readonly Permission[]
  readonly denied?: Permission
}

/** The documented permissions of a row, with each one in turn removed, denied or replaced by a similar one. */
function* aclSets({ needs, lists }: Expectation): Generator<AclSet> {
  const documented = [...needs, ...(lists ? [lists.permission] : [])].map((need) => need.replace('$', NAME))
  yield { allowed: documented }
  for (const need of documented) {
    const rest = documented.filter((other) => other !== need)
    const [operation, type] = need.split(' ')
    const similar = ['all', ...OPERATIONS].map((other) => need.replace(operation!, other))
    if (type !== 'cluster')
      similar.push(
        ...[OTHER_NAME, '*', `${NAME}*`].map((name) => `${operation} ${type} ${name}`),
        'all cluster',
      )
    yield { allowed: rest }
    yield { allowed: documented, denied: need }
    for (const permission of similar) yield { allowed: [...new Set([...rest, permission])] }
  }
}

let fixture: EndpointFixture
let prober: Prober
const identities = new Map<string, readonly Identity[]>()

beforeAll(async () => {
  fixture = await EndpointFixture.start(1, { 'audit.enable': 'true' })
  prober = await Prober.start(fixture)
}, TIMEOUT_MS)
afterAll(() => fixture.stop())

/** Returns a user with these ACLs and, if a scope can express them, a super user's API key with that scope. */
async function identitiesWith({ allowed, denied }: AclSet): Promise<readonly Identity[]> {
  const id = `${allowed} ${denied}`
  if (!identities.has(id)) {
    const user = `user-${identities.size}`
    const principal = `User:${user}`
    const permissions = [...allowed, 'describe lock unrelated']
    const created = await fixture.addUsers([user], `${user}-secret`)
    await fixture.addAcls(permissions.map((permission) => ({ principal, permission })))
    if (denied === undefined) created.push(await fixture.addKey(ADMIN, permissions))
    else await fixture.addAcls([{ principal, permission: denied, isDeny: true }])
    identities.set(id, created)
  }
  return identities.get(id)!
}

/** Sends Kafka requests over a socket. Resolves to the JSON of the responses, or to null if any part was denied. */
async function sendKafka(user: string, requests: readonly KafkaRequest[]): Promise<string | null> {
  const client = await connectAs(fixture.broker.port, user)
  const responses: unknown[] = []
  for (const [api, version, fields] of requests)
    responses.push(
      await client.call(api, version, { ...API_TABLE[api].defaultRequest(), ...fields } as never),
    )
  client.close()
  const text = JSON.stringify(responses, (key, value) => (key === 'errorCode' ? errorName(value) : value))
  return text.includes('_AUTHORIZATION_FAILED') ? null : text
}

test('every admin route has equivalent Kafka requests', () => {
  const lines = adminRoutes(async () => null).map(({ method, path }) => `${method} ${path}`)
  expect(new Set(ROWS.map(([request]) => routeOf(lines, request)))).toEqual(new Set(lines))
})

test.each(ROWS)(
  '%s decides as the Kafka API does, and audits changes',
  { timeout: TIMEOUT_MS },
  async (request, row, kafka) => {
    const audit = vi.spyOn(AuditLog.prototype, 'record')
    onTestFinished(() => audit.mockRestore())
    const listed = row.lists?.text.replace('$', NAME) ?? ''
    for (const acls of aclSets(row)) {
      const callers = await identitiesWith(acls)
      await prober.restore(row.fixture)
      const isAllowed = (await fixture.done(sendKafka(callers[0]!.user, kafka)))?.includes(listed) === true
      for (const caller of callers) {
        if (isAllowed && !request.startsWith('GET')) prober.invalidate(row.fixture, NAME)
        await prober.restore(row.fixture)
        audit.mockClear()
        const { outcome, text } = await prober.send(caller, row, NAME)
        const label = `${caller.isKey ? 'key' : 'user'} with ${JSON.stringify(acls)}: ${text.slice(0, 300)}`
        if (outcome !== 'succeeded') expect.soft(['403', row.error], label).toContain(text.slice(0, 3))
        expect
          .soft(outcome !== 'denied' && text.includes(listed), label)
          .toBe(isAllowed && !(row.deniesKeys && caller.isKey))
        if (outcome !== 'succeeded' || request.startsWith('GET')) continue
        prober.invalidate(row.fixture, NAME)
        const changes = audit.mock.calls.filter(([, { event, allowed }]) => event === 'change' && allowed)
        expect([...new Set(changes.map(([actor]) => actor.principal.name))], label).toEqual(
          WITHOUT_EFFECT.includes(request) ? [] : [caller.user],
        )
      }
    }
  },
)
