import { WAL_MUTANTS } from './wal-mutants.ts'

/**
 * The names of deliberate storage bugs (mutants), by the disk fault scenario that detects them. Lists only
 * scenarios that run late.
 */
const MUTANTS_BY_TRIAL: Readonly<Record<string, readonly string[]>> = {
  'write-ahead log': WAL_MUTANTS.map(({ name }) => name),
  'offline tools': [
    'the offline tools read the segments without recovering them',
    'a check recovers the files on the disk',
    'the repair of one partition deletes the write-ahead log',
  ],
  'file corruption': ['an index rebuilt from a corrupt segment is treated as complete'],
  'disk faults in a running broker': [
    'a read error crashes the process',
    'a replay error aborts startup',
    'offsets of adjacent batches are not validated',
    'the metadata image skips commits that have no pending reply',
    'opening a topic is not retried after ENOSPC',
    'files of a deleted topic are not removed at startup',
  ],
  'concurrent operations on one log': [
    'a repeated start offset change is acknowledged before it is durable',
    'retention uses a stale index into the segment list',
    'a checkpoint and a roll write the same snapshot concurrently',
    'deleting a log during its checkpoint fails the directory',
    'ENOSPC during a deletion fails the directory',
    'shutdown does not wait for a running deletion',
  ],
  'ENOSPC in a journal rename or fsync': [
    'the journal treats ENOSPC from fsync as retriable',
    'the journal does not retry a rename after ENOSPC',
  ],
  'ENOSPC or EMFILE during compaction': [
    'resource exhaustion during compaction fails the directory',
    'resource exhaustion while renaming a compacted segment fails the directory',
    'resource exhaustion aborts a committed segment swap',
    'compaction creates offset gaps before the cleaned offset is durable',
  ],
}

/** Extra harness arguments by mutant name. If a hint misses its mutant, the full search runs. */
export const MUTANT_HINTS = Object.fromEntries(
  Object.entries(MUTANTS_BY_TRIAL).flatMap(([trial, names]) =>
    names.map((name) => [name, ['--trial', trial]]),
  ),
)
