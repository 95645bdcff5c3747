import { isBatchCrcValid } from '../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import type { DataDirectory } from '../../src/storage/directory/data-directory.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../src/storage/files/storage-error.ts'
import type { Log } from '../../src/storage/log/log.ts'
import { baseOffsets, openAsLeader, openDirectory, readBytes } from '../support/fixtures/storage.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

const CONFIG = { segmentBytesMax: 700, indexIntervalBytes: 100 }
/** Files that are rebuilt from the log if they are missing or invalid. */
const DERIVED = /\.(index|timeindex|snapshot|txnindex)$|leader-epoch-checkpoint$|-checkpoint$/

interface Template {
  readonly files: ReadonlyMap<string, Buffer>
  readonly records: Buffer
  readonly endOffset: number
}

/** Mutates or deletes one file of a data directory. The directory must open or fail with a `StorageError`. */
export class DirectoryTarget implements FuzzTarget {
  readonly name = 'directory'
  readonly weight = 2
  readonly #templates: Template[] = []

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    if (this.#templates.length === 0)
      this.#templates.push(await createTemplate('closed'), await createTemplate('killed'))
    const { files, records, endOffset } = random.pick(this.#templates)
    const path = random.pick([...files.keys()])
    const isDeleted = random.chance(0.1)
    const content = isDeleted ? null : mutated(random, files.get(path)!)
    inputs.set(path, content ?? Buffer.from('removed'))
    const fileSystem = new MemoryFileSystem()
    for (const [name, bytes] of files)
      if (name !== path) fileSystem.poke(name, 0, bytes)
      else if (content !== null) fileSystem.poke(name, 0, content)
    const kind = path.replace(/^.*\//, '').replace(/^\d+\./, '.')
    let directory: DataDirectory
    try {
      directory = await openDirectory(fileSystem, { config: CONFIG })
    } catch (error) {
      if (error instanceof StorageError) return `${kind} rejected ${error.kind}`
      throw error
    }
    try {
      const log = directory.get('t', 0)
      if (log === null || log === undefined) {
        invariant(!DERIVED.test(path), `a corrupt ${kind} caused the loss of the log`)
        return `${kind} no log`
      }
      const read = await readAll(log)
      if (typeof read === 'string') {
        invariant(!DERIVED.test(path), `a corrupt ${kind} made the log unreadable: ${read}`)
        return `${kind} unreadable ${read}`
      }
      if (DERIVED.test(path)) {
        invariant(log.endOffset === endOffset, `a corrupt ${kind} changed the end offset`)
        invariant(read.equals(records), `a corrupt ${kind} changed the log content`)
      }
      return `${kind} opened ${log.endOffset === endOffset ? 'whole' : 'shorter'}`
    } finally {
      await directory.close().catch((error: unknown) => {
        if (!(error instanceof StorageError)) throw error
      })
    }
  }
}

async function readAll(log: Log): Promise<Buffer | string> {
  try {
    await log.offsetForTimestamp(1_700_000_000_000, log.endOffset)
    const { bytes } = await readBytes(log, log.startOffset)
    for (const [index] of baseOffsets(bytes).entries()) if (index > 100) break
    return bytes
  } catch (error) {
    if (error instanceof StorageError) return error.kind
    if (error instanceof Error && error.message.endsWith('is out of range')) return 'out of range'
    throw error
  }
}

/** Builds a data directory with several segments, several producers and two terms. */
async function createTemplate(end: 'closed' | 'killed'): Promise<Template> {
  const fileSystem = new MemoryFileSystem()
  const directory = await openDirectory(fileSystem, { config: CONFIG })
  const log = await openAsLeader(directory)
  for (let index = 0; index < 12; index++) {
    if (index === 8) await openAsLeader(directory)
    const batch = encodeBatch({
      baseOffset: log.endOffset,
      leaderEpoch: log.marks.last().term,
      producerId: index % 3,
      producerEpoch: 0,
      baseSequence: Math.floor(index / 3) * 2,
      records: [0, 1].map((record) => ({
        timestamp: 1_700_000_000_000 + index * 10 + record,
        key: Buffer.from('key'),
        value: Buffer.alloc(60, index),
      })),
    })
    invariant(isBatchCrcValid(batch, 0), 'a template batch must have a valid CRC')
    log.append(batch)
  }
  await log.flushAll()
  log.highWatermark = log.endOffset
  const { endOffset } = log
  const { bytes } = await readBytes(log, 0)
  if (end === 'closed') await directory.close()
  return {
    files: await contents(end === 'closed' ? fileSystem : fileSystem.kill(), ''),
    records: bytes,
    endOffset,
  }
}

async function contents(fileSystem: MemoryFileSystem, path: string): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>()
  for (const name of await fileSystem.list(path === '' ? '/' : path)) {
    const inner = `${path}/${name}`
    if ((await fileSystem.stat(inner))?.isDirectory === true)
      for (const [each, bytes] of await contents(fileSystem, inner)) files.set(each, bytes)
    else files.set(inner, fileSystem.peek(inner))
  }
  return files
}
