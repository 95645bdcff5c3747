import { loadCodecIfNeeded } from '../../../src/protocol/compression.ts'
import {
  batchBytes,
  batchCompression,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../../src/protocol/record-batch.ts'
import { RecordCursor } from '../../../src/protocol/record-cursor.ts'
import { type FileSystem, readFileIfExists } from '../../../src/storage/files/file-system.ts'

const MAGIC_POSITION = 16

/** Returns whether `marker` is in `bytes`, or in the decompressed records of a batch at any position of them. */
export async function containsMarker(bytes: Buffer, marker: string): Promise<boolean> {
  if (bytes.includes(marker)) return true
  await loadCodecIfNeeded('zstd')
  for (let magic = bytes.indexOf(2, MAGIC_POSITION); magic >= 0; magic = bytes.indexOf(2, magic + 1)) {
    const at = magic - MAGIC_POSITION
    if (validateBatchHeader(bytes, at, bytes.length) !== null || !isBatchCrcValid(bytes, at)) continue
    if (batchCompression(bytes, at) !== 'none' && new RecordCursor(bytes, at).bytes.includes(marker))
      return true
    magic = at + batchBytes(bytes, at)
  }
  return false
}

/** Returns the paths of the files below `path` that contain `marker`. See `containsMarker`. */
export async function filesWithMarker(
  fileSystem: FileSystem,
  path: string,
  marker: string,
): Promise<string[]> {
  const found: string[] = []
  if ((await fileSystem.stat(path))?.isDirectory)
    for (const name of await fileSystem.list(path))
      found.push(...(await filesWithMarker(fileSystem, `${path}/${name}`, marker)))
  else if (await containsMarker((await readFileIfExists(fileSystem, path)) ?? Buffer.alloc(0), marker))
    found.push(path)
  return found
}
