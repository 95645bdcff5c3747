import assert from 'node:assert/strict'
import { batchBaseOffset, batchBytes, batchLeaderEpoch } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { comparePositions, type LogPosition } from '../../../src/raft/model/log-position.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import { JOURNAL_NAME } from '../../../src/storage/files/file-names.ts'
import { type DiskOperation, MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { append, openDirectory, readAll, startTerm, TOPIC_ID } from '../../support/fixtures/storage.ts'
import { settled } from '../../support/runtime/wait.ts'

const VOTERS = ['1', '2', '3']
const FILE = '/data/t-0/00000000000000000000.log'
const never = new Promise<void>(() => {})

const isJournal = ({ path }: DiskOperation): boolean => path.endsWith(JOURNAL_NAME)

/** The log of one of three replicas, on a disk whose syncs can be blocked. */
class Replica {
  readonly fileSystem: MemoryFileSystem
  readonly directory: DataDirectory
  readonly log: Log

  private constructor(fileSystem: MemoryFileSystem, directory: DataDirectory, log: Log) {
    this.fileSystem = fileSystem
    this.directory = directory
    this.log = log
  }

  static async open(fileSystem = new MemoryFileSystem()): Promise<Replica> {
    const directory = await openDirectory(fileSystem)
    const identity = { topic: 't', topicId: TOPIC_ID, partition: 0 }
    const log =
      directory.get('t', 0) ??
      (await directory.createPartition({ ...identity, replicaId: '1', voters: VOTERS }))
    return new Replica(fileSystem, directory, log)
  }

  /** Creates a replica that has acknowledged five batches in its first term. */
  static async filled(): Promise<Replica> {
    const replica = await Replica.open()
    const { log, directory } = replica
    startTerm(log, 1, VOTERS)
    for (let count = 0; count < 5; count++) append(log)
    await log.flushAll()
    directory.journal.writeClaims()
    await directory.journal.durable(directory.journal.lastLsn)
    return replica
  }

  /** Makes all matching syncs hang from now on. */
  blockSyncs(isBlocked: (operation: DiskOperation) => boolean): void {
    this.fileSystem.delay = (operation) =>
      operation.kind === 'sync' && isBlocked(operation) ? never : Promise.resolve()
  }

  /** Simulates a power loss and reopens the replica. Asserts that it still has everything it acknowledged. */
  async afterPowerLoss(): Promise<Replica> {
    const acknowledged = this.log.replica.durablePosition()
    const next = await Replica.open(this.fileSystem.crash())
    const { log } = next
    assert.equal(log.damage, null, 'a power loss damaged the log')
    const position = log.replica.position()
    assert(
      comparePositions(position, acknowledged) >= 0,
      `acknowledged ${formatPosition(acknowledged)}, but recovered ${formatPosition(position)}`,
    )
    return next
  }
}

function formatPosition({ term, minor, offset }: LogPosition): string {
  return `${term}.${minor} at ${offset}`
}

/**
 * Handwritten disk states that random runs rarely reach, each of which exercises one durability rule. A case
 * throws if the replica loses acknowledged data in a power loss.
 */
export const DURABILITY_CASES: Readonly<Record<string, () => Promise<void>>> = {
  async 'an unsynced term mark'() {
    const replica = await Replica.filled()
    replica.blockSyncs(isJournal)
    startTerm(replica.log, 2, VOTERS)
    await settled()
    await replica.afterPowerLoss()
  },

  async 'batches that the previous process did not sync'() {
    const replica = await Replica.filled()
    replica.blockSyncs((operation) => !isJournal(operation))
    append(replica.log)
    await settled()
    const next = await Replica.open(replica.fileSystem.kill())
    assert.equal(next.log.endOffset, 6)
    await next.afterPowerLoss()
  },

  async 'batches whose fsync failed and whose pages the kernel marked clean'() {
    const replica = await Replica.filled()
    replica.fileSystem.onOperation = ({ kind, path }) => (kind === 'sync' && path === FILE ? 'io' : null)
    append(replica.log)
    await settled()
    const next = await Replica.open(replica.fileSystem.kill())
    await next.afterPowerLoss()
  },

  async 'a term mark whose fsync failed'() {
    const replica = await Replica.filled()
    replica.fileSystem.onOperation = (operation) =>
      operation.kind === 'sync' && isJournal(operation) ? 'io' : null
    startTerm(replica.log, 2, VOTERS)
    await settled()
    const next = await Replica.open(replica.fileSystem.kill())
    await next.afterPowerLoss()
  },

  async 'a batch of an older term after a newer term mark'() {
    const replica = await Replica.filled()
    const { log, directory, fileSystem } = replica
    await directory.journal.durable(startTerm(log, 2, VOTERS))
    const records = [{ timestamp: 0, key: null, value: Buffer.from('stale') }]
    const stale = encodeBatch({ baseOffset: log.endOffset, leaderEpoch: 1, records })
    fileSystem.poke(FILE, fileSystem.peek(FILE).length, stale)
    const next = await Replica.open(fileSystem.kill())
    const bytes = await readAll(next.log)
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
      assert.equal(batchLeaderEpoch(bytes, at), next.log.marks.termAt(batchBaseOffset(bytes, at)))
  },

  async 'a truncation that is not synced to the journal'() {
    const replica = await Replica.filled()
    replica.blockSyncs(isJournal)
    const mark = { term: 2, minor: 0, startOffset: 3, voters: VOTERS, oldVoters: null }
    void replica.log.replica.truncateTo({ term: 1, minor: 0, offset: 3 }, [mark])
    await settled()
    await replica.afterPowerLoss()
  },

  async 'a log reset whose completion is not synced to the journal'() {
    const replica = await Replica.filled()
    const { log } = replica
    let syncs = 0
    // The first sync persists the start of the reset.
    replica.blockSyncs((operation) => isJournal(operation) && syncs++ > 0)
    const mark = { term: 2, minor: 0, startOffset: 10, voters: VOTERS, oldVoters: null }
    void log.replica.resetTo(mark, 10)
    await settled()
    if (!log.replica.isTruncating) append(log)
    await settled()
    await replica.afterPowerLoss()
  },

  async 'written but unsynced batches'() {
    const replica = await Replica.filled()
    replica.blockSyncs((operation) => !isJournal(operation))
    append(replica.log)
    await settled()
    assert.equal(replica.log.writtenEndOffset, 6)
    await replica.afterPowerLoss()
  },
}
