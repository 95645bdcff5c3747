import assert from 'node:assert/strict'
import { BATCH_HEADER_BYTES, batchBytes } from '../../../../src/protocol/record-batch.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { MemoryFileSystem as Disk } from '../../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../../src/storage/files/storage-error.ts'
import { LogScrubber } from '../../../../src/storage/recovery/log-scrubber.ts'
import { startTerm } from '../../../support/fixtures/storage.ts'
import { sized } from '../../../support/runtime/test-size.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

const RECORDS = 60
const POSITIONS_PER_FILE = 12
/** Coprime with the number of cases per batch and of kinds, so that a short run has some of each. */
const CASE_STEP = sized(4, 1)

type Corruption = 'bit' | 'zeros' | 'cut' | 'gone'

/**
 * Writes a log, stops, and returns the disk with a model of its records. If `isClaimed`, the Raft journal
 * marks all records as possibly acknowledged, and otherwise none.
 */
async function prepareDisk(
  isClosed: boolean,
  isClaimed: boolean,
): Promise<{ ledger: LogModel; disk: MemoryFileSystem }> {
  const model = new LogModel()
  const disk = new Disk()
  const { directory, log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, RECORDS)
  if (isClaimed) directory.journal.writeClaims()
  await directory.journal.durable(directory.journal.lastLsn)
  if (isClosed) await directory.close()
  return { ledger: model, disk: disk.kill() }
}

async function corrupt(disk: MemoryFileSystem, path: string, at: number, kind: Corruption): Promise<void> {
  const bytes = disk.peek(path)
  if (kind === 'bit') disk.poke(path, at, Buffer.from([bytes[at]! ^ 0x40]))
  else if (kind === 'zeros') disk.poke(path, at, Buffer.alloc(Math.min(bytes.length - at, 700)))
  else if (kind === 'gone') await disk.unlink(path)
  else {
    const file = await disk.open(path, 'update')
    await file.truncate(at)
    await file.sync()
    await file.close()
  }
  await disk.syncDirectory(path.slice(0, path.lastIndexOf('/')))
}

/**
 * Starts and kills twice. Detected corruption must persist across restarts, and no offset may be assigned
 * twice.
 */
async function checkRecovery(model: LogModel, disk: MemoryFileSystem): Promise<void> {
  let next = disk
  let wasDamaged = false
  for (let start = 1; start <= 2; start++) {
    const opened = await model.open(next).catch((error: unknown) => {
      if (error instanceof StorageError) return null
      throw error
    })
    // Failing to open with a storage error is a valid outcome.
    if (opened === null) return
    const { directory, log, producers } = opened
    assert(log !== undefined, 'the log is missing')
    const isDamaged = log.damage !== null
    assert(isDamaged || !wasDamaged, 'corruption was no longer detected after a restart')
    wasDamaged = isDamaged
    await model.checkReads(log, true)
    if (log.appendRejection() === null) {
      await directory.journal.durable(startTerm(log, log.replica.hardState.term + 1))
      assert(log.endOffset >= model.acknowledged.length, `offset ${log.endOffset} was assigned twice`)
      await model.write(log, producers, 1)
      directory.journal.writeClaims()
      await directory.journal.durable(directory.journal.lastLsn)
    }
    next = next.kill()
  }
}

/** The CRC does not cover base offsets, so the scrubber must detect corrupt ones in sealed segments. */
async function checkScrubber(model: LogModel, disk: MemoryFileSystem): Promise<void> {
  const { log } = await model.open(disk)
  const scrub = new LogScrubber(log!)
  for (const segment of scrub.sealedSegments()) {
    const cursor = scrub.createCursor(segment)
    while ((await scrub.scrubNext(cursor, () => {})) > 0);
  }
  assert(log!.corruptRanges.count > 0, 'the scrubber missed a corrupt offset')
}

/**
 * Batch header bytes whose corruption a reader must detect. Excludes the offset and epoch: see
 * `checkScrubber`.
 */
const VALIDATED_HEADER_BYTES = [8, 9, 10, 11, 16, 17, 21, 22, 23, 24, 25, 26, 57, 60]

/**
 * Checks recovery from flipped bits, zeroed ranges, and truncated or deleted files, after a kill and after a
 * clean shutdown.
 */
export const corruption: Trial = {
  name: 'file corruption',
  async run(random) {
    let count = 0
    for (const isClosed of [true, false])
      for (const isClaimed of isClosed ? [true] : [true, false]) {
        const label = `${isClosed ? 'closed' : 'killed'}, ${isClaimed ? 'claimed' : 'not claimed'}`
        for (const [path, at, kind] of await corruptionCases(random, isClosed, isClaimed)) {
          await variation(`${label}: ${kind} of ${path} at ${at}`, async () => {
            const { ledger: model, disk } = await prepareDisk(isClosed, isClaimed)
            await corrupt(disk, path, at, kind)
            await checkRecovery(model, disk)
          })
          count++
        }
      }
    for (const byte of [3, 6, 7])
      await variation(`offset byte ${byte}`, async () => {
        const { ledger: model, disk } = await prepareDisk(true, true)
        await corrupt(disk, '/data/t-0/00000000000000000000.log', byte, 'bit')
        await checkScrubber(model, disk)
        count++
      })
    return count
  },
}

async function corruptionCases(
  random: () => number,
  isClosed: boolean,
  isClaimed: boolean,
): Promise<[string, number, Corruption][]> {
  const { disk } = await prepareDisk(isClosed, isClaimed)
  const cases: [string, number, Corruption][] = []
  for (const directory of ['/data', '/data/t-0']) {
    const names = await disk.list(directory)
    const lastLog = names.filter((name) => name.endsWith('.log')).at(-1)
    for (const name of names) {
      const path = `${directory}/${name}`
      if ((await disk.stat(path))!.isDirectory || name === '.lock') continue
      // Without a durability claim, a corrupt tail is indistinguishable from a power loss.
      if (name === lastLog && !isClaimed) continue
      const bytes = disk.peek(path)
      if (!name.startsWith('raft')) cases.push([path, 0, 'gone'])
      if (name.endsWith('.log')) cases.push(...batchCases(path, bytes, random))
      else cases.push(...randomCases(path, bytes, random))
    }
  }
  return cases.filter(([, , kind], index) => kind === 'gone' || index % CASE_STEP === 0)
}

function randomCases(path: string, bytes: Buffer, random: () => number): [string, number, Corruption][] {
  const count = bytes.length === 0 ? 0 : POSITIONS_PER_FILE
  return Array.from({ length: count }, (_, index) => [
    path,
    Math.floor(random() * bytes.length),
    (['bit', 'zeros', 'cut'] as const)[index % 3]!,
  ])
}

function batchCases(path: string, bytes: Buffer, random: () => number): [string, number, Corruption][] {
  const cases: [string, number, Corruption][] = []
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at += batchBytes(bytes, at)) {
    if (random() > 0.15) continue
    for (const byte of VALIDATED_HEADER_BYTES) cases.push([path, at + byte, 'bit'])
    cases.push([path, at, 'zeros'], [path, at + 5, 'cut'], [path, at, 'cut'])
  }
  return cases
}
