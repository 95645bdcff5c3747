import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { deferred, nextTurn, promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { toConnectionError } from '../connection/socket.ts'
import type { ConsumedRecord } from '../record.ts'
import { DeliveryProcessor } from './delivery-processor.ts'
import type { Handler } from './handler.ts'
import { truncatedErrorMessage } from './retry-record.ts'

/** Creates one record per key in a single partition, starting at offset 10. */
function recordsWith(keys: readonly (string | null)[]): ConsumedRecord[] {
  return keys.map((key, index) => ({
    topic: 'orders',
    partition: 0,
    offset: 10 + index,
    timestampMs: 0,
    leaderEpoch: 0,
    key: key === null ? null : Buffer.from(key),
    value: null,
    headers: [],
  }))
}

function failTemporarily(): never {
  throw new Error('not now')
}

function failPermanently(): never {
  throw Object.assign(new Error('no such thing'), { retriable: false })
}

/** Runs a `DeliveryProcessor` on a manual clock and records the outcomes. */
class Fixture {
  readonly environment = new ManualEnvironment()
  ending = new AbortController()
  readonly deadLettered: number[] = []
  readonly waiting: number[] = []
  readonly reasons: string[] = []
  /** Simulates the write that schedules a retry. Tests replace it to inject failures. */
  writeRetry = async (): Promise<void> => {}
  /** Simulates the write to the dead-letter topic. Tests replace it to inject failures. */
  bury = async (): Promise<void> => {}
  doneBefore = 10
  isFinished = false
  readonly #work: DeliveryProcessor

  constructor(handler: Handler, order: 'none' | 'key', concurrency = 1) {
    this.#work = new DeliveryProcessor({
      handler,
      order,
      concurrency,
      delays: (failures) => (failures < 3 ? 1_000 : null),
      failureSink: {
        retryLater: async ({ record }, error) => {
          this.reasons.push(truncatedErrorMessage(error))
          await this.writeRetry()
          this.waiting.push(record.offset)
        },
        deadLetter: async ({ record }) => {
          await this.bury()
          this.deadLettered.push(record.offset)
        },
      },
      retryTopic: 'billing.retry',
      environment: this.environment,
      logger: silentLogger,
    })
  }

  async begin(records: readonly ConsumedRecord[]): Promise<void> {
    const done = (offset: number): void => {
      this.doneBefore = offset
    }
    void this.#work.run({ records, stopSignal: this.ending.signal, markProcessed: done }).then(() => {
      this.isFinished = true
    })
    await promisesSettled()
  }

  async advance(ms: number): Promise<void> {
    this.environment.advance(ms)
    await promisesSettled()
  }
}

it('preserves per-key order under any pattern of failures', async () => {
  const failures = fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c', null), fc.nat(4)), {
    minLength: 1,
    maxLength: 30,
  })
  await fc.assert(
    fc.asyncProperty(failures, fc.integer({ min: 1, max: 5 }), async (plan, concurrency) => {
      const calls: [key: string, offset: number][] = []
      let running = 0
      const fixture = new Fixture(
        async ({ key, offset }, { attempt }) => {
          expect(++running).toBeLessThanOrEqual(concurrency)
          if (key !== null) calls.push([String(key), offset])
          await Promise.resolve()
          running--
          if (attempt <= plan[offset - 10]![1]) throw new Error('not now')
        },
        'key',
        concurrency,
      )
      await fixture.begin(recordsWith(plan.map(([key]) => key)))
      for (let round = 0; !fixture.isFinished && round < 200; round++) await fixture.advance(1_000)
      expect(fixture.doneBefore).toBe(10 + plan.length)
      for (const key of ['a', 'b', 'c']) {
        const offsets = calls.filter(([one]) => one === key).map(([, offset]) => offset)
        expect(offsets).toEqual(offsets.toSorted((one, other) => one - other))
      }
      const exhausted = plan.flatMap(([, count], index) => (count >= 3 ? [10 + index] : []))
      expect(fixture.deadLettered.toSorted((one, other) => one - other)).toEqual(exhausted)
      expect(fixture.waiting).toEqual([])
    }),
  )
})

it('handles other keys while a record awaits a retry, without committing past it', async () => {
  const seen: number[] = []
  const fixture = new Fixture(({ offset }) => {
    seen.push(offset)
    if (offset === 11) throw new Error('not now')
  }, 'key')
  await fixture.begin(recordsWith(['a', 'b', 'a', 'b']))
  expect(seen).toEqual([10, 12, 11])
  expect(fixture.doneBefore).toBe(11)
  expect(fixture.isFinished).toBe(false)
})

it('starts no new handlers after an abort, and gives running ones ten seconds', async () => {
  const signals: AbortSignal[] = []
  const fixture = new Fixture((_record, { signal }) => {
    signals.push(signal)
    return new Promise(() => {})
  }, 'none')
  await fixture.begin(recordsWith([null, null]))
  fixture.ending.abort()
  await fixture.advance(0)
  await fixture.advance(9_999)
  expect([fixture.isFinished, signals[0]!.aborted]).toEqual([false, false])
  await fixture.advance(1)
  expect([fixture.isFinished, signals[0]!.aborted]).toEqual([true, true])
  expect(signals).toHaveLength(1)
  expect(fixture.doneBefore).toBe(10)
})

it('dead-letters a record immediately on a non-retriable error', async () => {
  const fixture = new Fixture(failPermanently, 'none')
  await fixture.begin(recordsWith([null]))
  expect(fixture.deadLettered).toEqual([10])
  expect(fixture.doneBefore).toBe(11)
})

it('does not let a hung handler block later deliveries', async () => {
  const seen: number[] = []
  const fixture = new Fixture(({ offset }) => {
    seen.push(offset)
    return seen.length === 1 ? new Promise(() => {}) : undefined
  }, 'none')
  await fixture.begin(recordsWith([null, null]))
  fixture.ending.abort()
  await fixture.advance(0)
  await fixture.advance(10_000)
  expect([seen, fixture.isFinished]).toEqual([[10], true])
  fixture.ending = new AbortController()
  await fixture.begin(recordsWith([null, null]))
  expect(seen).toEqual([10, 10, 11])
})

it('holds back commits, but not other handlers, while dead-letter writes fail', async () => {
  const seen: number[] = []
  const fixture = new Fixture(({ offset }) => {
    seen.push(offset)
    if (offset === 10) throw Object.assign(new Error('no such thing'), { retriable: false })
  }, 'none')
  fixture.bury = () => Promise.reject(new Error('no broker'))
  await fixture.begin(recordsWith([null, null, null]))
  expect(seen).toEqual([10, 11, 12])
  expect([fixture.doneBefore, fixture.isFinished]).toEqual([10, false])
  fixture.bury = async () => {}
  await fixture.advance(1_000)
  expect([fixture.doneBefore, fixture.isFinished]).toEqual([13, true])
})

it('dead-letters a record that the delay topic rejects', async () => {
  const fixture = new Fixture(failTemporarily, 'none')
  fixture.writeRetry = () =>
    Promise.reject(Object.assign(new Error('too large to wait'), { retriable: false }))
  await fixture.begin(recordsWith([null]))
  expect([fixture.deadLettered, fixture.doneBefore, fixture.isFinished]).toEqual([[10], 11, true])
})

it('does not commit a dead letter whose write completes after the delivery has ended', async () => {
  const written = deferred<void>()
  const fixture = new Fixture(failPermanently, 'none')
  fixture.bury = () => written.promise
  await fixture.begin(recordsWith([null]))
  fixture.ending.abort()
  await fixture.advance(0)
  await fixture.advance(10_000)
  expect(fixture.isFinished).toBe(true)
  written.resolve()
  await fixture.advance(0)
  expect(fixture.doneBefore).toBe(10)
})

it('retries a record whatever value the handler throws', async () => {
  const thrown = [Object.create(null), undefined, Object.assign(new Error(), { message: { code: 7 } })]
  const fixture = new Fixture(({ offset }) => {
    throw thrown[offset - 10]
  }, 'none')
  await fixture.begin(recordsWith([null, null, null]))
  expect([fixture.waiting, fixture.doneBefore]).toEqual([[10, 11, 12], 13])
  expect(fixture.reasons).toEqual(['{}', 'undefined', '{"code":7}'])
})

it('causes no MaxListenersExceededWarning when many records await retries', async () => {
  const warnings: Error[] = []
  const warn = (warning: Error): void => void warnings.push(warning)
  process.on('warning', warn)
  const fixture = new Fixture(failTemporarily, 'key')
  await fixture.begin(recordsWith(Array.from({ length: 30 }, () => null)))
  await nextTurn()
  process.off('warning', warn)
  expect(warnings).toEqual([])
})

it.each(['ECONNREFUSED', 'CERT_HAS_EXPIRED'])(
  'retries the delay topic after %s, and commits nothing if stopped first',
  async (code) => {
    const fixture = new Fixture(failTemporarily, 'none')
    const cause = Object.assign(new Error(), { code })
    fixture.writeRetry = () =>
      Promise.reject(toConnectionError({ host: 'a', port: 1 }, cause, { sent: false }))
    await fixture.begin(recordsWith([null]))
    fixture.ending.abort()
    await fixture.advance(0)
    expect([fixture.deadLettered, fixture.doneBefore, fixture.isFinished]).toEqual([[], 10, true])
  },
)
