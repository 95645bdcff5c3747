import { expect, test } from 'vitest'
import { recordingLogger } from '../../../../test/support/fakes/recording-logger.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { batchProducerEpoch } from '../../../protocol/record-batch.ts'
import { decodeRecords } from '../../../protocol/records.ts'
import { OutputBuffer } from './output-buffer.ts'
import { type EffectTargets, type OutputProduceResult, OutputSender } from './output-sender.ts'

const TARGET = { topicId: 'target-topic-id!' as Uuid, partition: 0 }
const RETRIES_MS = 20_000

/**
 * Creates a sender with records 'a' and 'b' in its output buffer, and captures its batches and reports.
 * `acceptsReport` determines whether the state machine commits a report.
 */
function createFixture(
  acceptsReport: (reported: string) => boolean,
  results: OutputProduceResult[] = [],
  onReport: (reported: string, outputBuffer: OutputBuffer) => void = () => {},
  isDeleted: EffectTargets['isDeleted'] = async () => false,
) {
  const outputBuffer = new OutputBuffer()
  const records = ['a', 'b'].map((value) => ({ key: null, value: Buffer.from(value) }))
  outputBuffer.apply({ kind: 'effects', target: TARGET, firstSequence: 0, timestamp: 0, records })
  const environment = new ManualEnvironment()
  const sent: string[] = []
  const reported: string[] = []
  const { logger, lines } = recordingLogger('warn')
  const sender = new OutputSender({
    outputBuffer,
    environment,
    logger,
    batchBytesMax: 1_000,
    targets: {
      newProducerId: async () => 7,
      isDeleted,
      async deliver(_target, batch) {
        const values = decodeRecords(batch).map(({ value }) => String(value))
        sent.push(`${values.join('')} in epoch ${batchProducerEpoch(batch, 0)}`)
        return results.shift() ?? { kind: 'committed' }
      },
    },
    async submit({ kind }) {
      reported.push(kind)
      onReport(kind, outputBuffer)
      return acceptsReport(kind)
    },
  })
  sender.onCommitted({ target: TARGET, lastSequence: 1 })
  return { environment, sent, reported, lines }
}

async function advance(environment: ManualEnvironment, ms = RETRIES_MS): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 1_000) {
    await new Promise((resolve) => setImmediate(resolve))
    environment.advance(1_000)
  }
}

test('sends nothing until the producer ID is committed', async () => {
  let isCommitted = false
  const { environment, sent } = createFixture(
    () => isCommitted,
    [],
    (reported, outputBuffer) => {
      if (reported === 'producer') outputBuffer.apply({ kind: 'producer', producerId: 7 })
    },
  )
  await advance(environment)
  expect(sent).toEqual([])
  isCommitted = true
  await advance(environment)
  expect(sent).toEqual(['ab in epoch 0'])
})

test('retries reporting an acknowledgement until the state machine accepts it', async () => {
  let count = 0
  const { environment, sent, reported } = createFixture(
    (report) => report !== 'acknowledged' || ++count === 3,
  )
  await advance(environment)
  expect(sent.length).toBe(1)
  expect(reported).toEqual(['producer', 'acknowledged', 'acknowledged', 'acknowledged'])
  expect(environment.pendingTimers).toBe(0)
})

test.each([
  [false, 'acknowledged'],
  [true, 'topic-deleted'],
])('keeps sent records until a barrier shows whether their topic is deleted (%s)', async (result, report) => {
  let isDeleted: boolean | null = null
  const check = async (_: unknown, needsBarrier: boolean) => needsBarrier && isDeleted
  const { environment, sent, reported } = createFixture(() => true, [], undefined, check)
  await advance(environment)
  expect(reported).toEqual(['producer'])
  isDeleted = result
  await advance(environment)
  expect([sent.length, reported[1]]).toEqual([1, report])
})

test('retries reporting a deleted topic until the state machine accepts it, then stops sending', async () => {
  let count = 0
  const deletedResults: OutputProduceResult[] = [{ kind: 'topic-deleted' }, { kind: 'topic-deleted' }]
  const { environment, sent, reported } = createFixture(
    (report) => report !== 'topic-deleted' || ++count === 2,
    deletedResults,
    (report, outputBuffer) => {
      if (report === 'topic-deleted' && count === 1)
        outputBuffer.apply({ kind: 'topic-deleted', topicId: TARGET.topicId })
    },
  )
  await advance(environment)
  expect(reported).toEqual(['producer', 'topic-deleted', 'topic-deleted'])
  expect(sent.length).toBe(2)
  expect(environment.pendingTimers).toBe(0)
})

test('commits a new epoch before using it for a target that lost its producer state', async () => {
  let isCommitted = false
  const { environment, sent } = createFixture(
    (report) => report !== 'producer-state-lost' || isCommitted,
    [{ kind: 'out-of-order', lastSequence: null }],
    (reported, outputBuffer) => {
      const restart = reported === 'producer-state-lost' ? outputBuffer.epochBumpEvent(TARGET, -1) : null
      if (restart !== null) outputBuffer.apply(restart)
    },
  )
  await advance(environment)
  expect(sent).toEqual(['ab in epoch 0'])
  isCommitted = true
  await advance(environment)
  expect(sent).toEqual(['ab in epoch 0', 'ab in epoch 1'])
})

test('a target without producer state, such as a new replica, is not reported to have lost records', async () => {
  const { environment, lines } = createFixture(() => true, [{ kind: 'out-of-order', lastSequence: null }])
  await advance(environment)
  expect(lines).toEqual([expect.stringContaining('has no producer state')])
})
