import { describe, expect, it } from 'vitest'
import { uuidToString, ZERO_UUID } from '../../../base/uuid.ts'
import type { Erasure, ReportState } from '../../../model/broker/erasure.ts'
import { admitCopy, ErasurePlan } from './erasure-steps.ts'
import { copyOf } from './erasure-sync.ts'

const ORIGIN = 'a'.repeat(16)
const ID = `${ORIGIN}00000000`

const copy = (topic: string, isComplete: boolean) => ({
  id: `${ORIGIN}11111111`,
  topics: [{ id: topic }],
  completion: isComplete ? {} : null,
})

function planOf(
  local: ReturnType<typeof copy>[],
  reportState: ReportState,
  topics = ['t'],
  isComplete = true,
) {
  const plan = new ErasurePlan<string>(local)
  for (const topic of topics)
    plan.add({
      topic,
      topicId: topic,
      digest: 'd',
      requests: [{ id: ID, originalId: ID, isComplete, reportState }],
    })
  return plan
}

describe('the plan for a request of the source', () => {
  const LOCAL = {
    none: [],
    open: [copy('t', false)],
    complete: [copy('t', true)],
    'open and complete': [copy('t', false), copy('t', true)],
    'for another topic': [copy('u', true)],
  }
  it.each([
    // The local copy and the source's state; then the report, whether to copy, and whether the listing is settled.
    ['none', 'missing', 'pending', true, false],
    ['none', 'unwanted', null, true, false],
    ['none', 'pending', null, true, false],
    ['none', 'done', null, false, true],
    ['for another topic', 'done', null, true, false],
    ['open', 'missing', 'pending', false, false],
    ['open', 'pending', null, false, false],
    ['open', 'done', null, false, false],
    ['open and complete', 'pending', null, false, false],
    ['complete', 'missing', 'done', false, false],
    ['complete', 'pending', 'done', false, false],
    ['complete', 'unwanted', null, false, true],
    ['complete', 'done', null, false, true],
  ] as const)('with the copy %s and the report %s', (local, state, report, isCopied, isSettled) => {
    const plan = planOf(LOCAL[local], state)
    const step = { id: ID, topic: 't', report, missing: isCopied ? ['t'] : [] }
    expect(plan.steps(false)).toEqual(report === null && !isCopied ? [] : [step])
    expect(plan.settled.has('t')).toBe(isSettled)
  })

  it('is done only when the copies of all topics are complete', () => {
    expect(planOf(LOCAL.complete, 'missing', ['t', 'u']).steps(false)).toEqual([
      { id: ID, topic: 't', report: 'pending', missing: ['u'] },
    ])
  })

  it('is not done while the source hides the requests of a topic', () => {
    expect(planOf(LOCAL.complete, 'pending').steps(true)).toEqual([])
  })

  it('is not done while the source has not completed it', () => {
    expect(planOf(LOCAL.complete, 'pending', ['t'], false).steps(false)).toEqual([])
  })

  it('is not done before the copy of its follow-up', () => {
    const plan = planOf(LOCAL.complete, 'pending')
    const id = 'b'.repeat(24)
    const requests = [{ id, originalId: ID, isComplete: true, reportState: 'pending' }] as const
    plan.add({ topic: 'u', topicId: 'u', digest: 'd', requests })
    expect(plan.steps(false)).toEqual([{ id, topic: 'u', report: null, missing: ['u'] }])
  })
})

describe("a link's share of the erasure limits", () => {
  const added: Erasure = { kind: 'keys', id: ID, createdMs: 0, salt: '', hashes: '', topics: [] }
  const large = (id: string, completion: object | null = {}) => ({
    id,
    topics: [{ id: 'x'.repeat(1_500_000) }],
    completion,
  })
  const THREE = [large('a'), large('b'), large('c')]
  const open = (count: number) => Array.from({ length: count }, () => copy('t', false))
  it.each([
    ['has space', open(47), [], 1, []],
    ['has too many open requests', open(48), [], 1, null],
    ['is divided among the links', open(24), [], 2, null],
    ['evicts no more than it needs, oldest first', THREE, ['a', 'b', 'c'], 1, ['a']],
    ['keeps recent requests', THREE, ['c'], 1, ['c']],
    ['evicts nothing if that is not enough', THREE, ['a'], 2, null],
  ])('%s', (_, own, evictable, linkCount, evicted) => {
    expect(admitCopy(added, own, new Set(evictable), linkCount)).toEqual(
      evicted === null ? { kind: 'full' } : { kind: 'fits', evicted },
    )
  })
})

describe("the copy of a source's request", () => {
  const mirrors = [{ id: uuidToString(ZERO_UUID), name: 'a.t', sourceTopicId: 'source' }]
  const local = { id: uuidToString(ZERO_UUID), name: 'a.t', endOffsets: [5] }
  const topic = { endOffsets: [5], partitions: null }
  const response = { salt: Buffer.alloc(16), hashes: Buffer.alloc(12), topics: [topic] }
  it.each([
    ['has the local topic', {}, local],
    [
      'keeps single offsets',
      { topics: [{ ...topic, partitions: [{ offsets: [3] }] }] },
      { ...local, offsets: [[3]] },
    ],
    ['needs keys', { hashes: Buffer.alloc(0) }, null],
    ['needs whole hashes', { hashes: Buffer.alloc(13) }, null],
    ['needs valid offsets', { topics: [{ ...topic, endOffsets: [-1] }] }, null],
  ])('%s', (_, changes, expected) => {
    const erasure = copyOf(ID, { ...response, ...changes }, mirrors, 0)
    expect(erasure && [erasure.id.slice(0, 16), erasure.topics]).toEqual(expected && [ORIGIN, [expected]])
  })
})
