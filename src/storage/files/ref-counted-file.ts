import { assert } from '../../base/assert.ts'
import type { CachedRead, FileRegion } from '../../base/byte-source.ts'
import type { OpenFile } from './file-system.ts'
import { StorageError } from './storage-error.ts'

/**
 * A reference-counted open file. It stays readable, even if unlinked, until the last reference is released.
 */
export class RefCountedFile {
  readonly file: OpenFile
  readonly #path: string
  readonly #onReadError: () => void
  readonly #onSharedChange: () => void
  readonly #onClose: () => void
  #refCount = 1

  /**
   * Wraps an open file with a reference count of one. Calls `onReadError` when `read` fails, `onSharedChange` when
   * `isShared` changes, and `onClose` when the count drops to zero.
   */
  constructor(
    file: OpenFile,
    path: string,
    onReadError: () => void,
    onSharedChange: () => void,
    onClose: () => void,
  ) {
    this.file = file
    this.#path = path
    this.#onReadError = onReadError
    this.#onSharedChange = onSharedChange
    this.#onClose = onClose
  }

  /**
   * Reads bytes that are expected to exist, and returns the number read.
   * @throws StorageError if the read fails or the file ends at or before `position`.
   */
  async read(target: Buffer, position: number): Promise<number> {
    try {
      const byteLength = await this.file.read(target, position)
      if (byteLength > 0 || target.length === 0) return byteLength
      throw new StorageError('corrupt', this.#path, 'the file is shorter than expected', { position })
    } catch (error) {
      this.#onReadError()
      throw error
    }
  }

  retain(): void {
    assert(this.#refCount > 0, 'a closed file must not get a new reference')
    this.#refCount++
    if (this.#refCount === 2) this.#onSharedChange()
  }

  release(): void {
    assert(this.#refCount > 0, "a file's reference count must not become negative")
    this.#refCount--
    if (this.#refCount === 1) this.#onSharedChange()
    if (this.#refCount > 0) return
    // A failed close loses no data, because everything that must be durable was already fsynced.
    this.file.close().catch(() => {})
    this.#onClose()
  }

  /** Whether there is any reference besides that of the owning segment. */
  get isShared(): boolean {
    return this.#refCount > 1
  }
}

/** A byte range of a segment file. Keeps the file open until `release` is called. */
export class SegmentRegion implements FileRegion {
  readonly position: number
  readonly byteLength: number
  readonly #shared: RefCountedFile
  #isHeld = true

  constructor(shared: RefCountedFile, position: number, byteLength: number) {
    shared.retain()
    this.#shared = shared
    this.position = position
    this.byteLength = byteLength
  }

  get fd(): number {
    return this.#shared.file.fd
  }

  read(target: Buffer, offsetBytes: number): Promise<number> {
    assert(this.#isHeld, 'a released file region must not be read')
    const length = Math.min(target.length, this.byteLength - offsetBytes)
    if (length <= 0) return Promise.resolve(0)
    return this.#shared.read(target.subarray(0, length), this.position + offsetBytes)
  }

  decodeCached(read: CachedRead, target: Buffer, offsetBytes: number): boolean {
    return this.#shared.file.decodeCached?.(read, target, this.position + offsetBytes) ?? false
  }

  release(): void {
    assert(this.#isHeld, 'a file region must not be released twice')
    this.#isHeld = false
    this.#shared.release()
  }
}
