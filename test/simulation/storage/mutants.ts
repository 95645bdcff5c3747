import { edit, type Mutant } from '../../harness/mutant.ts'
import { WAL_MUTANTS } from './wal-mutants.ts'

const CIPHER = 'src/storage/encryption/segment-cipher.js'

export const MUTANTS: readonly Mutant[] = [
  ...WAL_MUTANTS,
  {
    name: 'a key stream is used again after a truncation',
    edits: [
      edit(
        CIPHER,
        'own.unusedFrom === position ||',
        'last.end === OPEN_END || own.unusedFrom === position ||',
      ),
    ],
  },
  {
    name: 'a new key stream has the salt of the previous one',
    edits: [edit(CIPHER, 'const salt = this.#randomBytes(', 'const salt = last?.salt ?? this.#randomBytes(')],
  },
  {
    name: 'startup appends a term mark to a corrupt log, hiding the corruption from the next startup',
    edits: [
      edit(
        'src/broker/partition/partition-registry.js',
        'opened.filter(({ partition }) => partition.log.damage === null)',
        'opened',
      ),
      edit(
        'src/storage/log/log-replica.js',
        "assert(this.#damage === null, 'cannot add a Raft term marker to a corrupt log');",
        '',
      ),
      edit('src/storage/log/log-replica.js', 'if (this.#damage !== null)\n            return true;', ''),
      edit(
        'src/storage/log/term-mark-writer.js',
        "this.#journal.append({ type: 'mark', ref: this.#group.ref, mark, dropsEmpty })",
        "this.#journal.append({ type: 'marks', ref: this.#group.ref, keep: { ...last, offset: mark.startOffset }, append: [mark] })",
      ),
    ],
  },
  {
    name: 'an index is empty while it is rebuilt',
    edits: [edit('src/storage/log/segment.js', 'const scanned = new ', 'this.reset(); const scanned = new ')],
  },
  {
    name: 'an index rebuilt from a corrupt segment is treated as complete',
    edits: [
      edit(
        'src/storage/log/log-reader.js',
        'if (this.#log.cleanedEnd !== null)\n            return;',
        'if (true)\n            return;',
      ),
    ],
  },
  {
    name: 'a snapshot is taken after batches were dropped on a full disk',
    edits: [
      edit(
        'src/storage/log/log-batches.js',
        'await this.#dropQueued();',
        '{ await this.#dropQueued(); this.snapshots.take(this.#endOffset); }',
      ),
      edit(
        'src/broker/partition/producer-state-log-hooks.js',
        'producers.load(snapshot, offset, timeSlice)',
        'producers.load(snapshot, Number.MAX_SAFE_INTEGER, timeSlice)',
      ),
    ],
  },
  {
    name: 'shutdown fails if there is no disk space for checkpoints',
    edits: [
      edit(
        'src/storage/directory/data-directory.js',
        '.write(this.#logs.values()).catch(ignoreResourceExhaustion)',
        '.write(this.#logs.values())',
      ),
    ],
  },
  {
    name: 'shutdown waits for disk space for the journal',
    edits: [
      edit('src/storage/journal/journal.js', '(write), () => this.#isClosing', '(write), () => false'),
      edit(
        'src/storage/journal/journal.js',
        'const HEADROOM_BYTES_MIN = 131072;',
        'const HEADROOM_BYTES_MIN = 0;',
      ),
      edit(
        'src/storage/journal/journal.js',
        'const PREALLOCATE_BYTES = 262144;',
        'const PREALLOCATE_BYTES = 1;',
      ),
    ],
  },
  {
    name: 'a read error crashes the process',
    edits: [
      edit(
        'src/broker/partition/partition.js',
        '(error) => failedRead(this.reportReadError(error))',
        '(error) => { setImmediate(() => { throw error; }); throw error; }',
      ),
    ],
  },
  {
    name: 'a replay error aborts startup',
    edits: [edit('src/storage/recovery/log-loader.js', 'log.replica.markDamaged(error);', 'throw error;')],
  },
  {
    name: 'offsets of adjacent batches are not validated',
    edits: [
      edit(
        'src/storage/log/offset-order-validator.js',
        'check(buffer, at, position) {',
        'check(buffer, at, position) {\n        return;',
      ),
      // The reader's check at the end of a term would also detect some of these errors.
      edit(
        'src/storage/log/log-reader.js',
        'found.baseOffset >= limitOffset',
        'found.endOffset > limitOffset',
      ),
    ],
  },
  {
    name: 'the metadata image skips commits that have no pending reply',
    edits: [
      edit(
        'src/state-machine/command-processor.js',
        'this.#subscription?.onCommitted(highWatermark);',
        'if (this.#requests.count > 0) this.#subscription?.onCommitted(highWatermark); else this.#subscription?.clear();',
      ),
    ],
  },
  {
    name: 'compaction hashes only a prefix of each key',
    edits: [
      edit(
        'src/storage/compaction/offset-map.js',
        'hash.hash(bytes, position, length);',
        'hash.hash(bytes, position, Math.min(length, 16));',
      ),
    ],
  },
  {
    name: 'retention blocks on a full disk',
    edits: [
      edit(
        'src/storage/log/appender.js',
        'while (this.#hasQueuedWrites && this.#exhaustion === null)',
        'while (this.#hasQueuedWrites)',
      ),
    ],
  },
  {
    name: 'opening a topic is not retried after ENOSPC',
    edits: [
      edit(
        'src/broker/partition/local-topics.js',
        '    #scheduleOpenRetry() {\n',
        '    #scheduleOpenRetry() {\n        return;\n',
      ),
    ],
  },
  {
    name: 'the open file limit is ignored',
    edits: [
      edit(
        'src/storage/files/open-file-cache.js',
        'while (!this.#slots.tryAcquire()) {',
        'while (!this.#slots.tryAcquire() && false) {',
      ),
    ],
  },
  {
    name: 'sealed segment files are never closed',
    edits: [edit('src/storage/log/appender.js', 'this.#file.isInUse = false;', '')],
  },
  {
    name: 'term marks accumulate with every restart',
    edits: [
      edit(
        'src/storage/log/term-mark-writer.js',
        'this.#pendingLsns.length === 0 && isSupersededBy(last, mark)',
        'false',
      ),
    ],
  },
  {
    name: 'recovery truncates a log at a read error',
    edits: [
      edit(
        'src/storage/recovery/recovery-decision.js',
        "damaged(end, 'the disk returned a read error')",
        "{ kind: 'truncate' }",
      ),
    ],
  },
  {
    name: 'a repeated start offset change is acknowledged before it is durable',
    edits: [
      edit(
        'src/storage/log/term-mark-writer.js',
        'return this.#journal.durable(this.#startLsn);',
        'return offset > startOffset ? this.#journal.durable(this.#startLsn) : Promise.resolve();',
      ),
    ],
  },
  {
    name: 'retention uses a stale index into the segment list',
    edits: [
      edit(
        'src/storage/log/log.js',
        'startOffset = endOffset;',
        'startOffset = segments.list[expiredCount]?.baseOffset ?? endOffset;',
      ),
    ],
  },
  {
    name: 'a checkpoint and a roll write the same snapshot concurrently',
    edits: [edit('src/storage/log/log-snapshots.js', 'new SerialQueue()', '{ run: (change) => change() }')],
  },
  {
    name: 'deleting a log during its checkpoint fails the directory',
    edits: [
      edit('src/storage/log/log.js', 'if (!this.#isClosed)\n                throw error;', 'throw error;'),
    ],
  },
  {
    name: 'files of a deleted topic are not removed at startup',
    edits: [edit('src/broker/partition/local-topics.js', 'isDeleted(log) || ', '')],
  },
  {
    name: 'the journal treats ENOSPC from fsync as retriable',
    edits: [edit('src/storage/journal/journal.js', 'await this.#sync();', 'await this.#file.sync();')],
  },
  {
    name: 'the journal does not retry a rename after ENOSPC',
    edits: [
      edit(
        'src/storage/journal/journal.js',
        'this.#retryWhileExhausted(() => fileSystem.rename(from, to))',
        'fileSystem.rename(from, to)',
      ),
    ],
  },
  {
    name: 'shutdown on a full disk does not sync written data',
    edits: [
      edit(
        'src/storage/log/log-batches.js',
        'if (this.appender.segment.isOnDisk)\n            await this.appender.segment.file.sync();',
        '',
      ),
    ],
  },
  {
    name: 'resource exhaustion during compaction fails the directory',
    edits: [
      edit(
        'src/storage/log/log.js',
        'throw asStorageError(error, path);',
        'this.#context.health.fail(asStorageError(error, path)); throw error;',
      ),
    ],
  },
  {
    name: 'resource exhaustion while renaming a compacted segment fails the directory',
    edits: [
      edit(
        'src/storage/log/log-segments.js',
        'health.failUnlessExhausted(error, newSegment.path);',
        'health.fail(error);',
      ),
    ],
  },
  {
    name: 'resource exhaustion aborts a committed segment swap',
    edits: [edit('src/storage/log/log-segments.js', '() => this.#isClosed || isStopped()', '() => true')],
  },
  {
    name: 'compaction creates offset gaps before the cleaned offset is durable',
    edits: [
      edit(
        'src/storage/compaction/log-compactor.js',
        'this.#log.cleanedEnd = null;\n            throw error;',
        'throw error;',
      ),
    ],
  },
  {
    name: 'ENOSPC during a deletion fails the directory',
    edits: [
      edit(
        'src/storage/directory/partition-operation-tracker.js',
        '(environment, step,',
        '(environment, () => step().catch((error) => { health.fail(error); throw error; }),',
      ),
    ],
  },
  {
    name: 'shutdown does not wait for a running deletion',
    edits: [
      edit(
        'src/storage/directory/partition-operation-tracker.js',
        'await Promise.allSettled(this.#inFlight);',
        '',
      ),
    ],
  },
  {
    name: 'the offline tools read the segments without recovering them',
    edits: [edit('src/storage/directory/open-logs.js', 'groups.has(name) && tool.includes(name)', 'false')],
  },
  {
    name: 'a check recovers the files on the disk',
    edits: [edit('src/cli/log/recovered-files.js', 'shouldApply ? isWritable :', 'true ? isWritable :')],
  },
  {
    name: 'the repair of one partition deletes the write-ahead log',
    edits: [
      edit(
        'src/cli/log/recovered-files.js',
        'includes(name) || wasCleanShutdown',
        'includes(name) || name.includes("wal.")',
      ),
    ],
  },
]
