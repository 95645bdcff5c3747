import { describe, expect, it } from 'vitest'
import { deferred, promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../protocol/generated/produce-fetch.ts'
import type { RequestContext } from '../../net/handler.ts'
import { type ReplicaNetwork, STANDALONE_NETWORK } from '../../partition/consensus.ts'
import { PartitionRegistry } from '../../partition/partition-registry.ts'
import { fetchHandler } from './fetch.ts'
import { FetchSessions } from './fetch-sessions.ts'

/**
 * Advances the clock on every read, so each time slice expires at once. Counts yields and resumes them
 * automatically.
 */
class AlwaysYieldingEnvironment extends ManualEnvironment {
  yieldCount = 0

  override monotonicMs(): number {
    this.advance(5)
    return super.monotonicMs()
  }

  override setTimer(delayMs: number, callback: () => void) {
    if (delayMs > 0) return super.setTimer(delayMs, callback)
    this.yieldCount++
    queueMicrotask(callback)
    return { cancel: () => {} }
  }
}

function createFixture(network: ReplicaNetwork = STANDALONE_NETWORK) {
  const environment = new AlwaysYieldingEnvironment()
  const sessions = new FetchSessions(environment)
  const registry = new PartitionRegistry({ nodeId: 1, environment, logger: silentLogger, network })
  const handler = fetchHandler({
    registry,
    sessions,
    environment,
    responseBytesMax: 1 << 20,
    brokersFor: () => [],
    replicaSelector: null,
    quotas: null,
    authorizer: null,
  })
  const connection = { closed: false, principal: ANONYMOUS }
  const context = { apiVersion: 11, connection } as RequestContext
  const sendFetch = async (partitions: number, session: Partial<RequestOf<'Fetch'>> = {}, topic = 't') => {
    const requested = Array.from({ length: partitions }, (_, partition) => ({
      ...defaultFetchRequestTopicPartition(),
      partition,
    }))
    const topics = [{ topic, topicId: ZERO_UUID, partitions: requested }]
    const response = await handler(
      { ...defaultFetchRequest(), sessionEpoch: -1, topics, ...session },
      context,
    )
    if (typeof response === 'symbol') throw new Error('no response')
    return { sessionId: response.sessionId, count: response.responses[0]?.partitions.length ?? 0 }
  }
  return { environment, sessions, sendFetch }
}

describe('Fetch', () => {
  it('handles 500 partitions without yielding to the event loop', async () => {
    const { environment, sendFetch } = createFixture()
    expect((await sendFetch(500)).count).toBe(500)
    expect(environment.yieldCount).toBe(0)
  })

  it('does not respond while leadership is unconfirmed', async () => {
    const gate = deferred<void>()
    let confirmation: Promise<void> | null = gate.promise
    const { sendFetch } = createFixture({ ...STANDALONE_NETWORK, whenLeadershipFresh: () => confirmation })
    let hasResponded = false
    const pending = sendFetch(1).then(() => {
      hasResponded = true
    })
    await promisesSettled()
    expect(hasResponded).toBe(false)
    confirmation = null
    gate.resolve()
    await pending
  })

  it('yields to the event loop while it reads 10,000 partitions', async () => {
    const { environment, sendFetch } = createFixture()
    expect((await sendFetch(10_000)).count).toBe(10_000)
    expect(environment.yieldCount).toBeGreaterThan(10_000 / 64)
  })

  it('handles many partitions of a topic whose name is too long for V8 to hash', async () => {
    const { sendFetch } = createFixture()
    expect((await sendFetch(10_000, {}, 't'.repeat(20_000))).count).toBe(10_000)
  })

  it('quickly groups the partitions of many such topics', async () => {
    const topics = Array.from({ length: 64 }, (_, index) => ({
      topic: String(index % 63).padStart(32_000, 't'),
      topicId: ZERO_UUID,
      partitions: Array.from({ length: index < 63 ? 1 : 19_000 }, (_, offset) => ({
        ...defaultFetchRequestTopicPartition(),
        partition: index + offset,
      })),
    }))
    const start = process.cpuUsage()
    await createFixture().sendFetch(0, { topics })
    expect(process.cpuUsage(start).user / 1000).toBeLessThan(800)
  })

  it('opens and updates a session of many partitions', async () => {
    const { sessions, sendFetch } = createFixture()
    const { sessionId } = await sendFetch(1_000, { sessionEpoch: 0 })
    const { memoryBytes } = sessions
    expect((await sendFetch(1_000, { sessionId, sessionEpoch: 1 })).count).toBe(1_000)
    expect(sessions.memoryBytes).toBe(memoryBytes)
    await sendFetch(1_200, { sessionId, sessionEpoch: 2 })
    expect((await sendFetch(0, { sessionId, sessionEpoch: 3 })).count).toBe(1_200)
    expect(sessions.memoryBytes - memoryBytes).toBe((200 * (memoryBytes - 512)) / 1_000)
  })
})
