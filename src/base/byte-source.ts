/** Fills `target` from the page cache without blocking. Returns false if part of the range is not cached. */
export type CachedRead = (fd: number, target: Buffer, position: number) => boolean

/**
 * A byte range of a file, to be sent or read. It keeps the file open, even if the file is unlinked. The
 * receiver must call `release` exactly once.
 */
export interface FileRegion {
  /** The file descriptor for sendfile(2), or -1 if the bytes are not in a real file. */
  readonly fd: number
  readonly position: number
  readonly byteLength: number
  /**
   * Reads up to `target.length` bytes, starting at `offsetBytes` within the region. Resolves to the number
   * read, which is 0 at the end.
   */
  read(target: Buffer, offsetBytes: number): Promise<number>
  /** Fills `target` synchronously from an encrypted file, whose `fd` is -1. Returns false if that is not possible. */
  decodeCached?(read: CachedRead, target: Buffer, offsetBytes: number): boolean
  release(): void
}

/** One part of a `ByteSource`: a file region, or a borrowed buffer that must not be modified. */
export type BytePart = Buffer | FileRegion

/**
 * A sequence of buffers and file regions that can be sent without copying. `byteLength` is their total size.
 */
export interface ByteSource {
  readonly byteLength: number
  readonly parts: readonly BytePart[]
}

export const EMPTY_SOURCE: ByteSource = { byteLength: 0, parts: [] }

/** Releases the file regions of a source that will not be sent. */
export function releaseSource(source: ByteSource): void {
  for (const part of source.parts) if (!Buffer.isBuffer(part)) part.release()
}

/**
 * Reads a source into one buffer and releases its file regions. Returns a promise only if a file must be
 * read. `allocate` provides the buffer, unless the source already is a single buffer.
 */
export function readByteSource(
  source: ByteSource,
  allocate: (byteLength: number) => Buffer = Buffer.allocUnsafe,
): Buffer | Promise<Buffer> {
  const { parts, byteLength } = source
  const [firstPart] = parts
  if (parts.length === 1 && Buffer.isBuffer(firstPart)) return firstPart
  const bytes = allocate(byteLength)
  let position = 0
  for (const part of parts) {
    if (!Buffer.isBuffer(part)) return readParts(source, bytes)
    position += part.copy(bytes, position)
  }
  return bytes
}

async function readParts(source: ByteSource, bytes: Buffer): Promise<Buffer> {
  let position = 0
  try {
    for (const part of source.parts) {
      if (Buffer.isBuffer(part)) position += part.copy(bytes, position)
      else
        for (let read = 0; read < part.byteLength; ) {
          const count = await part.read(bytes.subarray(position, position + part.byteLength - read), read)
          if (count === 0) throw new Error('the log file was truncated while it was being read')
          read += count
          position += count
        }
    }
    return bytes
  } finally {
    releaseSource(source)
  }
}
