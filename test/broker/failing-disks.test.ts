import { afterEach, describe, expect, test } from 'vitest'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import type { DiskOperation } from '../../src/storage/files/memory-file-system.ts'
import { batchOf, produce } from '../support/data-requests.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const DETECTED_MS = 4000
const ELECTED_MS = 2000
const LOOKED_AT_MS = 61_000
/** Longer than a broker takes for a disk that is well. */
const SLOW_SYNC_MS = 4_500

async function started(): Promise<Member> {
  cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0' })
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  expect((await cluster.done(produce(leader.client, 't', batchOf(['before'])))).errorCode).toBe(0)
  return leader
}

const others = (member: Member): Member[] => cluster.members.filter((other) => other !== member)

const isOfDisk = ({ kind }: DiskOperation): boolean => kind === 'write' || kind === 'sync'

describe('a leader whose disk', () => {
  test.each(['write', 'sync'] as const)('F1: fails in a %s is followed by another at once', async (kind) => {
    const leader = await started()
    leader.broker.fileSystem.onOperation = (operation) =>
      operation.kind === kind && operation.path.includes('/t-0/') ? 'io' : null
    const { errorCode } = await cluster.done(produce(leader.client, 't', batchOf(['lost'])))
    expect(errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const { by, ms } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(ms).toBeLessThan(500)
  })

  test('has lost the directory that it writes to is followed by another within a minute', async () => {
    const leader = await started()
    await leader.broker.fileSystem.removeDirectory('/data/t-0')
    await cluster.pass(LOOKED_AT_MS)
    const { by } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(leader.lines.some((line) => line.includes('was deleted by another process'))).toBe(true)
  })

  test('F5: hangs is followed by another within seconds, and leads again when it answers', async () => {
    const leader = await started()
    let letGo = (): void => {}
    const held = new Promise<void>((resolve) => {
      letGo = resolve
    })
    leader.broker.fileSystem.delay = (operation) => (isOfDisk(operation) ? held : Promise.resolve())
    void produce(leader.client, 't', batchOf(['hangs'])).catch(() => {})
    const sinceMs = cluster.environment.monotonicMs()
    const { by } = await cluster.produce('t', 'after', others(leader))
    expect(cluster.environment.monotonicMs() - sinceMs).toBeLessThan(DETECTED_MS + ELECTED_MS)
    expect(by).not.toBe(leader)
    letGo()
    leader.broker.fileSystem.delay = () => Promise.resolve()
    const isWell = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('can lead partitions again'))
    await cluster.until(() => isWell(leader))
  })

  test('F3: stays full is followed by another, and takes up what it missed when it has room', async () => {
    const leader = await started()
    const { fileSystem } = leader.broker
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    const met = await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(20_000)])))
    expect(met.errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const { by, ms } = await cluster.produce('t', 'after', others(leader))
    expect(by).not.toBe(leader)
    expect(ms).toBeLessThan(DETECTED_MS + ELECTED_MS)
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    const path = '/data/t-0/00000000000000000000.log'
    const isSame = (): boolean => fileSystem.peek(path).equals(by.broker.fileSystem.peek(path))
    await cluster.until(isSame)
  })
})

describe('disks that are slow', () => {
  const slowDown = ({ broker: { fileSystem } }: Member): void => {
    fileSystem.delay = ({ kind }) =>
      kind === 'sync' || kind === 'sync-directory'
        ? new Promise((resolve) => cluster.environment.setTimer(SLOW_SYNC_MS, resolve))
        : Promise.resolve()
  }

  test('on all brokers have leaders stay after a moment: records are acknowledged, late', async () => {
    await started()
    cluster.members.forEach(slowDown)
    const handedOver = (): number =>
      cluster.members.flatMap(({ lines }) =>
        lines.filter((line) => line.includes('leadership to other brokers until')),
      ).length
    for (let count = 0; count < 4; count++) await cluster.produce('t', 'late')
    const before = handedOver()
    for (let count = 0; count < 12; count++) await cluster.produce('t', 'late')
    expect(handedOver()).toBe(before)
  })

  test('on all brokers do not prevent an election', async () => {
    const leader = await started()
    others(leader).forEach(slowDown)
    await cluster.done(leader.broker.stop())
    const { ms } = await cluster.produce('t', 'late', others(leader))
    expect(ms).toBeLessThan(20 * SLOW_SYNC_MS)
  })

  test('on two brokers of three have the third one lead', async () => {
    const leader = await started()
    const [well] = others(leader)
    for (const member of cluster.members) if (member !== well) slowDown(member)
    const sent = produce(leader.client, 't', batchOf(['late'])).catch(() => {})
    const { by } = await cluster.produce('t', 'after', [well!])
    expect(by).toBe(well)
    await cluster.done(sent)
  })
})
