import { expect, test } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchProducerEpoch } from '../../protocol/record-batch.ts'
import { decodeRecords } from '../../protocol/records.ts'
import { Outbox } from './outbox.ts'
import { type Delivery, Sender, type SenderReports } from './sender.ts'

const TARGET = { topicId: 'target-topic-id!' as Uuid, partition: 0 }
const RETRIES_MS = 20_000

/** A sender that owes its target 'a' and 'b', and what it has sent and told. `takes` says whether the machine takes note. */
function rig(
  takes: (told: keyof SenderReports) => boolean,
  answers: Delivery[] = [],
  onTold: (told: keyof SenderReports, outbox: Outbox) => void = () => {},
) {
  const outbox = new Outbox()
  const records = ['a', 'b'].map((value) => ({ key: null, value: Buffer.from(value) }))
  outbox.apply({ kind: 'effects', target: TARGET, firstSequence: 0, timestamp: 0, records })
  const environment = new ManualEnvironment()
  const sent: string[] = []
  const told: string[] = []
  const tell =
    (what: keyof SenderReports) =>
    async (..._facts: unknown[]) => {
      told.push(what)
      onTold(what, outbox)
      return takes(what)
    }
  const { logger, lines } = keptLog('warn')
  const sender = new Sender({
    outbox,
    environment,
    logger,
    batchBytesMax: 1_000,
    targets: {
      newProducerId: async () => 7,
      async deliver(_target, batch) {
        const values = decodeRecords(batch).map(({ value }) => String(value))
        sent.push(`${values.join('')} in epoch ${batchProducerEpoch(batch, 0)}`)
        return answers.shift() ?? { kind: 'committed' }
      },
    },
    reports: {
      producer: tell('producer'),
      answered: tell('answered'),
      forgotten: tell('forgotten'),
      gone: tell('gone'),
    },
  })
  sender.committed({ target: TARGET, lastSequence: 1 })
  return { environment, sent, told, lines }
}

async function pass(environment: ManualEnvironment, ms = RETRIES_MS): Promise<void> {
  for (let passed = 0; passed < ms; passed += 1_000) {
    await new Promise((resolve) => setImmediate(resolve))
    environment.advance(1_000)
  }
}

test('nothing is sent under a producer id that the machine has, but that may not be committed', async () => {
  let isCommitted = false
  const { environment, sent } = rig(
    () => isCommitted,
    [],
    (told, outbox) => {
      if (told === 'producer') outbox.apply({ kind: 'producer', producerId: 7 })
    },
  )
  await pass(environment)
  expect(sent).toEqual([])
  isCommitted = true
  await pass(environment)
  expect(sent).toEqual(['ab in epoch 0'])
})

test('a machine that takes no note of an answer is told again', async () => {
  let count = 0
  const { environment, sent, told } = rig((what) => what !== 'answered' || ++count === 3)
  await pass(environment)
  expect(sent.length).toBe(1)
  expect(told).toEqual(['producer', 'answered', 'answered', 'answered'])
  expect(environment.pendingTimers).toBe(0)
})

test('a machine that takes no note of the end of a topic is told again, and then nothing is sent there', async () => {
  let count = 0
  const gone: Delivery[] = [{ kind: 'gone' }, { kind: 'gone' }]
  const { environment, sent, told } = rig(
    (what) => what !== 'gone' || ++count === 2,
    gone,
    (what, outbox) => {
      if (what === 'gone' && count === 1) outbox.apply({ kind: 'gone', topicId: TARGET.topicId })
    },
  )
  await pass(environment)
  expect(told).toEqual(['producer', 'gone', 'gone'])
  expect(sent.length).toBe(2)
  expect(environment.pendingTimers).toBe(0)
})

test('a target that has forgotten the machine hears nothing of a new epoch before that is committed', async () => {
  let isCommitted = false
  const { environment, sent } = rig(
    (what) => what !== 'forgotten' || isCommitted,
    [{ kind: 'out-of-order', lastSequence: null }],
    (told, outbox) => {
      const restart = told === 'forgotten' ? outbox.restartOf(TARGET, -1) : null
      if (restart !== null) outbox.apply(restart)
    },
  )
  await pass(environment)
  expect(sent).toEqual(['ab in epoch 0'])
  isCommitted = true
  await pass(environment)
  expect(sent).toEqual(['ab in epoch 0', 'ab in epoch 1'])
})

test('a target without producer state, such as a new replica, is not reported to have lost records', async () => {
  const { environment, lines } = rig(() => true, [{ kind: 'out-of-order', lastSequence: null }])
  await pass(environment)
  expect(lines).toEqual([expect.stringContaining('has no producer state')])
})
