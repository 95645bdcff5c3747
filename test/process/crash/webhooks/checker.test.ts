import { describe, expect, it } from 'vitest'
import { checkWebhookHistory } from './checker.ts'
import type { DeadLetter, LoggedAttempt, ReceivedRequest, TestedWebhook, WebhookHistory } from './history.ts'

const TOPIC = 'numbers'
/** Two records of key `a`, and one of key `b` between them. */
const WRITTEN = [
  { name: '0', key: 'a', partition: 0, offset: 0 },
  { name: '1', key: 'b', partition: 0, offset: 1 },
  { name: '2', key: 'a', partition: 0, offset: 2 },
]
/** One leader starts delivering at time 0, and another takes over after 10 s. */
const HOOK: TestedWebhook = { id: 'hook', ordering: 'none', leaderChangesMs: [0, 10_000] }
const EARLY_MS = 1_000
const LATE_MS = 11_000
const NEVER = Number.POSITIVE_INFINITY

/** A request for record `number`, received at the logical time `receivedAt`. */
function request(
  number: number,
  receivedAt: number,
  overrides: Partial<ReceivedRequest> = {},
): ReceivedRequest {
  const name = String(number)
  return {
    webhook: HOOK.id,
    messageId: `m${name}`,
    name,
    receivedAt,
    receivedMs: EARLY_MS,
    acceptedAt: receivedAt + 1,
    ...overrides,
  }
}

function attempt(number: number, state: LoggedAttempt['state'] = 'delivered'): LoggedAttempt {
  return { webhook: HOOK.id, messageId: `m${number}`, partition: 0, offset: number, state }
}

function deadLetter(number: number, overrides: Partial<DeadLetter> = {}): DeadLetter {
  const source = { topic: TOPIC, partition: 0, offset: number }
  return { webhook: HOOK.id, messageId: `m${number}`, name: String(number), ...source, ...overrides }
}

const VALID: WebhookHistory = {
  topic: TOPIC,
  acknowledged: ['0', '1', '2'],
  written: WRITTEN,
  webhooks: [HOOK],
  disconnectTimesMs: [],
  requests: [request(0, 0), request(1, 2), request(2, 4)],
  attempts: [attempt(0), attempt(1), attempt(2)],
  deadLetters: [],
}

function rules(overrides: Partial<WebhookHistory>): string[] {
  return checkWebhookHistory({ ...VALID, ...overrides }).violations.map(({ rule }) => rule)
}

describe('webhook delivery checker', () => {
  it('accepts a run in which each record was delivered and logged once', () => {
    expect(checkWebhookHistory(VALID)).toEqual({
      violations: [],
      accepted: 3,
      dead: 0,
      repeated: 0,
      repeatedMax: 0,
      uncommittedMs: 0,
    })
  })

  it('detects acknowledged or delivered records that are not in the topic', () => {
    expect(rules({ acknowledged: ['0', '7'] })).toEqual(['unwritten'])
    expect(rules({ requests: [...VALID.requests, request(7, 6)] })).toEqual(['phantom'])
  })

  it('detects a record that is logged as delivered but was never accepted', () => {
    const requests = [request(0, 0), request(1, 2), request(2, 4, { acceptedAt: NEVER })]
    expect(rules({ requests })).toEqual(['lost', 'wrong-state-logged'])
  })

  it('requires exactly one dead letter with the correct source for a failed message', () => {
    const requests = [request(0, 0), request(1, 2), request(2, 4, { acceptedAt: NEVER })]
    const dead = { requests, attempts: [attempt(0), attempt(1), attempt(2, 'dead')] }
    expect(rules({ ...dead, deadLetters: [deadLetter(2)] })).toEqual([])
    expect(rules({ ...dead, deadLetters: [deadLetter(2, { offset: 1 })] })).toEqual(['wrong-dead-letter'])
    expect(rules({ ...dead, deadLetters: [deadLetter(2), deadLetter(2)] })).toEqual(['logged-twice'])
    expect(rules({ ...dead, deadLetters: [] })).toEqual(['lost', 'wrong-state-logged'])
  })

  it('detects a missing or duplicate final attempt', () => {
    expect(rules({ attempts: [attempt(0), attempt(1)] })).toEqual(['not-logged'])
    expect(rules({ attempts: [...VALID.attempts, attempt(2)] })).toEqual(['logged-twice'])
  })

  it('detects message ids that are unstable or not unique', () => {
    const redelivery = request(2, 6, { messageId: 'other', receivedMs: LATE_MS })
    expect(rules({ requests: [...VALID.requests, redelivery] })).toEqual(['id-mismatch'])
    const same = [request(0, 0), request(1, 2, { messageId: 'm0' }), request(2, 4)]
    expect(rules({ requests: same })).toContain('id-mismatch')
  })

  it('allows redelivery only after a failover or a lost response', () => {
    expect(rules({ requests: [...VALID.requests, request(2, 6)] })).toEqual(['repeated'])
    expect(
      checkWebhookHistory({
        ...VALID,
        requests: [...VALID.requests, request(2, 6, { receivedMs: LATE_MS })],
      }),
    ).toMatchObject({
      violations: [],
      repeated: 1,
      repeatedMax: 1,
    })
    const slow = [request(2, 4), request(1, 6, { receivedMs: 7_000 }), request(2, 8, { receivedMs: LATE_MS })]
    expect(rules({ requests: [request(0, 0), ...slow] })).toEqual(['repeated'])
    const attempts = [...VALID.attempts, attempt(2, 'no-response')]
    expect(rules({ requests: [...VALID.requests, request(2, 6)], attempts })).toEqual([])
    expect(rules({ requests: [...VALID.requests, request(2, 6)], disconnectTimesMs: [EARLY_MS] })).toEqual([])
    expect(rules({ requests: [...VALID.requests, request(2, 6)], disconnectTimesMs: [LATE_MS] })).toEqual([
      'repeated',
    ])
  })
})

describe('webhook ordering checker', () => {
  const byKey = { webhooks: [{ ...HOOK, ordering: 'key' }] } as const
  const byPartition = { webhooks: [{ ...HOOK, ordering: 'partition' }] } as const

  it('allows reordering across keys with key ordering, but not with partition ordering', () => {
    const requests = [request(1, 0), request(0, 2), request(2, 4)]
    expect(rules({ ...byKey, requests })).toEqual([])
    expect(rules({ ...byPartition, requests })).toContain('inverted')
  })

  it('detects a record that was sent before its predecessor finished', () => {
    const overlapping = [request(0, 0, { acceptedAt: 3 }), request(2, 2, { acceptedAt: 4 }), request(1, 5)]
    expect(rules({ ...byKey, requests: overlapping })).toContain('inverted')
    const rejected = [request(0, 0, { acceptedAt: NEVER }), request(2, 2), request(0, 4), request(1, 6)]
    expect(rules({ ...byKey, requests: rejected })).toContain('inverted')
  })

  it('allows one late duplicate for each attempt that got no response', () => {
    const attempts = [attempt(0, 'no-response'), ...VALID.attempts]
    const requests = [...VALID.requests, request(0, 6)]
    expect(rules({ ...byKey, requests })).toContain('inverted')
    expect(rules({ ...byKey, requests, attempts })).toEqual([])
    expect(rules({ ...byKey, requests: [...requests, request(0, 8)], attempts })).toEqual(['inverted'])
  })

  it('allows a new leader to redeliver records, but only in order', () => {
    const late = { receivedMs: LATE_MS }
    const redeliveries = [request(0, 6, late), request(1, 8, late), request(2, 10, late)]
    expect(rules({ ...byPartition, requests: [...VALID.requests, ...redeliveries] })).toEqual([])
    const mixed = [request(1, 6, late), request(0, 8, late)]
    expect(rules({ ...byPartition, requests: [...VALID.requests, ...mixed] })).toEqual(['inverted'])
  })
})
