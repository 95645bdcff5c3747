import assert from 'node:assert/strict'
import type { InspectionFileSystem } from '../../../src/cli/common/data-key.ts'
import { logCheck, logRepair } from '../../../src/cli/log/log-commands.ts'
import { logDump } from '../../../src/cli/log/log-dump.ts'
import { predictStart } from '../../../src/cli/log/predict-start.ts'
import { batchBaseOffset, batchBytes, batchRecordCount } from '../../../src/protocol/record-batch.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import type { FileSystem } from '../../../src/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { overlayFileSystem } from '../../../src/storage/inspection/overlay-file-system.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { readFiles } from '../../support/fixtures/read-files.ts'
import { readAll } from '../../support/fixtures/storage.ts'

type Encrypt = (disk: FileSystem) => FileSystem

/** The fields of the commands' JSON output that the simulation reads. */
interface OutputLine {
  readonly kind?: string
  readonly action?: string
  readonly file?: string
  readonly batch?: { readonly base_offset: number; readonly records: number }
}

function withOverlay(disk: FileSystem, encrypt: Encrypt | null): InspectionFileSystem {
  if (encrypt === null) return disk
  return {
    ...encrypt(disk),
    overlay: (isWritable) => withOverlay(overlayFileSystem(disk, isWritable), encrypt),
  }
}

/** Runs the offline tools on the simulated disk of a stopped broker, whose files no fault has damaged. */
export class OfflineTools {
  readonly #disk: MemoryFileSystem
  readonly #encrypt: Encrypt | null

  constructor(disk: MemoryFileSystem, encrypt: Encrypt | null = null) {
    this.#disk = disk
    this.#encrypt = encrypt
  }

  async #run(command: (context: Parameters<typeof logCheck>[0]) => Promise<number>) {
    const io = new FakeIo()
    const exitCode = await command({ io, json: true, fileSystem: withOverlay(this.#disk, this.#encrypt) })
    const lines = io.outText.split('\n').slice(0, -1)
    return { exitCode, lines: lines.map((line): OutputLine => JSON.parse(line)) }
  }

  /**
   * Runs `log check`, `log dump`, a dry run of `log repair` and the check of `doctor`, which must not change a file. Resolves
   * to a function that compares their results with the next start.
   */
  async inspect(): Promise<(directory: DataDirectory) => Promise<void>> {
    const before = await readFiles(this.#disk, '/data')
    const overlay = overlayFileSystem(this.#disk)
    const start = await predictStart(this.#encrypt?.(overlay) ?? overlay, '/data')
    const check = await this.#run((context) => logCheck(context, '/data', {}))
    const dryRun = await this.#run((context) => logRepair(context, '/data', { acceptLoss: true }))
    const dump = await this.#run((context) => logDump(context, ['/data'], {}).catch(() => 1))
    assert.deepEqual(await readFiles(this.#disk, '/data'), before, 'a tool has changed a file')
    assert.ifError(start.refusal)
    assert.deepEqual(
      [...check.lines, ...dryRun.lines].filter(
        ({ kind, action }) => kind === 'damaged' || action?.startsWith('accept'),
      ),
      [],
    )
    return async ({ recoveryReports, logs }) => {
      assert.deepEqual(new Set(start.reports), new Set(recoveryReports))
      for (const { topic, partition, outcome } of recoveryReports) {
        const log = logs.get(`${topic}-${partition}`)!
        const isOfLog = ({ file }: OutputLine) => file?.startsWith(`${log.path}/`) && file.endsWith('.log')
        if (check.lines.some((line) => isOfLog(line) && line.kind === 'torn'))
          assert.equal(outcome, 'truncated')
        const bytes = await readAll(log)
        const offsets: number[] = []
        for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
          if (batchRecordCount(bytes, at) > 0) offsets.push(batchBaseOffset(bytes, at))
        const dumped = dump.lines
          .filter(isOfLog)
          .flatMap(({ batch }) => (batch!.records > 0 ? batch!.base_offset : []))
        assert.deepEqual(
          dumped.slice(dumped.length - offsets.length),
          offsets,
          `the dump of ${log.path} differs`,
        )
      }
    }
  }

  /** Runs the most destructive repair, which must find nothing to give up, and must leave other partitions as they are. */
  async repair(path: string): Promise<void> {
    const readOthers = async () =>
      [...(await readFiles(this.#disk, '/data'))].filter(
        ([file]) =>
          path !== '/data' && !file.startsWith(`${path}/`) && !/^\/data\/(raft\.|\.lock)/.test(file),
      )
    const before = await readOthers()
    const { exitCode, lines } = await this.#run((context) =>
      logRepair(context, path, { acceptLoss: true, yes: true }),
    )
    assert.deepEqual([exitCode, lines.filter(({ action }) => action?.startsWith('accept'))], [0, []])
    assert.deepEqual(await readOthers(), before, `the repair of ${path} has changed other files`)
  }
}
