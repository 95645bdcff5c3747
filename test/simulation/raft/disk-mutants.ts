import { edit, type Mutant } from '../../harness/mutant.ts'

const OPENER = 'src/storage/recovery/log-loader.js'

/** Each mutant removes a storage rule that keeps a replica's acknowledgements valid after a crash. */
export const DISK_MUTANTS: readonly Mutant[] = [
  {
    name: 'appended batches are acknowledged before fsync',
    edits: [edit('src/storage/log/log-replica.js', "config.durability === 'cached'", 'true')],
  },
  {
    name: 'a term mark is acknowledged before the journal is synced',
    edits: [
      edit(
        'src/storage/log/term-mark-writer.js',
        'marks.count - 1 - this.#pendingLsns.length;',
        'marks.count - 1;',
      ),
    ],
  },
  {
    name: 'recovered batches are acknowledged before fsync',
    edits: [edit(OPENER, 'await segment.file.sync();', '')],
  },
  {
    name: 'recovered batches are synced without being rewritten',
    edits: [edit(OPENER, 'shouldRewrite: group !== null || endOffset === undefined', 'shouldRewrite: false')],
  },
  {
    name: 'recovery accepts batches of any term',
    edits: [
      edit(
        OPENER,
        'isEpochValid: (baseOffset, epoch) => this.#isEpochValid(group, baseOffset, epoch)',
        'isEpochValid: () => true',
      ),
    ],
  },
  {
    name: 'files are truncated before the journal is synced',
    edits: [edit('src/storage/log/log-batches.js', 'await this.context.journal.durable(lsn);', '')],
  },
  {
    name: 'a reset log accepts batches before the journal is synced',
    edits: [
      edit(
        'src/storage/log/log-replica.js',
        "await this.#journal.durable(this.#journal.append({ type: 'log-start', ref, startOffset }));",
        "this.#journal.append({ type: 'log-start', ref, startOffset });",
      ),
    ],
  },
]
