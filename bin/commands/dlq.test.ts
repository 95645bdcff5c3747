import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { manual } from '../../test/support/turns.ts'
import { Pacer } from '../pacer.ts'

let broker: MemoryBroker
beforeEach(async () => {
  broker = await MemoryBroker.start()
  await say('topic create orders billing.retry billing.dlq connect-errors orders.DLT notes')
})
afterEach(() => broker.stop())

function say(line: string, ...input: readonly object[]) {
  return sayTo(broker.port, line, { input: input.map((record) => `${JSON.stringify(record)}\n`) })
}

/** A dead letter as the consumer with retries writes it. */
function letter(value: string, reason: string, offset: number) {
  return {
    key: 'a',
    value,
    headers: {
      colour: 'red',
      '__connect.errors.topic': 'orders',
      '__connect.errors.partition': '0',
      '__connect.errors.offset': String(offset),
      '__connect.errors.exception.message': reason,
      'retry.topic': 'billing.retry',
      'retry.timestamp': '1700000000000',
      'retry.attempts': '4',
    },
  }
}

/** A dead letter as Spring writes it: numbers are bytes. */
const OF_SPRING = {
  value: 'tea',
  headers: {
    'kafka_dlt-original-topic': 'orders',
    'kafka_dlt-original-partition': { base64: Buffer.from([0, 0, 0, 7]).toString('base64') },
    'kafka_dlt-original-offset': { base64: Buffer.from([0, 0, 0, 0, 0, 0, 1, 2]).toString('base64') },
    'kafka_dlt-exception-message': 'no bean',
    'kafka_dlt-exception-fqcn': 'java.lang.IllegalStateException',
  },
}

async function valuesIn(topic: string): Promise<unknown[]> {
  return jsonOf(await say(`consume ${topic} --exit-at-end --json`)).map(
    (record) => (record as { value: string }).value,
  )
}

describe('dlq list', () => {
  it('finds dead-letter topics by their names, and by what is in them', async () => {
    await say(
      'produce billing.dlq --from-json',
      letter('1', 'timeout', 1),
      letter('2', 'timeout', 2),
      letter('3', 'no', 3),
    )
    await say('produce connect-errors --from-json', {
      value: 'x',
      headers: { '__connect.errors.topic': 'orders' },
    })
    await say('produce notes --from-json', { value: 'x', headers: { colour: 'red' } })
    const newest = expect.stringMatching(/^20\d\d-/)
    expect(jsonOf(await say('dlq list --json'))).toEqual([
      {
        topic: 'billing.dlq',
        records: 3,
        pending: 3,
        newest,
        reasons: [
          { reason: 'timeout', count: 2 },
          { reason: 'no', count: 1 },
        ],
      },
      { topic: 'connect-errors', records: 1, pending: 1, newest, reasons: [] },
      { topic: 'orders.DLT', records: 0, pending: 0, newest: null, reasons: [] },
    ])
    expect((await say('dlq list')).lines[1]).toMatch(/^billing\.dlq +3 +3 +20\S+Z +timeout$/)
  })
})

describe('dlq show', () => {
  it('tells where records come from, also of those that Spring wrote', async () => {
    await say('produce orders.DLT --from-json', OF_SPRING)
    const { lines } = await say('dlq show orders.DLT')
    expect(lines[1]).toMatch(/^0\/0 +20\S+Z +orders\/7\/258 +no bean +- +tea$/)
    expect(jsonOf(await say('dlq show orders.DLT --json'))).toMatchObject([
      {
        value: 'tea',
        origin: { topic: 'orders', partition: 7, offset: 258, reason: 'no bean', redrives: 0 },
      },
    ])
  })

  it('shows the newest, so many as are asked for', async () => {
    await say(
      'produce billing.dlq --from-json',
      letter('1', 'no', 1),
      letter('2', 'no', 2),
      letter('3', 'no', 3),
    )
    expect(jsonOf(await say('dlq show billing.dlq --count 2 --json'))).toMatchObject([
      { value: '2' },
      { value: '3' },
    ])
  })
})

describe('dlq redrive', () => {
  it('writes each record back to its group once, however often it is run', async () => {
    await say('produce billing.dlq --from-json', letter('1', 'no', 1), letter('2', 'no', 2))
    expect(await say('dlq redrive billing.dlq --dry-run')).toMatchObject({
      exitCode: 0,
      notes: ['would send 2 records to billing.retry'],
    })
    expect(await say('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 2 records to billing.retry'] })
    expect(await say('dlq redrive billing.dlq')).toMatchObject({
      notes: ['no records to redrive from billing.dlq'],
    })
    await say('produce billing.dlq --from-json', letter('3', 'no', 3))
    expect(await say('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 1 record to billing.retry'] })
    expect(await valuesIn('billing.retry')).toEqual(['1', '2', '3'])
    expect(jsonOf(await say('dlq list --json'))).toMatchObject([{ records: 3, pending: 0 }, {}])
  })

  it('writes back those of one reason, and the others later', async () => {
    const reasons = ['timeout', 'no', 'timeout', 'no', 'timeout']
    await say(
      'produce billing.dlq --from-json',
      ...reasons.map((reason, index) => letter(String(index), reason, index)),
    )
    await say('dlq redrive billing.dlq --reason timeout')
    expect(await valuesIn('billing.retry')).toEqual(['0', '2', '4'])
    expect(jsonOf(await say('dlq list --json'))).toMatchObject([{ records: 5, pending: 2 }, {}])
    await say('dlq redrive billing.dlq')
    expect(await valuesIn('billing.retry')).toEqual(['0', '2', '4', '1', '3'])
  })

  it('writes those of others to the topic where they were, without what tells of the failure', async () => {
    await say('produce orders.DLT --from-json', {
      ...OF_SPRING,
      headers: { ...OF_SPRING.headers, colour: 'red' },
    })
    await say('dlq redrive orders.DLT')
    expect(jsonOf(await say('consume orders --exit-at-end --json'))).toMatchObject([
      {
        value: 'tea',
        headers: [
          { key: 'colour', value: 'red' },
          { key: 'redrive-count', value: '1' },
        ],
      },
    ])
  })

  it('says one thing where the records of a topic are no dead letters', async () => {
    await say('produce orders --from-json', { value: 'x' }, { value: 'y' })
    const { exitCode, notes } = await say('dlq redrive orders')
    expect([exitCode, notes]).toEqual([
      1,
      [expect.stringContaining('skipped 2 records in orders with no header that names the source topic')],
    ])
  })

  it('wants a topic for what does not say where it comes from, and keeps it until then', async () => {
    await say('produce orders.DLT --from-json', { value: 'x' })
    const { exitCode, notes } = await say('dlq redrive orders.DLT')
    expect([exitCode, notes.at(-1)]).toEqual([1, expect.stringContaining('choose a destination with --to')])
    await say('dlq redrive orders.DLT --to notes')
    expect(await valuesIn('notes')).toEqual(['x'])
  })

  it('is ended by another run, and each record goes once', async () => {
    await say('produce billing.dlq --from-json', letter('1', 'no', 1), letter('2', 'no', 2))
    // Hold the first run before its second record until the second run has finished.
    const pause = manual<void>()
    const turn = vi.spyOn(Pacer.prototype, 'turn').mockResolvedValueOnce().mockReturnValueOnce(pause.promise)
    onTestFinished(() => turn.mockRestore())
    const first = say('dlq redrive billing.dlq --rate 1')
    while ((await valuesIn('billing.retry')).length === 0);
    expect(await say('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 1 record to billing.retry'] })
    pause.resolve()
    const { exitCode, notes } = await first
    expect([exitCode, notes.at(-1)]).toEqual([
      1,
      expect.stringContaining('the redrive of billing.dlq was interrupted because another redrive started'),
    ])
    expect(await valuesIn('billing.retry')).toEqual(['1', '2'])
  })

  it('writes none of those that go together where one of them cannot be written', async () => {
    await say('topic create small --config max.message.bytes=300')
    await say('produce billing.dlq --from-json', letter('1', 'no', 1), letter('x'.repeat(1_000), 'no', 2))
    const { exitCode, notes } = await say('dlq redrive billing.dlq --to small')
    expect([exitCode, notes.at(-1)]).toEqual([1, expect.stringContaining('MESSAGE_TOO_LARGE')])
    expect(await valuesIn('small')).toEqual([])
    await say('dlq redrive billing.dlq')
    expect(await valuesIn('billing.retry')).toHaveLength(2)
  })
})
