import { expect, test } from 'vitest'
import { churnBufferPool, retainedBytes } from '../../../../test/support/checkers/retained-bytes.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { EffectsEvent } from '../adapter/adapter-event.ts'
import { OutputBuffer } from './output-buffer.ts'

const TARGET = { topicId: 'target-topic-id!' as Uuid, partition: 0 }

function effectsEvent(firstSequence: number, value: string): EffectsEvent {
  const records = [{ key: null, value: Buffer.from(value) }]
  return { kind: 'effects', target: TARGET, firstSequence, timestamp: 0, records }
}

test('a running checkpoint omits the remaining records for a topic that is deleted', () => {
  const outputBuffer = new OutputBuffer()
  for (const [sequence, value] of ['a', 'b', 'c'].entries()) outputBuffer.apply(effectsEvent(sequence, value))
  const checkpoint = outputBuffer.checkpoint()
  expect(checkpoint.next().value).toMatchObject({ kind: 'target' })
  expect(checkpoint.next().value).toEqual(effectsEvent(0, 'a'))
  outputBuffer.apply({ kind: 'topic-deleted', topicId: TARGET.topicId })
  expect([...checkpoint]).toEqual([])
  expect(outputBuffer.byteLength).toBe(0)
})

test('wraps wire sequence numbers to 0 after 2^31 - 1 and maps them back', () => {
  const outputBuffer = new OutputBuffer()
  const last = 2 ** 31 - 1
  outputBuffer.apply(effectsEvent(last, 'a'))
  outputBuffer.apply(effectsEvent(last + 1, 'b'))
  expect(outputBuffer.nextBatch(TARGET, last - 1, last, 1_000)).toMatchObject({ wireSequence: last })
  expect(outputBuffer.nextBatch(TARGET, last, last + 1, 1_000)).toMatchObject({ wireSequence: 0 })
  expect(outputBuffer.sequenceOf(TARGET, 0, last)).toBe(last + 1)
  expect(outputBuffer.sequenceOf(TARGET, last, last + 1)).toBe(last)
})

test('a backlog keeps no more memory alive than it is charged for', () => {
  const outputBuffer = new OutputBuffer()
  for (let sequence = 0; sequence < 1000; sequence++) {
    outputBuffer.apply({ ...effectsEvent(sequence, `value ${sequence}`), timestamp: sequence * 1000 })
    churnBufferPool()
  }
  const values = outputBuffer.nextBatch(TARGET, -1, 999, 1e9)!.records.map(({ value }) => value!)
  expect(values.map(String)).toEqual(Array.from({ length: 1000 }, (_, sequence) => `value ${sequence}`))
  expect(retainedBytes(values)).toBeLessThan(outputBuffer.byteLength)
})
