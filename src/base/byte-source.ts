/**
 * A stretch of a file that is to be sent or read. It holds its file open until released, also when the file is
 * unlinked meanwhile; whoever gets one releases it exactly once.
 */
export interface FileRegion {
  /** Descriptor for sendfile(2), or -1 where the bytes are not in a real file. */
  readonly fd: number
  readonly position: number
  readonly byteLength: number
  /** Reads up to `target.length` bytes from `offsetBytes` into the region; resolves to the count, 0 at its end. */
  read(target: Buffer, offsetBytes: number): Promise<number>
  release(): void
}

/** Bytes in memory (borrowed, never changed afterwards) or in a file. */
export type BytePart = Buffer | FileRegion

/** Bytes to be sent as they lie, in order. `byteLength` is the sum of the parts. */
export interface ByteSource {
  readonly byteLength: number
  readonly parts: readonly BytePart[]
}

export const EMPTY_SOURCE: ByteSource = { byteLength: 0, parts: [] }

/** Gives back every file region of a source that will not be sent. */
export function releaseSource(source: ByteSource): void {
  for (const part of source.parts) if (!Buffer.isBuffer(part)) part.release()
}

/**
 * The bytes of a source, in memory, which is given back. A promise where some lie in a file. `allocate` makes the memory for what is not in
 * one piece.
 */
export function bytesOf(
  source: ByteSource,
  allocate: (byteLength: number) => Buffer = Buffer.allocUnsafe,
): Buffer | Promise<Buffer> {
  const { parts, byteLength } = source
  const [only] = parts
  if (parts.length === 1 && Buffer.isBuffer(only)) return only
  const bytes = allocate(byteLength)
  let at = 0
  for (const part of parts) {
    if (!Buffer.isBuffer(part)) return readParts(source, bytes)
    at += part.copy(bytes, at)
  }
  return bytes
}

async function readParts(source: ByteSource, bytes: Buffer): Promise<Buffer> {
  let at = 0
  try {
    for (const part of source.parts) {
      if (Buffer.isBuffer(part)) at += part.copy(bytes, at)
      else
        for (let read = 0; read < part.byteLength; ) {
          const count = await part.read(bytes.subarray(at, at + part.byteLength - read), read)
          if (count === 0) throw new Error('the log file was truncated while it was being read')
          read += count
          at += count
        }
    }
    return bytes
  } finally {
    releaseSource(source)
  }
}
