import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import { partitionName } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { groupsByPartitionName, loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { resolveInspectionTarget } from './inspection-target.ts'
import { openOfflineJournal } from './offline-recovery.ts'

/** The local replica of a partition whose other replicas are permanently lost. */
interface SurvivingReplica {
  readonly group: JournalGroup
  /** The log end offset. The log must be intact up to this offset. */
  readonly endOffset: number
  /**
   * The highest Raft term that the partition is known to have reached on other brokers. A replica on a new
   * disk has seen no term.
   */
  readonly knownTerm?: number
  /**
   * Appends abort markers in the new term. The lost replicas may have had the markers of the open
   * transactions.
   */
  abortOpenTransactions?(term: number): Promise<void>
}

/**
 * Returns a partition's Raft voters other than the local replica. During a membership change, includes old
 * and new voters.
 */
export function otherVotersOf({ marks, replicaId }: JournalGroup): ReplicaId[] {
  const { voters, oldVoters } = marks.last()
  return [...new Set([...voters, ...(oldVoters ?? [])])].filter((voter) => voter !== replicaId)
}

/**
 * Returns whether the local replica is a Raft voter. A non-voter is still catching up and may be missing any
 * part of the log.
 */
export function isVoter({ marks, replicaId }: JournalGroup): boolean {
  const { voters, oldVoters } = marks.last()
  return voters.includes(replicaId) || oldVoters?.includes(replicaId) === true
}

/** Returns whether the partition cannot elect a leader without the given brokers. */
export function losesQuorumWithout({ marks }: JournalGroup, lostNodeIds: readonly number[]): boolean {
  const { voters, oldVoters } = marks.last()
  const losesMajority = (voterSet: readonly ReplicaId[]): boolean =>
    2 * voterSet.filter((id) => lostNodeIds.includes(nodeOfReplica(id))).length >= voterSet.length
  return losesMajority(voters) || (oldVoters !== null && losesMajority(oldVoters))
}

/**
 * Returns whether any partition under `path` has voters on other brokers. Returns false if the Raft journal
 * is unreadable.
 */
export async function hasRemoteReplicas(fileSystem: FileSystem, path: string): Promise<boolean> {
  const { directory, partitions } = await resolveInspectionTarget(fileSystem, path)
  if (directory === null) return false
  try {
    const groups = groupsByPartitionName(await loadJournal(fileSystem, directory))
    return partitions.some(({ topic, partition }) => {
      const group = groups.get(partitionName(topic, partition))
      return group !== undefined && otherVotersOf(group).length > 0
    })
  } catch (error) {
    if (error instanceof StorageError) return false
    throw error
  }
}

/**
 * Durably makes each replica the only Raft voter of its partition, to recover from quorum loss. Its log
 * becomes authoritative, including uncommitted records. This is safe only if the other replicas never restart
 * with their old data. The caller must hold the data directory lock.
 * @throws StorageError on I/O errors.
 */
export async function forceSingleVoter(
  fileSystem: FileSystem,
  directory: string,
  replicas: readonly SurvivingReplica[],
): Promise<void> {
  const journal = await openOfflineJournal(fileSystem, directory)
  const newTermFor = ({ group, knownTerm = 0 }: SurvivingReplica): number =>
    Math.max(group.term, group.marks.last().term, knownTerm) + TERMS_SKIPPED
  for (const replica of replicas) await replica.abortOpenTransactions?.(newTermFor(replica))
  for (const replica of replicas) {
    const { group, endOffset } = replica
    const { ref, replicaId } = group
    const term = newTermFor(replica)
    const mark = { term, minor: 0, startOffset: endOffset, voters: [replicaId], oldVoters: null }
    journal.append({ type: 'hard-state', ref, term, votedFor: null })
    journal.append({ type: 'mark', ref, mark, dropsEmpty: false })
  }
  await journal.durable(journal.lastLsn)
  await journal.abandon()
}
