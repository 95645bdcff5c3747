import { edit, type Mutant } from '../../harness/mutant.ts'

const APPENDER = 'src/storage/log/appender.js'
const BATCHES = 'src/storage/log/log-batches.js'
const FILE = 'src/storage/wal/wal-file.js'
const FORMAT = 'src/storage/wal/wal-format.js'
const REPLAY = 'src/storage/wal/wal-replay.js'
const RESTORER = 'src/storage/wal/segment-restorer.js'
const SCAN = 'src/storage/wal/wal-scan.js'
const WAL = 'src/storage/wal/write-ahead-log.js'

function mutant(invariant: number, name: string, ...change: Parameters<typeof edit>): Mutant {
  return { name: `WAL invariant ${invariant}: ${name}`, edits: [edit(...change)] }
}

/** Violations of the invariants in src/storage/wal/README.md. */
export const WAL_MUTANTS: readonly Mutant[] = [
  mutant(1, 'a write is durable before its round', APPENDER, 'this.#walDurableEnd >= endOffset', 'isLogged'),
  mutant(1, 'a small write overtakes a large one', APPENDER, 'hasHeader && this.#isCovered', 'hasHeader'),
  mutant(1, 'a failed round counts', WAL, '(append, this.#failedFile === null)', '(append, true)'),
  mutant(
    1,
    'the name of a new file is not synced',
    FILE,
    "'create');\n            await syncDirectoryStrict(fileSystem, this.#directory);",
    "'create');",
  ),
  mutant(2, 'a checkpoint does not sync the segments', WAL, 'client.syncLogged()', 'null'),
  mutant(
    2,
    'the WAL covers a segment whose name is not synced',
    APPENDER,
    'this.#walAcceptedEnd) >= this.#writtenEnd && !this.#needsDirectorySync',
    'this.#walAcceptedEnd) >= this.#writtenEnd',
  ),
  mutant(
    2,
    'a marker outlasts its file',
    'src/storage/wal/wal-marker.js',
    'await unlinkIfExists(fileSystem, markerPath(walPath));',
    '',
  ),
  mutant(2, 'a replay does not sync the segments', RESTORER, 'file.sync()', 'Promise.resolve()'),
  mutant(
    3,
    'a truncation does not fence',
    BATCHES,
    'durable(await this.fenceWal())',
    'durable(await this.appender.syncLogged() ?? 0)',
  ),
  mutant(3, 'a roll does not fence', BATCHES, 'durableUnlessFull(await this.fenceWal())', 'durable(0)'),
  mutant(3, 'a replay leaves the WAL', REPLAY, 'await fileSystem.unlink(path);', ';'),
  mutant(
    4,
    'a reused file keeps its salt',
    FILE,
    'const salt = environment.randomBytes(SALT_BYTES)',
    'const salt = this.#salt',
  ),
  mutant(4, 'a torn round is replayed', FORMAT, 'crc === header.crc', 'true'),
  mutant(4, 'damage passes for a torn write', REPLAY, '= findDamage(files)', '= null'),
  mutant(4, 'a round does not repeat the previous one', WAL, 'of this.#previousAppends', 'of []'),
  mutant(4, 'one round accounts for several lost ones', SCAN, 'previous === number - 2', 'true'),
  mutant(5, 'a purge keeps the spare file', WAL, 'isPurge || file ===', 'file ==='),
  mutant(5, 'an old file is not purged', WAL, 'if (leftMs <= 0)', 'if (false)'),
  mutant(5, 'a reused file keeps its end', FILE, 'if (this.byteLength > this.position)', 'if (false)'),
  mutant(5, 'rounds are not encrypted', FILE, 'fileSystem.cipher', 'undefined'),
  mutant(
    5,
    'rounds share a key stream',
    'src/storage/encryption/encrypted-file-system.js',
    'writeInt64(counter, 0, number);',
    '',
  ),
  mutant(6, 'the WAL grows while a checkpoint hangs', WAL, 'this.#fillRatio >= 2 * share', 'false'),
  mutant(6, 'a hung segment blocks other logs', WAL, 'this.#checkpointQueue.isHung', 'false'),
  mutant(6, 'a backlog makes the logs sync', WAL, "return 'delayed'", "return 'declined'"),
  mutant(
    6,
    'a full disk fails the directory',
    WAL,
    'health.failUnlessExhausted(error, this.#directory);\n                this.#failedFile',
    'health.fail(error);\n this.#failedFile',
  ),
  mutant(
    7,
    'a clean shutdown leaves the WAL',
    'src/storage/directory/data-directory.js',
    'await this.wal.close();',
    '',
  ),
]
