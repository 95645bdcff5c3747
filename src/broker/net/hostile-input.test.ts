import { beforeEach, expect, test } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import type { NetFixture, RawClient } from '../../../test/support/fixtures/net-fixture.ts'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  produceFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { defaultApiVersionsResponse } from '../../protocol/generated/connection.ts'
import { defaultFetchRequest, defaultFetchResponse } from '../../protocol/generated/produce-fetch.ts'
import { NO_RESPONSE } from './handler.ts'

let fixture: NetFixture
let otherClient: RawClient

beforeEach(async () => {
  fixture = await startNetFixture({
    ApiVersions: () => defaultApiVersionsResponse(),
    Fetch: () => defaultFetchResponse(),
    Heartbeat: () => HEARTBEAT_RESPONSE,
    Produce: () => NO_RESPONSE,
  })
  otherClient = await fixture.connect()
})

const valid = Buffer.concat([
  frameOf('ApiVersions', 1, { clientSoftwareName: 'kit', clientSoftwareVersion: '1' }),
  produceFrame(2),
  heartbeatFrame(3),
  frameOf('Fetch', 4, defaultFetchRequest()),
])

/** Generates valid frames with random byte changes, truncated at a random position. */
const mutated = fc
  .tuple(
    fc.array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 6 }),
    fc.integer({ min: 0, max: valid.length }),
  )
  .map(([changes, end]) => {
    const bytes = Buffer.from(valid)
    for (const [position, value] of changes) bytes[position] = value
    return bytes.subarray(0, end)
  })

async function expectListenerSurvives(bytes: Buffer): Promise<void> {
  const client = await fixture.connect()
  client.socket.end(bytes)
  await client.closed
  otherClient.write(heartbeatFrame(77))
  expect(await otherClient.nextId()).toBe(77)
  await until(() => fixture.listener.connectionCount === 1)
  expect(fixture.budget.usedBytes).toBe(0)
}

test('corrupt or truncated requests affect only their connection and leak no memory', async () => {
  await fc.assert(fc.asyncProperty(mutated, expectListenerSurvives), { numRuns: 300 })
})

test('random bytes affect only their connection', async () => {
  const bytes = fc.uint8Array({ maxLength: 300 }).map((array) => Buffer.from(array))
  await fc.assert(fc.asyncProperty(bytes, expectListenerSurvives), { numRuns: 200 })
})
