import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { baseName, parentDirectory } from '../files/file-names.ts'
import { type FileSystem, type OpenFile, wrapFileSystem } from '../files/file-system.ts'
import { nullIfDamaged, StorageError } from '../files/storage-error.ts'

const PAGE_BYTES = 4096

/** The contents of a file in an overlay: the first bytes of a file on the disk, and the pages that differ. */
interface FileContents {
  /** The path on the disk, or null for a new file. A rename does not change it. */
  readonly source: string | null
  sourceBytes: number
  byteLength: number
  readonly modifiedMs: number
  readonly pages: Map<number, Buffer>
}

/** A directory entry that hides the one on the disk. Null means that it was removed. */
type Entry = FileContents | 'directory' | null

/**
 * Returns a copy-on-write view of `disk`: reads see the disk, and changes stay in memory. Writing bytes that a file already
 * has takes no memory. The view takes no locks, never runs out of space, and cannot rename directories.
 * @param isWritable Selects the paths whose changes do reach the disk. Default: none.
 */
export function overlayFileSystem(disk: FileSystem, isWritable = (_path: string) => false): FileSystem {
  const { entriesOf, get, set } = createEntryTable()
  const load = async (path: string, creates = false): Promise<FileContents> => {
    const stat = get(path) === undefined ? await disk.stat(path) : null
    let entry = get(path)
    if (entry == null && (stat !== null || (creates && (await view.stat(parentDirectory(path))) !== null))) {
      const { byteLength = 0, modifiedMs = 0 } = stat ?? {}
      entry = get(path) ?? {
        source: stat && path,
        sourceBytes: byteLength,
        byteLength,
        modifiedMs,
        pages: new Map(),
      }
      set(path, entry)
    }
    if (entry == null || entry === 'directory') throw new StorageError('missing', path, 'no such file')
    return entry
  }
  const view: FileSystem = wrapFileSystem(disk, {
    async open(path, mode) {
      if (isWritable(path) || (mode === 'read' && get(path) === undefined)) return disk.open(path, mode)
      if (mode === 'create' && (await view.stat(path)) !== null)
        throw new StorageError('exists', path, 'file exists')
      const contents = await load(path, mode === 'create' || mode === 'append-or-create')
      return openContents(
        contents,
        contents.source === null ? null : await disk.open(contents.source, 'read'),
      )
    },
    async rename(from, to) {
      assert(isWritable(from) === isWritable(to), 'a file cannot move between an overlay and the disk')
      if (isWritable(from)) return disk.rename(from, to)
      const contents = await load(from)
      set(from, null)
      set(to, contents)
    },
    unlink: (path) => (isWritable(path) ? disk.unlink(path) : load(path).then(() => set(path, null))),
    async list(path) {
      if (get(path) === null) throw new StorageError('missing', path, 'no such directory')
      const names = new Set(get(path) === undefined ? await disk.list(path) : [])
      for (const [name, entry] of entriesOf(path))
        if (entry === null) names.delete(name)
        else names.add(name)
      return [...names].sort()
    },
    async makeDirectory(path) {
      if (isWritable(path)) return disk.makeDirectory(path)
      if ((await view.stat(path)) === null) set(path, 'directory')
    },
    async removeDirectory(path) {
      if (isWritable(path)) return disk.removeDirectory(path)
      entriesOf(path).clear()
      set(path, null)
    },
    async stat(path) {
      const entry = get(path)
      if (entry == null) return entry === null ? null : disk.stat(path)
      const { byteLength, modifiedMs } = entry === 'directory' ? { byteLength: 0, modifiedMs: 0 } : entry
      return { byteLength, modifiedMs, isDirectory: entry === 'directory' }
    },
    syncDirectory: async (path) => (isWritable(path) ? disk.syncDirectory(path) : undefined),
    freeBytes: async () => Number.POSITIVE_INFINITY,
    totalBytes: async () => Number.POSITIVE_INFINITY,
    lock: async () => ({ release() {} }),
  })
  return view
}

/** Returns the directory entries that an overlay has changed. */
function createEntryTable() {
  const directories = new Map<string, Map<string, Entry>>()
  const entriesOf = (path: string) =>
    getOrCreate(directories, path.replace(/^(\.\/)+|\/+$/g, '') || '.', () => new Map<string, Entry>())
  const set = (path: string, entry: Entry) => void entriesOf(parentDirectory(path)).set(baseName(path), entry)
  /** Returns undefined if the disk decides. A removed or new directory hides the files that the disk has in it. */
  const get = (path: string): Entry | undefined => {
    const parent = parentDirectory(path)
    if (entriesOf(parent).has(baseName(path))) return entriesOf(parent).get(baseName(path))
    return parent === path || get(parent) === undefined ? undefined : null
  }
  return { entriesOf, get, set }
}

function openContents(contents: FileContents, source: OpenFile | null): OpenFile {
  const { pages } = contents
  const pageOf = (position: number) => Math.floor(position / PAGE_BYTES)
  const readSource = async (target: Buffer, position: number) => {
    const count = Math.min(target.fill(0).length, contents.sourceBytes - position)
    if (count > 0) await source!.read(target.subarray(0, count), position)
    return target
  }
  const write = async (buffers: readonly Buffer[], position: number): Promise<number> => {
    const count = buffers.reduce((sum, buffer) => sum + buffer.length, 0)
    const start = pageOf(position) * PAGE_BYTES
    const stored = Buffer.allocUnsafe((pageOf(position + count - 1) + 1) * PAGE_BYTES - start)
    // A write replaces a bad sector.
    const isReadable = (await readSource(stored, start).catch(nullIfDamaged)) !== null
    let at = position
    for (const buffer of buffers)
      for (let rest = buffer; rest.length > 0; ) {
        const index = pageOf(at)
        const inPage = at % PAGE_BYTES
        const part = rest.subarray(0, PAGE_BYTES - inPage)
        const page = stored.subarray(at - inPage - start, at - inPage - start + PAGE_BYTES)
        if (pages.has(index) || !isReadable || !part.equals(page.subarray(inPage, inPage + part.length)))
          getOrCreate(pages, index, () => Buffer.from(page)).set(part, inPage)
        at += part.length
        rest = rest.subarray(part.length)
      }
    if (count > 0) contents.byteLength = Math.max(contents.byteLength, at)
    return count
  }
  return {
    fd: -1,
    async read(target, position) {
      const end = Math.min(position + target.length, contents.byteLength)
      for (let at = position, next = at; at < end; at = next) {
        const page = pages.get(pageOf(at))
        do next = Math.min(end, (pageOf(next) + 1) * PAGE_BYTES)
        while (page === undefined && next < end && !pages.has(pageOf(next)))
        const part = target.subarray(at - position, next - position)
        if (page === undefined) await readSource(part, at)
        else page.copy(part, 0, at % PAGE_BYTES)
      }
      return Math.max(0, end - position)
    },
    write,
    writeSynced: write,
    async sync() {},
    async truncate(byteLength) {
      for (const index of pages.keys()) if (index * PAGE_BYTES >= byteLength) pages.delete(index)
      pages.get(pageOf(byteLength))?.fill(0, byteLength % PAGE_BYTES)
      contents.sourceBytes = Math.min(contents.sourceBytes, byteLength)
      contents.byteLength = byteLength
    },
    byteLength: async () => contents.byteLength,
    close: async () => source?.close(),
  }
}
