import { crc32c } from '../../protocol/crc32c.ts'
import { CLOCK_FILE_NAME, parentDirectory } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists, withFile } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/** The clock state that a broker keeps across a restart. */
interface StoredTime {
  readonly wallMs: number
  /** For how long the broker had ignored a backward step of its clock, or 0. */
  readonly heldMs: number
}

// The file holds `wallMs` and `heldMs` (float64 each) and their CRC-32C, all big-endian.
const HELD_AT = 8
const CRC_AT = 16
const FILE_BYTES = 20

/**
 * Stores the last time that a broker knew, by which it recognizes a clock that is behind at startup. The
 * broker can run without the file, so damage and I/O failures are ignored.
 */
export class ClockFile {
  readonly #fileSystem: FileSystem
  readonly #path: string

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem
    this.#path = `${directory}/${CLOCK_FILE_NAME}`
  }

  async read(): Promise<StoredTime | null> {
    const bytes = await readFileIfExists(this.#fileSystem, this.#path).catch(nullIfFailed)
    if (bytes?.length !== FILE_BYTES || bytes.readUInt32BE(CRC_AT) !== crc32c(bytes, 0, CRC_AT)) return null
    return { wallMs: bytes.readDoubleBE(0), heldMs: bytes.readDoubleBE(HELD_AT) }
  }

  /** Overwrites the file in place, which takes one sync and also works on a full disk. */
  async write({ wallMs, heldMs }: StoredTime): Promise<void> {
    const bytes = Buffer.alloc(FILE_BYTES)
    bytes.writeDoubleBE(wallMs, 0)
    bytes.writeDoubleBE(heldMs, HELD_AT)
    bytes.writeUInt32BE(crc32c(bytes, 0, CRC_AT), CRC_AT)
    await withFile(this.#fileSystem, this.#path, 'append-or-create', async (file) => {
      const isNew = (await file.byteLength()) === 0
      await file.writeSynced([bytes], 0)
      if (isNew) await this.#fileSystem.syncDirectory(parentDirectory(this.#path))
    }).catch(nullIfFailed)
  }
}

function nullIfFailed(error: unknown): null {
  if (error instanceof StorageError) return null
  throw error
}
