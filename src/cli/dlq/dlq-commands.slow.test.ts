import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { deferred } from '../../../test/support/runtime/wait.ts'
import { RateThrottle } from '../../base/rate-throttle.ts'

let broker: MemoryBroker
beforeEach(async () => {
  broker = await MemoryBroker.start()
  await cli('topic create orders billing.retry billing.dlq connect-errors orders.DLT notes')
})
afterEach(() => broker.stop())

function cli(line: string, ...input: readonly object[]) {
  return runCli(broker.port, line, { input: input.map((record) => `${JSON.stringify(record)}\n`) })
}

/** Builds a dead letter in the format of Millrace's retrying consumer. */
function deadLetter(value: string, reason: string, offset: number) {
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

/** A dead letter in the format of Spring Kafka, which encodes numbers in binary. */
const SPRING_DEAD_LETTER = {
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
  return jsonOf(await cli(`consume ${topic} --exit-at-end --json`)).map(
    (record) => (record as { value: string }).value,
  )
}

describe('dlq list', () => {
  it('detects dead-letter topics by name and by record headers', async () => {
    await cli(
      'produce billing.dlq --from-json',
      deadLetter('1', 'timeout', 1),
      deadLetter('2', 'timeout', 2),
      deadLetter('3', 'no', 3),
    )
    await cli('produce connect-errors --from-json', {
      value: 'x',
      headers: { '__connect.errors.topic': 'orders' },
    })
    await cli('produce notes --from-json', { value: 'x', headers: { colour: 'red' } })
    const newest = expect.any(Number)
    expect(jsonOf(await cli('dlq list --json'))).toEqual([
      {
        name: 'billing.dlq',
        records: 3,
        pending: 3,
        newest_timestamp: newest,
        reasons: [
          { reason: 'timeout', count: 2 },
          { reason: 'no', count: 1 },
        ],
      },
      { name: 'connect-errors', records: 1, pending: 1, newest_timestamp: newest, reasons: [] },
      { name: 'orders.DLT', records: 0, pending: 0, newest_timestamp: null, reasons: [] },
    ])
    expect((await cli('dlq list')).lines[1]).toMatch(/^billing\.dlq +3 +3 +20\S+Z +timeout$/)
  })
})

describe('dlq describe', () => {
  it('shows the origin of a Spring Kafka dead letter', async () => {
    await cli('produce orders.DLT --from-json', SPRING_DEAD_LETTER)
    const { lines } = await cli('dlq describe orders.DLT')
    expect(lines[1]).toMatch(/^0\/0 +20\S+Z +orders\/7\/258 +no bean +- +tea$/)
    expect(jsonOf(await cli('dlq describe orders.DLT --json'))).toMatchObject([
      {
        value: 'tea',
        origin: { topic: 'orders', partition: 7, offset: 258, reason: 'no bean', redrives: 0 },
      },
    ])
  })

  it('shortens a long value in the table', async () => {
    await cli('produce billing.dlq --from-json', deadLetter('x'.repeat(5_000), 'no', 1))
    expect((await cli('dlq describe billing.dlq')).lines[1]).toMatch(/ x{1024}…$/)
  })

  it('shows the newest --count records', async () => {
    await cli(
      'produce billing.dlq --from-json',
      deadLetter('1', 'no', 1),
      deadLetter('2', 'no', 2),
      deadLetter('3', 'no', 3),
    )
    expect(jsonOf(await cli('dlq describe billing.dlq --count 2 --json'))).toMatchObject([
      { value: '2' },
      { value: '3' },
    ])
  })
})

describe('dlq redrive', () => {
  it('sends each record to its retry topic exactly once across runs', async () => {
    await cli('produce billing.dlq --from-json', deadLetter('1', 'no', 1), deadLetter('2', 'no', 2))
    expect(await cli('dlq redrive billing.dlq --dry-run')).toMatchObject({
      exitCode: 0,
      notes: ['would send 2 records to billing.retry'],
    })
    expect(await cli('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 2 records to billing.retry'] })
    expect(await cli('dlq redrive billing.dlq')).toMatchObject({
      notes: ['no records to redrive from billing.dlq'],
    })
    await cli('produce billing.dlq --from-json', deadLetter('3', 'no', 3))
    expect(await cli('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 1 record to billing.retry'] })
    expect(await valuesIn('billing.retry')).toEqual(['1', '2', '3'])
    expect(jsonOf(await cli('dlq list --json'))).toMatchObject([{ records: 3, pending: 0 }, {}])
  })

  it.each([
    ['--reason=', 2],
    ['--record 0/0 --record 0/1', 3],
    ['--record 7/0', 3],
  ])('sends nothing for the selection %s', async (selection, exitCode) => {
    await cli('produce billing.dlq --from-json', deadLetter('1', 'no', 1))
    expect(await cli(`dlq redrive billing.dlq ${selection}`)).toMatchObject({ exitCode })
    expect(await valuesIn('billing.retry')).toEqual([])
  })

  it('leaves the records for other destinations pending with --only-to', async () => {
    await cli('produce billing.dlq --from-json', SPRING_DEAD_LETTER, deadLetter('1', 'no', 1))
    expect((await cli('dlq redrive billing.dlq --only-to billing.retry')).exitCode).toBe(0)
    expect(await valuesIn('orders')).toEqual([])
    await cli('dlq redrive billing.dlq --only-to orders')
    expect([await valuesIn('orders'), await valuesIn('billing.retry')]).toEqual([['tea'], ['1']])
  })

  it('redrives the records that match --reason, and the rest in a later run', async () => {
    const reasons = ['timeout', 'no', 'timeout', 'no', 'timeout']
    await cli(
      'produce billing.dlq --from-json',
      ...reasons.map((reason, index) => deadLetter(String(index), reason, index)),
    )
    await cli('dlq redrive billing.dlq --reason timeout')
    expect(await valuesIn('billing.retry')).toEqual(['0', '2', '4'])
    expect(jsonOf(await cli('dlq list --json'))).toMatchObject([{ records: 5, pending: 2 }, {}])
    await cli('dlq redrive billing.dlq')
    expect(await valuesIn('billing.retry')).toEqual(['0', '2', '4', '1', '3'])
  })

  it('sends a third-party dead letter to its source topic without the error headers', async () => {
    await cli('produce orders.DLT --from-json', {
      ...SPRING_DEAD_LETTER,
      headers: { ...SPRING_DEAD_LETTER.headers, colour: 'red' },
    })
    await cli('dlq redrive orders.DLT')
    expect(jsonOf(await cli('consume orders --exit-at-end --json'))).toMatchObject([
      {
        value: 'tea',
        headers: [
          { key: 'colour', value: 'red' },
          { key: 'redrive-count', value: '1' },
        ],
      },
    ])
  })

  it('writes to a topic that only a header names after --only-to confirms it', async () => {
    await cli('produce billing.dlq --from-json', {
      value: 'x',
      headers: { '__connect.errors.topic': 'notes' },
    })
    const { exitCode, notes } = await cli('dlq redrive billing.dlq')
    expect([exitCode, notes]).toEqual([1, [expect.stringContaining('skipped 1 record for notes')]])
    expect(await valuesIn('notes')).toEqual([])
    await cli('dlq redrive billing.dlq --only-to notes')
    expect(await valuesIn('notes')).toEqual(['x'])
  })

  it("does not trust a topic that only shares the consumer group's name", async () => {
    await cli('topic create billing')
    await cli('produce billing.dlq --from-json', {
      value: 'x',
      headers: { '__connect.errors.topic': 'billing' },
    })
    expect((await cli('dlq redrive billing.dlq')).exitCode).toBe(1)
    expect(await valuesIn('billing')).toEqual([])
  })

  it('prints a single error if the records are not dead letters', async () => {
    await cli('produce orders --from-json', { value: 'x' }, { value: 'y' })
    const { exitCode, notes } = await cli('dlq redrive orders')
    expect([exitCode, notes]).toEqual([
      1,
      [expect.stringContaining('skipped 2 records in orders with no header that names the source topic')],
    ])
  })

  it('keeps a record without a source topic pending until --to is passed', async () => {
    await cli('produce orders.DLT --from-json', { value: 'x' })
    const { exitCode, notes } = await cli('dlq redrive orders.DLT')
    expect([exitCode, notes.at(-1)]).toEqual([1, expect.stringContaining('choose a destination with --to')])
    await cli('dlq redrive orders.DLT --to notes')
    expect(await valuesIn('notes')).toEqual(['x'])
  })

  it('is fenced by a concurrent redrive, without duplicating records', async () => {
    await cli('produce billing.dlq --from-json', deadLetter('1', 'no', 1), deadLetter('2', 'no', 2))
    // Hold the first run before its second record until the second run has finished.
    const pause = deferred<void>()
    const throttleSpy = vi
      .spyOn(RateThrottle.prototype, 'acquire')
      .mockResolvedValueOnce()
      .mockReturnValueOnce(pause.promise)
    onTestFinished(() => throttleSpy.mockRestore())
    const first = cli('dlq redrive billing.dlq --rate 1')
    while ((await valuesIn('billing.retry')).length === 0);
    expect(await cli('dlq redrive billing.dlq')).toMatchObject({ notes: ['sent 1 record to billing.retry'] })
    pause.resolve()
    const { exitCode, notes } = await first
    expect([exitCode, notes.at(-1)]).toEqual([
      1,
      expect.stringContaining('the redrive of billing.dlq was interrupted because another redrive started'),
    ])
    expect(await valuesIn('billing.retry')).toEqual(['1', '2'])
  })

  it('aborts the whole transaction if one record cannot be produced', async () => {
    await cli('topic create small --config max.message.bytes=300')
    await cli(
      'produce billing.dlq --from-json',
      deadLetter('1', 'no', 1),
      deadLetter('x'.repeat(1_000), 'no', 2),
    )
    const { exitCode, notes } = await cli('dlq redrive billing.dlq --to small')
    expect([exitCode, notes.at(-1)]).toEqual([1, expect.stringContaining('MESSAGE_TOO_LARGE')])
    expect(await valuesIn('small')).toEqual([])
    await cli('dlq redrive billing.dlq')
    expect(await valuesIn('billing.retry')).toHaveLength(2)
  })
})
