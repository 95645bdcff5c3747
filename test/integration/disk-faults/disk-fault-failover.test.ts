import { afterEach, describe, expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import type { DiskOperation } from '../../../src/storage/files/memory-file-system.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const DETECTED_MS = 4000
const ELECTED_MS = 2000
const DIRECTORY_CHECK_MS = 61_000
/** Long enough for a broker to consider its disk unhealthy. */
const SLOW_SYNC_MS = 4_500

async function startCluster(): Promise<Member> {
  cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0' })
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  expect((await cluster.done(produce(leader.client, 't', batchOf(['before'])))).errorCode).toBe(0)
  return leader
}

const others = (member: Member): Member[] => cluster.members.filter((other) => other !== member)

const isWriteOrSync = ({ kind }: DiskOperation): boolean => kind === 'write' || kind === 'sync'

describe('leader failover on disk faults', () => {
  test.each(['write', 'sync'] as const)('F1: is immediate after a failed %s', async (kind) => {
    const leader = await startCluster()
    leader.broker.fileSystem.onOperation = (operation) =>
      operation.kind === kind && operation.path.includes('/t-0/') ? 'io' : null
    const { errorCode } = await cluster.done(produce(leader.client, 't', batchOf(['lost'])))
    expect(errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const { by, ms } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(ms).toBeLessThan(500)
  })

  test('happens within a minute after the partition directory is deleted', async () => {
    const leader = await startCluster()
    await leader.broker.fileSystem.removeDirectory('/data/t-0')
    await cluster.pass(DIRECTORY_CHECK_MS)
    const { by } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(leader.lines.some((line) => line.includes('was deleted by another process'))).toBe(true)
  })

  test('F5: happens within seconds if the disk hangs, and the broker can lead again after it recovers', async () => {
    const leader = await startCluster()
    let release = (): void => {}
    const blocked = new Promise<void>((resolve) => {
      release = resolve
    })
    leader.broker.fileSystem.delay = (operation) => (isWriteOrSync(operation) ? blocked : Promise.resolve())
    void produce(leader.client, 't', batchOf(['hangs'])).catch(() => {})
    const sinceMs = cluster.environment.monotonicMs()
    const { by } = await cluster.produce('t', 'after', others(leader))
    expect(cluster.environment.monotonicMs() - sinceMs).toBeLessThan(DETECTED_MS + ELECTED_MS)
    expect(by).not.toBe(leader)
    release()
    leader.broker.fileSystem.delay = () => Promise.resolve()
    const hasRecovered = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('can lead partitions again'))
    await cluster.until(() => hasRecovered(leader))
  })

  test('F3: happens if the disk stays full, and the broker catches up when space is freed', async () => {
    const leader = await startCluster()
    const { fileSystem } = leader.broker
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    const failed = await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(20_000)])))
    expect(failed.errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const { by, ms } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(ms).toBeLessThan(DETECTED_MS + ELECTED_MS)
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    const path = '/data/t-0/00000000000000000000.log'
    const isSame = (): boolean => fileSystem.peek(path).equals(by.broker.fileSystem.peek(path))
    await cluster.until(isSame)
  })
})

describe('slow disks', () => {
  const slowDown = ({ broker: { fileSystem } }: Member): void => {
    fileSystem.delay = ({ kind }) =>
      kind === 'sync' || kind === 'sync-directory'
        ? new Promise((resolve) => cluster.environment.setTimer(SLOW_SYNC_MS, resolve))
        : Promise.resolve()
  }

  test('on all brokers delay acknowledgements, but leadership stabilizes', async () => {
    await startCluster()
    cluster.members.forEach(slowDown)
    const handoverCount = (): number =>
      cluster.members.flatMap(({ lines }) =>
        lines.filter((line) => line.includes('leadership to other brokers until')),
      ).length
    for (let count = 0; count < 4; count++) await cluster.produce('t', 'late')
    const before = handoverCount()
    for (let count = 0; count < 12; count++) await cluster.produce('t', 'late')
    expect(handoverCount()).toBe(before)
  })

  test('on all brokers do not prevent an election', async () => {
    const leader = await startCluster()
    others(leader).forEach(slowDown)
    await cluster.done(leader.broker.stop())
    const { ms } = await cluster.produce('t', 'late', others(leader))
    expect(ms).toBeLessThan(20 * SLOW_SYNC_MS)
  })

  test('on two of three brokers move leadership to the third', async () => {
    const leader = await startCluster()
    const [healthy] = others(leader)
    for (const member of cluster.members) if (member !== healthy) slowDown(member)
    const sent = produce(leader.client, 't', batchOf(['late'])).catch(() => {})
    const { by } = await cluster.produce('t', 'after', [healthy!])
    expect(by).toBe(healthy)
    await cluster.done(sent)
  })
})
