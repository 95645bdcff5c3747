import { systemEnvironment } from '../../base/environment.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import { TERMS_SKIPPED } from '../../base/skipped-terms.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { partitionName } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { Journal } from '../journal/journal.ts'
import { loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { inspectionTarget } from './inspection-target.ts'

/** A log here that other replicas were to have too, which are gone for good. */
interface OnlyCopy {
  readonly group: JournalGroup
  /** Where the log ends: all of it is whole. */
  readonly endOffset: number
  /** The greatest term that the partition is known to have had elsewhere: a copy on a new disk has heard of none. */
  readonly knownTerm?: number
  /** Appends abort markers in the new term. The lost replicas may have had the markers of the open transactions. */
  abortOpenTransactions?(term: number): Promise<void>
}

/** The other voters of a log, before and after a change of them that is under way. */
export function othersOf({ marks, replicaId }: JournalGroup): ReplicaId[] {
  const { voters, oldVoters } = marks.last()
  return [...new Set([...voters, ...(oldVoters ?? [])])].filter((voter) => voter !== replicaId)
}

/** Whether a copy has a vote. One that has none is being filled, and may lack any part of its log. */
export function isVoter({ marks, replicaId }: JournalGroup): boolean {
  const { voters, oldVoters } = marks.last()
  return voters.includes(replicaId) || oldVoters?.includes(replicaId) === true
}

/** Whether a log can't have a leader without these brokers. */
export function lacksMajority({ marks }: JournalGroup, lost: readonly number[]): boolean {
  const { voters, oldVoters } = marks.last()
  const isTooFew = (all: readonly ReplicaId[]): boolean =>
    2 * all.filter((id) => lost.includes(nodeOfReplica(id))).length >= all.length
  return isTooFew(voters) || (oldVoters !== null && isTooFew(oldVoters))
}

/** Whether other brokers have copies of partitions under a path, as far as the journal there can be read. */
export async function haveOtherCopies(fileSystem: FileSystem, path: string): Promise<boolean> {
  const { directory, partitions } = await inspectionTarget(fileSystem, path)
  if (directory === null) return false
  const names = new Set(partitions.map(({ topic, partition }) => partitionName(topic, partition)))
  try {
    const { groups } = await loadJournal(fileSystem, directory)
    return [...groups.values()].some(
      (group) => names.has(partitionName(group.topic, group.partition)) && othersOf(group).length > 0,
    )
  } catch (error) {
    if (error instanceof StorageError) return false
    throw error
  }
}

/**
 * Makes these copies the only ones that vote, durably and all at once: what they have is the log from now on, committed or not. Right only
 * where the others never run again with what they have. Whoever calls holds the directory's lock. @throws StorageError
 */
export async function goOnAlone(
  fileSystem: FileSystem,
  directory: string,
  copies: readonly OnlyCopy[],
): Promise<void> {
  const health = new DirectoryHealth()
  const journal = await Journal.open({ fileSystem, environment: systemEnvironment, health, directory })
  const termOf = ({ group, knownTerm = 0 }: OnlyCopy): number =>
    Math.max(group.term, group.marks.last().term, knownTerm) + TERMS_SKIPPED
  for (const copy of copies) await copy.abortOpenTransactions?.(termOf(copy))
  for (const copy of copies) {
    const { group, endOffset } = copy
    const { ref, replicaId } = group
    const term = termOf(copy)
    const mark = { term, minor: 0, startOffset: endOffset, voters: [replicaId], oldVoters: null }
    journal.append({ type: 'hard-state', ref, term, votedFor: null })
    journal.append({ type: 'mark', ref, mark, dropsEmpty: false })
  }
  await journal.durable(journal.lastLsn)
  await journal.abandon()
}
