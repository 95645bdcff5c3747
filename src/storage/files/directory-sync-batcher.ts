import type { FileSystem } from './file-system.ts'

/**
 * Coalesces concurrent fsyncs of one directory. All calls made during an fsync share the next fsync and its
 * result.
 */
export class DirectorySyncBatcher {
  readonly #fileSystem: FileSystem
  readonly #path: string
  #running: Promise<void> = Promise.resolve()
  #next: Promise<void> | null = null

  constructor(fileSystem: FileSystem, path: string) {
    this.#fileSystem = fileSystem
    this.#path = path
  }

  /**
   * Resolves once all directory entries changed before this call are durable.
   * @throws StorageError if the fsync fails.
   */
  sync(): Promise<void> {
    this.#next ??= this.#syncAfter(this.#running)
    return this.#next
  }

  async #syncAfter(previous: Promise<void>): Promise<void> {
    await previous
    const syncing = this.#fileSystem.syncDirectory(this.#path)
    this.#next = null
    // The next fsync waits for this one, whether it succeeds or fails.
    this.#running = syncing.catch(() => {})
    await syncing
  }
}
