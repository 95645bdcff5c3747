import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import type { ConsumedRecord, OutgoingRecord } from '../record.ts'
import { toDeadLetterRecord, toRedriveRecord } from './dead-letter.ts'
import { restoreOriginalRecord, toRetryRecord } from './retry-record.ts'

const names = fc.constantFrom(
  'colour',
  'schedule-id',
  'deliver-at',
  'retry.attempts',
  'retry.kept.colour',
  'fired-at',
)
const headers = fc.array(
  fc.record({ key: names, value: fc.constantFrom(null, Buffer.from('red'), Buffer.from('7')) }),
  { maxLength: 5 },
)

function recordWith(list: ConsumedRecord['headers']): ConsumedRecord {
  const bytes = { key: null, value: Buffer.from('tea') }
  return {
    topic: 'a.b',
    partition: 3,
    offset: 17,
    timestampMs: 1_700_000_000_000,
    leaderEpoch: 2,
    headers: list,
    ...bytes,
  }
}

/** Converts a produced record to the form in which a consumer of `topic` receives it. */
function asConsumedFrom(
  topic: string,
  { key = null, value, headers: list = [] }: OutgoingRecord,
): ConsumedRecord {
  return { topic, partition: 0, offset: 0, timestampMs: 5, leaderEpoch: 2, key, value, headers: list }
}

it('restores the original record from a retry, whatever its headers', () => {
  fc.assert(
    fc.property(headers, (list) => {
      const record = recordWith(list)
      const sent = toRetryRecord(record, { attempts: 2, firstFailedMs: 1_000 }, 'late', 1_000)
      expect(restoreOriginalRecord(asConsumedFrom('g.retry', sent), 'g.retry')).toEqual({
        record,
        attempts: 2,
        firstFailedMs: 1_000,
      })
    }),
  )
})

it('ignores retry headers outside the retry topic', () => {
  const sent = toRetryRecord(recordWith([]), { attempts: 2, firstFailedMs: 1_000 }, 'late', null)
  const read = asConsumedFrom('orders', sent)
  expect(restoreOriginalRecord(read, 'g.retry')).toEqual({ record: read, attempts: 0, firstFailedMs: null })
})

it('a redrive restores the original record, resets its attempts and increments redrive-count', () => {
  const record = recordWith(['colour', 'deliver-at'].map((key) => ({ key, value: Buffer.from('red') })))
  const failure = {
    error: new Error('no'),
    group: 'g',
    retryTopic: 'g.retry',
    attempts: 4,
    firstFailedMs: 1_000,
  }
  let found = record
  for (const times of ['1', '2']) {
    const { topic, record: sent } = toRedriveRecord(
      asConsumedFrom('g.dlq', toDeadLetterRecord({ ...failure, record: found })),
      null,
    )!
    expect(topic).toBe('g.retry')
    const again = restoreOriginalRecord(asConsumedFrom(topic, sent), 'g.retry')
    expect(again).toEqual({
      record: {
        ...record,
        headers: [...record.headers, { key: 'redrive-count', value: Buffer.from(times) }],
      },
      attempts: 0,
      firstFailedMs: null,
    })
    found = again.record
  }
})

it('tolerates malformed numeric headers on retry and redrive', () => {
  const header = (name: string, text: string) => ({ key: name, value: Buffer.from(text) })
  const list = [
    header('retry.origin', 'orders/1/2'),
    header('retry.attempts', 'many'),
    header('retry.timestamp', 'yesterday'),
    header('retry.first-failed-at', 'long ago'),
  ]
  const found = restoreOriginalRecord({ ...recordWith(list), topic: 'billing.retry' }, 'billing.retry')
  expect(found).toMatchObject({
    attempts: 0,
    firstFailedMs: null,
    record: { offset: 2, timestampMs: 1_700_000_000_000 },
  })
  const letter = recordWith([header('__connect.errors.topic', 'orders'), header('redrive-count', 'some')])
  expect(toRedriveRecord(letter, null)?.record.headers).toEqual([header('redrive-count', '1')])
})
