import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import { packageRoot } from '../support/runtime/package-root.ts'

const DIRECTORY = join(packageRoot, 'test/compatibility/releases')

/** The files that each release has. Those that end in `.br` are compressed with Brotli. */
type ReleaseFile = 'data-set.msgpack.br' | 'openapi.json.br' | 'names.txt' | 'outbox.sql.br'

/** The record of the last build with format 12. It has only a data set and outbox tables, which need a migration. */
export const FORMAT_12 = 'format-12'

/** Returns the versions whose data and interfaces are recorded, oldest first. */
export function recordedVersions(): string[] {
  return readdirSync(DIRECTORY)
    .filter((name) => name !== FORMAT_12)
    .sort((one, other) => one.localeCompare(other, 'en', { numeric: true }))
}

export function readReleaseFile(version: string, name: ReleaseFile): Buffer {
  const bytes = readFileSync(join(DIRECTORY, version, name))
  return name.endsWith('.br') ? brotliDecompressSync(bytes) : bytes
}

export function writeReleaseFile(version: string, name: ReleaseFile, content: Buffer | string): void {
  // A large window lets the copies of a data directory share their bytes.
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 9 }
  mkdirSync(join(DIRECTORY, version), { recursive: true })
  writeFileSync(
    join(DIRECTORY, version, name),
    name.endsWith('.br') ? brotliCompressSync(content, { params }) : content,
  )
}
