import { beforeEach, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { BROKER_PRINCIPAL, type Caller } from '../../model/security/access-control.ts'
import { AccessCounters } from './access-counters.ts'
import { AuditLog, type AuditRecord } from './audit-log.ts'

const ALICE: Caller = { principal: { name: 'alice', scope: null }, clientHost: '10.0.0.1' }

let environment: ManualEnvironment
let audit: AuditLog
let batches: (readonly AuditRecord[])[]
let isWritable: boolean

beforeEach(() => {
  environment = new ManualEnvironment()
  batches = []
  isWritable = true
  audit = new AuditLog({
    write: (records) => {
      batches.push(records)
      return Promise.resolve(isWritable)
    },
    nodeId: 1,
    sampleEvery: 10,
    environment,
    logger: silentLogger,
    counters: new AccessCounters(),
  })
})

/** Advances the clock in steps and lets promises settle between them. */
async function advance(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    environment.advance(100)
    for (let count = 0; count < 5; count++) await Promise.resolve()
  }
}

function written(records: readonly AuditRecord[] = batches.flat()): Record<string, unknown>[] {
  return records.map(({ value }) => JSON.parse(String(value)) as Record<string, unknown>)
}

describe('AuditLog', () => {
  it('records every change and samples data access', async () => {
    for (let count = 0; count < 25; count++) {
      audit.recordDecision(ALICE, 'alter', 'webhook', `hook-${count}`, true)
      audit.recordDecision(ALICE, 'read', 'topic', `topic-${count}`, true)
    }
    await advance(100)
    const events = written()
    expect(events.filter(({ operation }) => operation === 'alter')).toHaveLength(25)
    const reads = events.filter(({ operation }) => operation === 'read')
    expect(reads).toMatchObject([
      { user: 'alice', host: '10.0.0.1', broker: 1, name: 'topic-9', sample_rate: 10 },
      { name: 'topic-19', sample_rate: 10 },
    ])
  })

  it('records a denial immediately and its repeat count a minute later', async () => {
    for (let count = 0; count < 1_000; count++) audit.recordDecision(ALICE, 'read', 'topic', 'secret', false)
    await advance(100)
    expect(written()).toMatchObject([{ name: 'secret', allowed: false }])
    await advance(61_000)
    expect(written().slice(1)).toMatchObject([{ name: 'secret', allowed: false, repeats: 999 }])
  })

  it("records other clients' denials while one client floods it with resource names", async () => {
    for (let count = 0; count < 50_000; count++)
      audit.recordDecision(ALICE, 'read', 'topic', `topic-${count}`, false)
    const bob = { principal: { name: 'bob', scope: null }, clientHost: '10.0.0.2' }
    audit.recordDecision(bob, 'read', 'topic', 'secret', false)
    await advance(1_000)
    const events = written()
    expect(events.length).toBeLessThan(1_000)
    expect(events.at(-1)).toMatchObject({ user: 'bob', name: 'secret' })
    expect(events.at(-2)).toMatchObject({ user: 'alice', name: '(others)' })
  })

  it('records broker logins, but not the requests that brokers forward', async () => {
    const broker = { principal: BROKER_PRINCIPAL, clientHost: '10.0.0.2' }
    audit.recordDecision(broker, 'create', 'topic', 't', true)
    audit.recordDeduplicated(broker, { event: 'login', allowed: true, mechanism: 'X' })
    await advance(1_000)
    expect(written()).toMatchObject([{ event: 'login', user: 'BROKER', host: '10.0.0.2' }])
  })

  it('retries a failed batch unchanged before writing newer events', async () => {
    isWritable = false
    audit.recordDecision(ALICE, 'create', 'topic', 'one', true)
    await advance(100)
    audit.recordDecision(ALICE, 'create', 'topic', 'two', true)
    await advance(2_000)
    expect(batches.length).toBeGreaterThan(1)
    for (const batch of batches) expect(batch).toBe(batches[0])
    isWritable = true
    batches = []
    await advance(2_000)
    expect(batches.map((batch) => written(batch).map(({ name }) => name))).toEqual([['one'], ['two']])
  })

  it('bounds its buffer and records the number of dropped events', async () => {
    isWritable = false
    const name = 'n'.repeat(250)
    for (let count = 0; count < 60_000; count++) audit.recordDecision(ALICE, 'create', 'topic', name, true)
    isWritable = true
    await advance(10_000)
    const events = written()
    const lost = events.filter(({ event }) => event === 'lost')
    expect(lost).toHaveLength(1)
    expect(Number(lost[0]!['count'])).toBeGreaterThan(0)
    expect(events.length - 1 + Number(lost[0]!['count'])).toBe(60_000)
  })

  it('flushes pending events on close', async () => {
    audit.recordDecision(ALICE, 'create', 'topic', 'one', true)
    for (let count = 0; count < 3; count++) audit.recordDecision(ALICE, 'read', 'topic', 'two', false)
    await audit.close()
    expect(written()).toMatchObject([{ name: 'one' }, { name: 'two' }, { name: 'two', repeats: 2 }])
    expect(environment.pendingTimers).toBe(0)
  })
})
