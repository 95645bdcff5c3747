/** A change of one file as it is built: of every place where `find` is, and there is one. */
interface Edit {
  readonly file: string
  readonly find: string
  readonly replace: string
}

/** A fault that was there once, or could come to be: its mending is taken out, and the trials must find it. */
export interface Mutant {
  readonly name: string
  readonly edits: readonly Edit[]
}

export const edit = (file: string, find: string, replace: string): Edit => ({ file, find, replace })

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'a start puts a mark at the end of a damaged log, which lowers its claim: the next start finds nothing wrong',
    edits: [
      edit(
        'src/broker/partition/registry.js',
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
        'src/storage/log/log-marks.js',
        "this.#journal.append({ type: 'mark', ref: this.#group.ref, mark, dropsEmpty })",
        "this.#journal.append({ type: 'marks', ref: this.#group.ref, keep: { ...last, offset: mark.startOffset }, append: [mark] })",
      ),
    ],
  },
  {
    name: 'an index is emptied while it is made anew',
    edits: [edit('src/storage/log/segment.js', 'found.beginAnew();', 'found.beginAnew(); this.beginAnew();')],
  },
  {
    name: 'what a rebuilt index can not be made of is taken for all there is',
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
        'src/broker/partition/producer-hooks.js',
        'producers.load(snapshot, offset, turn)',
        'producers.load(snapshot, Number.MAX_SAFE_INTEGER, turn)',
      ),
    ],
  },
  {
    name: 'a stop fails where checkpoints find no room',
    edits: [
      edit(
        'src/storage/directory/data-directory.js',
        '.write(this.#logs.values()).catch(unlessLack)',
        '.write(this.#logs.values())',
      ),
    ],
  },
  {
    name: 'a stop waits for room in the journal',
    edits: [
      edit('src/storage/journal/journal.js', '(write), () => this.#isClosing', '(write), () => false'),
      edit('src/storage/journal/journal.js', 'const ROOM_BYTES_MIN = 131072;', 'const ROOM_BYTES_MIN = 0;'),
      edit('src/storage/journal/journal.js', 'const ROOM_BYTES = 262144;', 'const ROOM_BYTES = 1;'),
    ],
  },
  {
    name: 'a read that fails goes to the process',
    edits: [
      edit(
        'src/broker/partition/partition.js',
        '(error) => failedRead(this.readFailed(error))',
        '(error) => { setImmediate(() => { throw error; }); throw error; }',
      ),
    ],
  },
  {
    name: 'records that can not be replayed fail the start',
    edits: [edit('src/storage/recovery/log-opener.js', 'log.replica.foundDamaged(error);', 'throw error;')],
  },
  {
    name: 'offsets of neighbours are not compared',
    edits: [
      edit(
        'src/storage/log/offset-order.js',
        'check(buffer, at, position) {',
        'check(buffer, at, position) {\n        return;',
      ),
      // A reader that comes to the end of a term notices some of it too.
      edit('src/storage/log/log-reader.js', 'found.baseOffset >= limit', 'found.endOffset > limit'),
    ],
  },
  {
    name: 'the metadata image follows what was answered',
    edits: [
      edit(
        'src/machine/runtime.js',
        'this.#followed?.committed(highWatermark);',
        'if (this.#answers.count > 0) this.#followed?.committed(highWatermark); else this.#followed?.clear();',
      ),
    ],
  },
  {
    name: 'keys are told apart by their first bytes',
    edits: [
      edit(
        'src/storage/compaction/key-offsets.js',
        'hash.hash(bytes, position, length);',
        'hash.hash(bytes, position, Math.min(length, 16));',
      ),
    ],
  },
  {
    name: 'retention waits for the room that it is to make',
    edits: [
      edit(
        'src/storage/log/appender.js',
        'while (this.#isQueued && this.#lack === null)',
        'while (this.#isQueued)',
      ),
    ],
  },
  {
    name: 'a topic whose files found no room stays closed',
    edits: [
      edit(
        'src/broker/partition/local-topics.js',
        '    #openLater() {\n',
        '    #openLater() {\n        return;\n',
      ),
    ],
  },
  {
    name: 'files are opened however many are open',
    edits: [
      edit(
        'src/storage/files/open-files.js',
        'while (!this.#slots.take()) {',
        'while (!this.#slots.take() && false) {',
      ),
    ],
  },
  {
    name: 'the file of a segment that is complete is never closed',
    edits: [edit('src/storage/log/appender.js', 'this.#file.isInUse = false;', '')],
  },
  {
    name: 'every start leaves a mark',
    edits: [
      edit(
        'src/storage/log/log-marks.js',
        'this.#pendingLsns.length === 0 && isSupersededBy(last, mark)',
        'false',
      ),
    ],
  },
  {
    name: 'what the disk does not give is cut away',
    edits: [
      edit(
        'src/storage/recovery/recovery-table.js',
        "fault: 'unreadable' },\n        verdict: 'damaged',",
        "fault: 'unreadable' },\n        verdict: 'cut',",
      ),
    ],
  },
  {
    name: 'a start that a log is being moved to already is answered at once',
    edits: [
      edit(
        'src/storage/log/log-marks.js',
        'return this.#journal.durable(this.#startLsn);',
        'return offset > startOffset ? this.#journal.durable(this.#startLsn) : Promise.resolve();',
      ),
    ],
  },
  {
    name: 'retention counts the segments that go after others have come and gone',
    edits: [
      edit(
        'src/storage/log/log.js',
        'startOffset = endOffset;',
        'startOffset = segments.list[expired]?.baseOffset ?? endOffset;',
      ),
    ],
  },
  {
    name: 'a checkpoint and a roll write the same snapshot side by side',
    edits: [
      edit(
        'src/storage/log/log-snapshots.js',
        'const done = this.#changing.then(change);',
        'const done = change();',
      ),
    ],
  },
  {
    name: 'a log that is deleted during its checkpoint fails the directory',
    edits: [
      edit('src/storage/log/log.js', 'if (!this.#isClosed)\n                throw error;', 'throw error;'),
    ],
  },
  {
    name: 'what is left of a deleted topic stays',
    edits: [edit('src/broker/partition/local-topics.js', 'isDeleted(log) || ', '')],
  },
  {
    name: 'the journal takes a lack of room in a sync for a full disk',
    edits: [edit('src/storage/journal/journal.js', 'await this.#sync();', 'await this.#file.sync();')],
  },
  {
    name: 'the journal does not wait for room for its names',
    edits: [
      edit(
        'src/storage/journal/journal.js',
        'this.#withRoom(() => fileSystem.rename(from, to))',
        'fileSystem.rename(from, to)',
      ),
    ],
  },
  {
    name: 'a stop on a full disk does not sync what is written',
    edits: [
      edit(
        'src/storage/log/log-batches.js',
        'if (this.appender.segment.isOnDisk)\n            await this.appender.segment.file.sync();',
        '',
      ),
    ],
  },
  {
    name: 'what a compaction lacks fails the directory',
    edits: [
      edit(
        'src/storage/compaction/log-compaction.js',
        "if (!isLack(failure) && this.#log.refusal() !== 'closed')",
        '',
      ),
    ],
  },
  {
    name: 'what the name of a compacted segment lacks fails the directory',
    edits: [
      edit(
        'src/storage/log/log-segments.js',
        'if (!isLack(error))\n                    health.fail(asStorageError(error, fresh.path));',
        'health.fail(asStorageError(error, fresh.path));',
      ),
    ],
  },
  {
    name: 'a swap of segments that has been decided is given up for a lack',
    edits: [edit('src/storage/log/log-segments.js', '() => this.#isClosed || isStopped()', '() => true')],
  },
  {
    name: 'a log has gaps before the disk says that it may have some',
    edits: [
      edit(
        'src/storage/compaction/log-compaction.js',
        'this.#log.cleanedEnd = null;\n            throw error;',
        'throw error;',
      ),
    ],
  },
  {
    name: 'a lack of room for a deletion fails the directory',
    edits: [
      edit(
        'src/storage/directory/partition-changes.js',
        'if (!isLack(failure))\n                    health.fail(failure);',
        'health.fail(failure);',
      ),
    ],
  },
  {
    name: 'a stop does not wait for the deletion that is under way',
    edits: [
      edit('src/storage/directory/partition-changes.js', 'await Promise.allSettled(this.#underWay);', ''),
    ],
  },
]
