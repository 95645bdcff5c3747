import { expect, test } from 'vitest'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { brokerOptions } from '../../broker/options/broker-option-table.ts'
import { AdmissionControl, type AdmissionLimits, DEFAULT_ADMISSION_LIMITS } from './admission-control.ts'
import { Endpoint } from './endpoint.ts'

function setUp(
  connectionsMax: number,
  limits: Partial<AdmissionLimits> = {},
  descriptors?: DescriptorBudget,
) {
  const environment = new ManualEnvironment()
  const admission = new AdmissionControl(environment, limits)
  const logged: unknown[] = []
  const logger = { ...silentLogger, warn: (_message: string, fields: unknown) => void logged.push(fields) }
  const endpointOf = (name: Endpoint['name']) =>
    new Endpoint(
      name,
      { environment, logger, admission, descriptors },
      { connectionsLimitName: 'max', connectionsMax },
    )
  const http = endpointOf('http')
  const redis = endpointOf('redis')
  const closed: string[] = []
  /**
   * Opens a test connection and logs in `user`, unless that is null. Returns the connection's slot and the
   * limit that rejected the login, if any.
   */
  const connect = (label: string, user: string | null, endpoint = http, host = 'a') => {
    const slot = endpoint.accept(host, () => closed.push(label))!
    const limit = user === null ? null : endpoint.logIn(slot, user)
    if (limit !== null) slot.release()
    return { slot, limit }
  }
  return { http, redis, connect, closed, logged }
}

test('the default limits match the broker config defaults', () => {
  for (const [name, value] of Object.entries(DEFAULT_ADMISSION_LIMITS))
    expect(brokerOptions[name as keyof AdmissionLimits].default).toBe(String(value))
})

test('unauthenticated connections displace only each other, from the address that has the most', () => {
  const { http, connect, closed, logged } = setUp(1, { 'endpoint.max.unauthenticated.connections': 3 })
  connect('ann', 'ann').slot.idleSince = () => 0
  connect('slow', null, http, 'b')
  for (const label of ['1', '2', '3', '4']) connect(label, null)
  expect(closed).toEqual(['1', '2'])
  const limit = 'endpoint.max.unauthenticated.connections'
  expect(http.rejections.get(limit)).toBe(2)
  expect(logged[0]).toEqual({ listener: 'http', limit, client: 'a' })
})

test('on a full listener, a user displaces the user with the most connections, but not the reverse', () => {
  const { connect, closed } = setUp(4)
  for (const label of ['1', '2', '3', '4']) connect(label, 'mallory')
  expect(connect('5', 'mallory').limit).toBe('max')
  expect([1, 2, 3].map(() => connect('ann', 'ann').limit)).toEqual([null, null, 'max'])
  expect(connect('6', 'mallory').limit).toBe('max')
  expect(closed).toEqual(['1', '2'])
})

test('a user who exhausts the descriptors on one listener does not lock others out of another', () => {
  const descriptors = new DescriptorBudget(8, { log: 0, connection: 0, other: 4 })
  const { redis, connect, closed } = setUp(100, {}, descriptors)
  const limits = Array.from({ length: 7 }, () => connect('mallory', 'mallory', redis).limit)
  expect(limits).toEqual([...Array(6).fill(null), 'ulimit -n'])
  for (const label of ['1', '2', '3']) connect(label, null)
  expect(connect('ann', 'ann').limit).toBe(null)
  expect(closed).toEqual(['1', '2', 'mallory'])
})

test('the connections of one user can be capped', () => {
  const { connect } = setUp(100, { 'endpoint.max.connections.per.user': 1 })
  const first = connect('1', 'ann')
  expect(connect('2', 'ann').limit).toBe('endpoint.max.connections.per.user')
  expect(connect('3', 'bob').limit).toBe(null)
  first.slot.release()
  expect(connect('4', 'ann').limit).toBe(null)
})

test('a user gets half of the request memory, and a little even when others have the rest', () => {
  const { http, connect } = setUp(100, { 'endpoint.request.memory.max.bytes': 3_200 })
  const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((user) => connect(user, user).slot)
  expect([ann!.reserve(1_600), ann!.reserve(1), bob!.reserve(1_600)]).toEqual([true, false, true])
  expect([eve!.reserve(100), eve!.reserve(1)]).toEqual([true, false])
  for (const slot of [ann, bob, eve]) slot!.release()
  expect(http.memory.usedBytes).toBe(0)
})
