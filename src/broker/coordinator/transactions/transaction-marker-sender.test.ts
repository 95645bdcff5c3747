import { describe, expect, it } from 'vitest'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { type TransactionMarker, TransactionMarkerSender } from './transaction-marker-sender.ts'
import type { CompletionEffect } from './transaction-types.ts'

const EFFECT: CompletionEffect = {
  transactionalId: 't',
  producerId: 7,
  producerEpoch: 3,
  isCommit: true,
  partitions: [
    { topic: 'a', partitions: [0, 1] },
    { topic: 'b', partitions: [5] },
  ],
  clientVersion: 2,
}

/** Creates a marker sender. Each partition returns its entries in `errors` in order, and then NONE. */
function createFixture(errors: Record<string, ErrorName[]> = {}) {
  const environment = new ManualEnvironment()
  const written: string[] = []
  const markers: TransactionMarker[] = []
  const finished: CompletionEffect[] = []
  const sender = new TransactionMarkerSender({
    environment,
    logger: silentLogger,
    coordinatorEpoch: 4,
    topics: { idOf: () => null, passBarrier: async () => true },
    targets: {
      async write(topic, partition, marker) {
        written.push(`${topic}-${partition}`)
        markers.push(marker)
        return errors[`${topic}-${partition}`]?.shift() ?? 'NONE'
      },
    },
    onMarkersWritten: async (effect) => finished.push(effect) > 0,
  })
  return { environment, sender, written, markers, finished }
}

describe('TransactionMarkerSender', () => {
  it('writes the marker to every partition and then reports completion', async () => {
    const { sender, written, markers, finished } = createFixture()
    sender.send(EFFECT)
    await promisesSettled()
    expect(written).toEqual(['a-0', 'a-1', 'b-5'])
    expect(markers[0]).toEqual({
      producerId: 7,
      producerEpoch: 3,
      coordinatorEpoch: 4,
      isCommit: true,
      transactionVersion: 2,
    })
    expect(finished).toEqual([EFFECT])
  })

  it('retries only the failed partitions until they succeed', async () => {
    const { environment, sender, written, finished } = createFixture({
      'a-1': ['NOT_LEADER_OR_FOLLOWER', 'REQUEST_TIMED_OUT'],
    })
    sender.send(EFFECT)
    await promisesSettled()
    expect([written.length, finished.length]).toEqual([3, 0])
    for (let times = 0; times < 2; times++) {
      environment.advance(100)
      await promisesSettled()
    }
    expect(written.slice(3)).toEqual(['a-1', 'a-1'])
    expect(finished).toEqual([EFFECT])
  })

  it('skips partitions that are deleted or have a newer producer or coordinator epoch', async () => {
    const { sender, finished } = createFixture({
      'a-0': ['UNKNOWN_TOPIC_OR_PARTITION'],
      'a-1': ['INVALID_PRODUCER_EPOCH'],
      'b-5': ['TRANSACTION_COORDINATOR_FENCED'],
    })
    sender.send(EFFECT)
    await promisesSettled()
    expect(finished).toEqual([EFFECT])
  })

  it('completes a transaction without partitions immediately', async () => {
    const { sender, finished } = createFixture()
    sender.send({ ...EFFECT, partitions: [] })
    await promisesSettled()
    expect(finished.length).toBe(1)
  })

  it('stops retrying when the coordinator loses leadership', async () => {
    const { environment, sender, written, finished } = createFixture({ 'b-5': ['COORDINATOR_NOT_AVAILABLE'] })
    sender.send(EFFECT)
    await promisesSettled()
    sender.close()
    environment.advance(1000)
    await promisesSettled()
    expect([written.length, finished.length, environment.pendingTimers]).toEqual([3, 0, 0])
  })
})
