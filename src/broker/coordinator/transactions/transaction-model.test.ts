import { describe, expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { TransactionFixture } from '../../../../test/support/fixtures/transaction-fixture.ts'
import { isPrepared, PRODUCER_EPOCH_MAX } from './transitions.ts'

type Step =
  | { readonly kind: 'take-over' | 'go-on' | 'complete' | 'restart' }
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'add'; readonly partition: number; readonly clientVersion: number }
  | {
      readonly kind: 'end'
      readonly isCommit: boolean
      readonly clientVersion: number
      readonly back: number
    }

const clientVersion = fc.constantFrom(0, 2)
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constantFrom('take-over', 'go-on', 'complete', 'complete', 'restart') }),
  fc.record({ kind: fc.constant('wait'), ms: fc.integer({ min: 1, max: 4000 }) }),
  fc.record({ kind: fc.constant('add'), partition: fc.nat(3), clientVersion }),
  fc.record({ kind: fc.constant('end'), isCommit: fc.boolean(), clientVersion, back: fc.nat(1) }),
)

/**
 * Checks that the stored state is consistent and that a prepared transaction has exactly one pending
 * completion.
 */
function checkInvariants(fixture: TransactionFixture): void {
  const record = fixture.machine.records.get('t')
  if (record === undefined) return
  expect(fixture.effects.length).toBe(isPrepared(record) ? 1 : 0)
  expect(record.producerEpoch).toBeLessThanOrEqual(PRODUCER_EPOCH_MAX + 1)
  if (record.state === 'Ongoing' || isPrepared(record)) expect(record.startedMs).toBeGreaterThan(0)
  if (record.state === 'Ongoing') expect(record.partitions.length).toBeGreaterThan(0)
  if (record.state === 'Empty' || record.state.startsWith('Complete')) expect(record.partitions).toEqual([])
}

describe('random requests for one transactional ID', () => {
  it('never decrease the epoch, never report an abort as a commit, and replay to the same state', async () => {
    await fc.assert(
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      fc.asyncProperty(fc.array(stepArbitrary, { maxLength: 40 }), async (steps) => {
        let fixture = await TransactionFixture.start({ timeoutCheckMs: 1000 })
        let producer = { producerId: 1, producerEpoch: 0 }
        let epochBefore = -1
        for (const action of steps) {
          switch (action.kind) {
            case 'take-over':
            case 'go-on': {
              const response = fixture.init(action.kind === 'go-on' ? producer : null, 5000)
              while (fixture.effects.length > 0) await fixture.complete()
              const { error, producerId, producerEpoch } = await response
              if (error === 'NONE') producer = { producerId, producerEpoch }
              break
            }
            case 'complete':
              if (fixture.effects.length > 0) await fixture.complete()
              break
            case 'restart': {
              const { records } = fixture.machine
              fixture = await fixture.restart({ timeoutCheckMs: 1000 })
              expect(fixture.machine.records).toEqual(records)
              break
            }
            case 'wait':
              fixture.environment.advance(action.ms)
              break
            case 'add': {
              const partitions = [{ topic: 'a', partitions: [action.partition] }]
              const response = fixture.add(producer, partitions, action.clientVersion)
              if (fixture.effects.length > 0) await fixture.complete()
              await response
              break
            }
            case 'end': {
              const epoch = Math.max(0, producer.producerEpoch - action.back)
              const before = fixture.machine.records.get('t')
              const ended = await fixture.end(
                { ...producer, producerEpoch: epoch },
                action.isCommit,
                action.clientVersion,
              )
              if (ended.error !== 'NONE') break
              const { state } = fixture.machine.records.get('t')!
              expect(state.endsWith(action.isCommit ? 'Commit' : 'Abort')).toBe(true)
              if (action.isCommit && before?.state !== 'Ongoing') expect(state).toBe('CompleteCommit')
              if (action.clientVersion === 2) producer = { ...producer, producerEpoch: ended.producerEpoch }
            }
          }
          checkInvariants(fixture)
          const epoch = fixture.machine.records.get('t')?.producerEpoch ?? -1
          expect(epoch).toBeGreaterThanOrEqual(epochBefore)
          epochBefore = epoch
        }
      }),
      { numRuns: 300 },
    )
  })
})
