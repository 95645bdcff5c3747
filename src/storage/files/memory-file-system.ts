import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { FileLock, FileStat, OpenFile, OpenMode, SharedFileSystem } from './file-system.ts'
import { ignoreResourceExhaustion, StorageError } from './storage-error.ts'

const PAGE_BYTES = 4096

/** The kinds of file system operation. */
export type DiskOperationKind =
  | 'open'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'rename'
  | 'unlink'
  | 'list'
  | 'make-directory'
  | 'remove-directory'
  | 'stat'
  | 'sync-directory'
  | 'free-bytes'
  | 'total-bytes'

export interface DiskOperation {
  readonly kind: DiskOperationKind
  readonly path: string
  /** The sequence number of the operation. It starts at 0, and again after `crash` or `kill`. */
  readonly index: number
}

/**
 * The faults that a test can inject. With `io`, `no-space` and `no-descriptors`, the operation fails and has
 * no effect. With `short`, a write stores only the first half of its bytes.
 */
export type DiskFault = 'io' | 'no-space' | 'no-descriptors' | 'short'

/**
 * A simulated file, with both its page cache contents and the durable contents that survive a power failure.
 */
class Inode {
  content: Buffer = Buffer.alloc(0)
  byteLength = 0
  durable: Buffer = Buffer.alloc(0)
  durableLength = 0
  /** Maps each dirty page to the version of the file that last modified it. */
  readonly dirty = new Map<number, number>()
  lockedBy: MemoryFileSystem | null = null
  /** The number of fsyncs that have started, and the highest of these numbers that has completed. */
  startedSync = 0
  completedSync = 0
  #version = 0

  write(bytes: Buffer, position: number): void {
    this.content = ensureCapacity(this.content, position + bytes.length)
    bytes.copy(this.content, position)
    this.markDirty(position, position + bytes.length)
    this.byteLength = Math.max(this.byteLength, position + bytes.length)
  }

  truncate(byteLength: number): void {
    this.content = ensureCapacity(this.content, byteLength)
    if (byteLength < this.byteLength) this.content.fill(0, byteLength, this.byteLength)
    this.markDirty(Math.min(byteLength, this.byteLength), Math.max(byteLength, this.byteLength))
    this.byteLength = byteLength
  }

  markDirty(start: number, end: number): void {
    this.#version++
    for (let page = Math.floor(start / PAGE_BYTES); page * PAGE_BYTES < end; page++) {
      this.dirty.set(page, this.#version)
    }
  }

  persistPage(page: number, bytes: Buffer): void {
    this.durable = ensureCapacity(this.durable, (page + 1) * PAGE_BYTES)
    bytes.copy(this.durable, page * PAGE_BYTES)
  }

  page(page: number): Buffer {
    this.content = ensureCapacity(this.content, (page + 1) * PAGE_BYTES)
    return this.content.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES)
  }

  /**
   * Simulates kernel writeback. `isWritten` decides whether each dirty page, and the file length, becomes
   * durable.
   */
  writeBack(isWritten: () => boolean): void {
    for (const page of [...this.dirty.keys()]) {
      if (!isWritten()) continue
      this.persistPage(page, this.page(page))
      this.dirty.delete(page)
    }
    if (isWritten()) this.durableLength = this.byteLength
  }

  /**
   * Reverts the file to its durable contents. `survives` decides whether each dirty page, and the file
   * length, is kept.
   */
  simulatePowerLoss(survives: () => boolean): void {
    for (const page of this.dirty.keys()) if (survives()) this.persistPage(page, this.page(page))
    if (survives()) this.durableLength = this.byteLength
    this.durable = ensureCapacity(this.durable, this.durableLength)
    this.durable.fill(0, this.durableLength)
    this.content = Buffer.from(this.durable)
    this.byteLength = this.durableLength
    this.dirty.clear()
  }
}

function ensureCapacity(buffer: Buffer, byteLength: number): Buffer {
  if (buffer.length >= byteLength) return buffer
  const larger = Buffer.alloc(Math.max(byteLength, buffer.length * 2, PAGE_BYTES))
  buffer.copy(larger)
  return larger
}

type Directory = Map<string, Inode | Directory>

/**
 * The simulated directory hierarchy, with each directory's current entries and its entries as of the last
 * fsync.
 */
class DirectoryTree {
  readonly root: Directory = new Map()
  readonly synced = new Map<Directory, Directory>()

  directory(path: string): Directory | null {
    let current: Directory = this.root
    for (const name of path.split('/')) {
      if (name === '') continue
      const next = current.get(name)
      if (!(next instanceof Map)) return null
      current = next
    }
    return current
  }

  lookup(path: string): Inode | Directory | null {
    const [parent, name] = this.split(path)
    return name === '' ? this.root : (parent?.get(name) ?? null)
  }

  split(path: string): [Directory | null, string] {
    const slashIndex = path.lastIndexOf('/')
    return [this.directory(path.slice(0, Math.max(0, slashIndex))), path.slice(slashIndex + 1)]
  }

  /**
   * Decides which unsynced renames survive a power failure, by file name. The old and new name share one
   * outcome, because renames are atomic on a journaling file system.
   */
  #resolveRenames(directory: Directory, synced: Directory, survives: () => boolean): Map<string, boolean> {
    const syncedNames = new Map([...synced].map(([name, entry]) => [entry, name]))
    const renamed = new Map<string, boolean>()
    for (const [name, entry] of directory) {
      const oldName = syncedNames.get(entry)
      if (oldName === undefined || oldName === name || directory.get(oldName) === entry) continue
      const isDone = survives()
      renamed.set(name, isDone).set(oldName, isDone)
    }
    return renamed
  }

  simulatePowerLoss(directory: Directory, survives: () => boolean): void {
    const synced: Directory = this.synced.get(directory) ?? new Map()
    const renamed = this.#resolveRenames(directory, synced, survives)
    for (const name of new Set([...directory.keys(), ...synced.keys()])) {
      const durable = synced.get(name)
      if (directory.get(name) === durable || (renamed.get(name) ?? survives())) continue
      if (durable === undefined) directory.delete(name)
      else directory.set(name, durable)
    }
    for (const entry of directory.values()) {
      if (entry instanceof Map) this.simulatePowerLoss(entry, survives)
      else entry.simulatePowerLoss(survives)
    }
    this.synced.set(directory, new Map(directory))
  }
}

/**
 * An in-memory file system that tracks which writes were fsynced. Use it to simulate a power failure
 * (`crash`), a killed process (`kill`), a full disk or I/O errors. After `crash` or `kill`, operations on
 * the old instance never complete.
 */
export class MemoryFileSystem implements SharedFileSystem {
  /** Called before every operation. Return a fault to inject it, or null to let the operation run. */
  onOperation: ((operation: DiskOperation) => DiskFault | null) | null = null
  /** The size of the disk in bytes. Default: unlimited. */
  capacityBytes = Number.POSITIVE_INFINITY
  /** The part of `capacityBytes` to treat as used by other programs. */
  foreignBytes = 0
  /** Awaited in every operation, to simulate latency. Default: one microtask. */
  delay: (operation: DiskOperation) => Promise<void> = () => Promise.resolve()
  operationCount = 0
  readonly #tree: DirectoryTree
  #isAlive = true

  constructor(tree: unknown = new DirectoryTree()) {
    assert(
      tree instanceof DirectoryTree,
      'an in-memory file system must start empty or as a copy of another one',
    )
    this.#tree = tree
  }

  /**
   * Simulates a power failure, which discards all unsynced data. If you pass `random`, each unsynced page,
   * file length and file name survives with a probability of 50%. Returns the file system for the next
   * broker.
   */
  crash(random?: () => number): MemoryFileSystem {
    this.#tree.simulatePowerLoss(this.#tree.root, random === undefined ? () => false : () => random() < 0.5)
    return this.kill()
  }

  /** Simulates kernel writeback by making a random part of the unsynced data durable. */
  writeBack(random: () => number): void {
    const visit = (directory: Directory): void => {
      for (const entry of directory.values()) {
        if (entry instanceof Map) visit(entry)
        else entry.writeBack(() => random() < 0.5)
      }
      if (random() < 0.5) this.#tree.synced.set(directory, new Map(directory))
    }
    visit(this.#tree.root)
  }

  /** Simulates `kill -9`, which keeps all written data. Returns the file system for the next broker. */
  kill(): MemoryFileSystem {
    this.#isAlive = false
    const next = new MemoryFileSystem(this.#tree)
    next.capacityBytes = this.capacityBytes
    next.foreignBytes = this.foreignBytes
    return next
  }

  /** Returns a copy of a file's current contents. */
  peek(path: string): Buffer {
    const inode = this.#inode(path)
    return Buffer.from(inode.content.subarray(0, inode.byteLength))
  }

  /** Durably overwrites bytes in a file, to corrupt it or set up a fixture. Creates missing paths. */
  poke(path: string, position: number, bytes: Buffer): void {
    this.#createDirectories(path.slice(0, path.lastIndexOf('/')))
    const [parent, name] = this.#tree.split(path)
    if (!parent!.has(name)) parent!.set(name, new Inode())
    const inode = this.#inode(path)
    inode.write(bytes, position)
    inode.simulatePowerLoss(() => true)
    let current = this.#tree.root
    for (const part of path.split('/')) {
      this.#tree.synced.set(current, new Map(current))
      const next = current.get(part)
      if (next instanceof Map) current = next
    }
  }

  /** Returns the free disk space in bytes. Visits every file if the capacity is limited. */
  availableBytes(): number {
    return this.capacityBytes === Number.POSITIVE_INFINITY
      ? this.capacityBytes
      : this.capacityBytes - this.foreignBytes - this.usedBytes()
  }

  usedBytes(): number {
    const sum = (directory: Directory): number => {
      let bytes = 0
      for (const entry of directory.values()) bytes += entry instanceof Map ? sum(entry) : entry.byteLength
      return bytes
    }
    return sum(this.#tree.root)
  }

  async open(path: string, mode: OpenMode): Promise<OpenFile> {
    await this.enter('open', path)
    const [parent, name] = this.#tree.split(path)
    const entry = parent?.get(name)
    if (parent === null || entry instanceof Map) throw new StorageError('missing', path, 'no such directory')
    if (mode === 'create' && entry !== undefined) throw new StorageError('exists', path, 'file exists')
    if (entry !== undefined) return new MemoryFile(this, path, entry)
    if (mode === 'read' || mode === 'update') throw new StorageError('missing', path, 'no such file')
    const inode = new Inode()
    parent.set(name, inode)
    return new MemoryFile(this, path, inode)
  }

  async rename(from: string, to: string): Promise<void> {
    await this.enter('rename', from)
    const [source, name] = this.#tree.split(from)
    const [target, newName] = this.#tree.split(to)
    const entry = source?.get(name)
    if (entry === undefined || target === null) throw new StorageError('missing', from, 'no such file')
    source!.delete(name)
    target.set(newName, entry)
  }

  async link(from: string, to: string): Promise<boolean> {
    await this.enter('rename', from)
    const [parent, name] = this.#tree.split(to)
    if (parent === null) throw new StorageError('missing', to, 'no such directory')
    if (parent.has(name)) throw new StorageError('exists', to, 'file exists')
    parent.set(name, this.#inode(from))
    return true
  }

  statEntries(directory: string, names: readonly string[]): Promise<(FileStat | null)[]> {
    return Promise.all(names.map((name) => this.stat(`${directory}/${name}`)))
  }

  async removeEmptyDirectory(path: string): Promise<void> {
    await this.enter('remove-directory', path)
    if (this.#tree.directory(path)?.size !== 0) throw new StorageError('io', path, 'not an empty directory')
    const [parent, name] = this.#tree.split(path)
    parent!.delete(name)
  }

  async unlink(path: string): Promise<void> {
    await this.enter('unlink', path)
    const [parent, name] = this.#tree.split(path)
    if (!parent?.delete(name)) throw new StorageError('missing', path, 'no such file')
  }

  async list(path: string): Promise<string[]> {
    await this.enter('list', path)
    const directory = this.#tree.directory(path)
    if (directory === null) throw new StorageError('missing', path, 'no such directory')
    return [...directory.keys()].sort()
  }

  async makeDirectory(path: string): Promise<void> {
    await this.enter('make-directory', path)
    this.#createDirectories(path)
  }

  async removeDirectory(path: string): Promise<void> {
    await this.enter('remove-directory', path)
    const [parent, name] = this.#tree.split(path)
    parent?.delete(name)
  }

  async stat(path: string): Promise<FileStat | null> {
    await this.enter('stat', path)
    const entry = this.#tree.lookup(path)
    if (entry === null) return null
    const isDirectory = entry instanceof Map
    return { byteLength: isDirectory ? 0 : entry.byteLength, isDirectory, modifiedMs: 0 }
  }

  async ignoresCase(): Promise<boolean> {
    return false
  }

  async syncDirectory(path: string): Promise<void> {
    await this.enter('sync-directory', path)
    const directory = this.#tree.directory(path)
    if (directory === null) throw new StorageError('missing', path, 'no such directory')
    this.#tree.synced.set(directory, new Map(directory))
  }

  async freeBytes(path: string): Promise<number> {
    await this.enter('free-bytes', path)
    return Math.max(0, this.availableBytes())
  }

  async totalBytes(path: string): Promise<number> {
    await this.enter('total-bytes', path)
    return this.capacityBytes
  }

  withBlockingIo<T>(work: () => Promise<T>): Promise<T> {
    return work()
  }

  async lock(path: string, content: string | null): Promise<FileLock> {
    const file = await this.open(path, content === null ? 'read' : 'append-or-create')
    const inode = this.#inode(path)
    if (inode.lockedBy?.isAlive) {
      const holder = inode.content.toString('utf8', 0, inode.byteLength).trim()
      throw new StorageError('locked', path, `in use by ${holder}`)
    }
    inode.lockedBy = this
    if (content !== null) {
      await file.write([Buffer.from(content)], 0).catch(ignoreResourceExhaustion)
      await file.truncate(Buffer.byteLength(content))
    }
    return {
      release: () => {
        inode.lockedBy = null
      },
    }
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  /** Counts and delays an operation, and throws any injected fault. Returns true for a short write. */
  async enter(kind: DiskOperationKind, path: string): Promise<boolean> {
    const operation = { kind, path, index: this.operationCount++ }
    await this.delay(operation)
    if (!this.#isAlive) await new Promise<never>(() => {})
    const fault = this.onOperation?.(operation) ?? null
    if (fault === 'io')
      throw new StorageError(kind === 'read' ? 'unreadable' : 'io', path, `injected failure of ${kind}`)
    if (fault === 'no-descriptors') throw new StorageError(fault, path, `injected EMFILE in ${kind}`)
    if (fault === 'no-space') throw new StorageError('no-space', path, `injected ENOSPC in ${kind}`)
    return fault === 'short'
  }

  #inode(path: string): Inode {
    const entry = this.#tree.lookup(path)
    if (!(entry instanceof Inode)) throw new StorageError('missing', path, 'no such file')
    return entry
  }

  #createDirectories(path: string): void {
    let current = this.#tree.root
    for (const name of path.split('/')) {
      if (name === '') continue
      const next = getOrCreate(current, name, () => new Map())
      if (!(next instanceof Map))
        throw new StorageError('exists', path, 'a component of the path is a file, not a directory')
      current = next
    }
  }
}

class MemoryFile implements OpenFile {
  readonly fd = -1
  readonly #fileSystem: MemoryFileSystem
  readonly #path: string
  readonly #inode: Inode
  #isOpen = true

  constructor(fileSystem: MemoryFileSystem, path: string, inode: Inode) {
    this.#fileSystem = fileSystem
    this.#path = path
    this.#inode = inode
  }

  async read(target: Buffer, position: number): Promise<number> {
    await this.#enter('read')
    const end = Math.min(this.#inode.byteLength, position + target.length)
    return end <= position ? 0 : this.#inode.content.copy(target, 0, position, end)
  }

  async write(buffers: readonly Buffer[], position: number): Promise<number> {
    const isShort = await this.#enter('write')
    let bytesMax = buffers.reduce((sum, buffer) => sum + buffer.length, 0)
    if (isShort && bytesMax > 1) bytesMax >>= 1
    const growth = position + bytesMax - this.#inode.byteLength
    const availableBytes = this.#fileSystem.availableBytes()
    if (growth > availableBytes) {
      bytesMax -= growth - Math.max(0, availableBytes)
      if (bytesMax <= 0) throw new StorageError('no-space', this.#path, 'the disk is full')
    }
    let written = 0
    for (const buffer of buffers) {
      const part = buffer.subarray(0, bytesMax - written)
      this.#inode.write(part, position + written)
      written += part.length
    }
    return written
  }

  /**
   * Simulates a durable write. It counts as a write and an fsync, so a test can inject a fault into either.
   */
  async writeSynced(buffers: readonly Buffer[], position: number): Promise<number> {
    const written = await this.write(buffers, position)
    await this.sync()
    return written
  }

  async sync(): Promise<void> {
    const inode = this.#inode
    const { byteLength } = inode
    const number = ++inode.startedSync
    const pages = Buffer.allocUnsafe(inode.dirty.size * PAGE_BYTES)
    const dirtyPages = [...inode.dirty].map(([page, version], index) => {
      const bytes = pages.subarray(index * PAGE_BYTES, (index + 1) * PAGE_BYTES)
      inode.page(page).copy(bytes)
      return { page, version, bytes }
    })
    try {
      await this.#enter('sync')
    } catch (error) {
      // Like Linux, mark the pages clean after a failed fsync. Reads still return the data, but it is not
      // durable.
      for (const { page, version } of dirtyPages)
        if (inode.dirty.get(page) === version) inode.dirty.delete(page)
      throw error
    }
    // A later fsync has stored newer versions of these pages.
    if (number < inode.completedSync) return
    inode.completedSync = number
    for (const { page, version, bytes } of dirtyPages) {
      inode.persistPage(page, bytes)
      if (inode.dirty.get(page) === version) inode.dirty.delete(page)
    }
    inode.durableLength = byteLength
  }

  async truncate(byteLength: number): Promise<void> {
    await this.#enter('truncate')
    this.#inode.truncate(byteLength)
  }

  async byteLength(): Promise<number> {
    await this.#enter('stat')
    return this.#inode.byteLength
  }

  async close(): Promise<void> {
    assert(this.#isOpen, `${this.#path} closed twice`)
    this.#isOpen = false
  }

  #enter(kind: DiskOperationKind): Promise<boolean> {
    assert(this.#isOpen, `${kind} of ${this.#path} after it was closed`)
    return this.#fileSystem.enter(kind, this.#path)
  }
}
