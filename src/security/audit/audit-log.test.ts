import { beforeEach, describe, expect, it } from 'vitest'
import { BROKER, type Caller } from '../../base/access.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { AccessCounters } from './access-counters.ts'
import { AuditLog, type AuditRecord } from './audit-log.ts'

const ALICE: Caller = { principal: { name: 'alice', scope: null }, clientHost: '10.0.0.1' }

let environment: ManualEnvironment
let audit: AuditLog
let batches: (readonly AuditRecord[])[]
let isUp: boolean

beforeEach(() => {
  environment = new ManualEnvironment()
  batches = []
  isUp = true
  audit = new AuditLog({
    write: (records) => {
      batches.push(records)
      return Promise.resolve(isUp)
    },
    nodeId: 1,
    sampleEvery: 10,
    environment,
    logger: silentLogger,
    counters: new AccessCounters(),
  })
})

/** Lets time go on by steps, between which promises settle. */
async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    environment.advance(100)
    for (let count = 0; count < 5; count++) await Promise.resolve()
  }
}

function written(records: readonly AuditRecord[] = batches.flat()): Record<string, unknown>[] {
  return records.map(({ value }) => JSON.parse(String(value)) as Record<string, unknown>)
}

describe('the audit log', () => {
  it('has every change, and one of so many reads and writes', async () => {
    for (let count = 0; count < 25; count++) {
      audit.decided(ALICE, 'alter', 'webhook', `hook-${count}`, true)
      audit.decided(ALICE, 'read', 'topic', `topic-${count}`, true)
    }
    await pass(100)
    const events = written()
    expect(events.filter(({ operation }) => operation === 'alter')).toHaveLength(25)
    const reads = events.filter(({ operation }) => operation === 'read')
    expect(reads).toMatchObject([
      { user: 'alice', host: '10.0.0.1', broker: 1, name: 'topic-9', sample_rate: 10 },
      { name: 'topic-19', sample_rate: 10 },
    ])
  })

  it('has a refusal at once, and says a minute later how often it came again', async () => {
    for (let count = 0; count < 1_000; count++) audit.decided(ALICE, 'read', 'topic', 'secret', false)
    await pass(100)
    expect(written()).toMatchObject([{ name: 'secret', allowed: false }])
    await pass(61_000)
    expect(written().slice(1)).toMatchObject([{ name: 'secret', allowed: false, repeats: 999 }])
  })

  it('has room for what others are refused, however many names one client tries', async () => {
    for (let count = 0; count < 50_000; count++)
      audit.decided(ALICE, 'read', 'topic', `topic-${count}`, false)
    const bob = { principal: { name: 'bob', scope: null }, clientHost: '10.0.0.2' }
    audit.decided(bob, 'read', 'topic', 'secret', false)
    await pass(1_000)
    const events = written()
    expect(events.length).toBeLessThan(1_000)
    expect(events.at(-1)).toMatchObject({ user: 'bob', name: 'secret' })
    expect(events.at(-2)).toMatchObject({ user: 'alice', name: '(others)' })
  })

  it('has the logins of brokers, but not the accesses that they forward', async () => {
    const broker = { principal: BROKER, clientHost: '10.0.0.2' }
    audit.decided(broker, 'create', 'topic', 't', true)
    audit.noteOnce(broker, { event: 'login', allowed: true, mechanism: 'X' })
    await pass(1_000)
    expect(written()).toMatchObject([{ event: 'login', user: 'BROKER', host: '10.0.0.2' }])
  })

  it('gives the same batch again until it is there, and then what came meanwhile', async () => {
    isUp = false
    audit.decided(ALICE, 'create', 'topic', 'one', true)
    await pass(100)
    audit.decided(ALICE, 'create', 'topic', 'two', true)
    await pass(2_000)
    expect(batches.length).toBeGreaterThan(1)
    for (const batch of batches) expect(batch).toBe(batches[0])
    isUp = true
    batches = []
    await pass(2_000)
    expect(batches.map((batch) => written(batch).map(({ name }) => name))).toEqual([['one'], ['two']])
  })

  it('has bounded memory, and tells how much is missing', async () => {
    isUp = false
    const name = 'n'.repeat(250)
    for (let count = 0; count < 60_000; count++) audit.decided(ALICE, 'create', 'topic', name, true)
    isUp = true
    await pass(10_000)
    const events = written()
    const lost = events.filter(({ event }) => event === 'lost')
    expect(lost).toHaveLength(1)
    expect(Number(lost[0]!['count'])).toBeGreaterThan(0)
    expect(events.length - 1 + Number(lost[0]!['count'])).toBe(60_000)
  })

  it('writes what is left when it is closed', async () => {
    audit.decided(ALICE, 'create', 'topic', 'one', true)
    for (let count = 0; count < 3; count++) audit.decided(ALICE, 'read', 'topic', 'two', false)
    await audit.close()
    expect(written()).toMatchObject([{ name: 'one' }, { name: 'two' }, { name: 'two', repeats: 2 }])
    expect(environment.pendingTimers).toBe(0)
  })
})
