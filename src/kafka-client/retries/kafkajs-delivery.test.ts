import { expect, it } from 'vitest'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { KafkajsDelivery } from './kafkajs-delivery.ts'
import type { KafkajsBatch } from './kafkajs-types.ts'

/** A fake KafkaJS batch with offsets 5 and 6 that records the calls it receives. */
class FakeBatch implements KafkajsBatch {
  readonly calls: string[] = []
  readonly batch = {
    topic: 'orders',
    partition: 0,
    messages: ['5', '6'].map((offset) => ({ key: null, value: null, timestamp: '0', offset })),
  }
  resolveOffset = (offset: string): void => void this.calls.push(`done ${offset}`)
  heartbeat = async (): Promise<void> => {}
  commitOffsetsIfNecessary = async (): Promise<void> => {}
  pause = () => {
    this.calls.push('pause')
    return () => void this.calls.push('resume')
  }
}

it('releases the KafkaJS batch while a delivery is paused, and resumes with the next batch', async () => {
  const [first, second] = [new FakeBatch(), new FakeBatch()]
  const delivery = new KafkajsDelivery(first)
  const events: string[] = []
  void delivery.holdBatch(first).then(() => events.push('given back'))
  const resume = delivery.pause()
  await promisesSettled()
  void resume().then(() => events.push('goes on'))
  await promisesSettled()
  expect(events).toEqual(['given back'])
  void delivery.holdBatch(second).then(() => events.push('given back again'))
  await promisesSettled()
  expect(events).toEqual(['given back', 'goes on'])
  delivery.markProcessed(7)
  expect([first.calls, second.calls]).toEqual([['pause', 'resume', 'done 6'], []])
})

it('aborts a paused delivery on a rebalance and resolves no further offsets', async () => {
  const batch = new FakeBatch()
  const delivery = new KafkajsDelivery(batch)
  void delivery.holdBatch(batch)
  const resume = delivery.pause()
  delivery.revoke()
  await resume()
  delivery.markProcessed(6)
  expect(delivery.stopSignal.aborted).toBe(true)
  expect(batch.calls).toEqual(['pause', 'resume'])
})
