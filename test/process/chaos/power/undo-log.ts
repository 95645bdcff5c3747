import * as fs from 'node:fs'
import { dirname, join } from 'node:path'

const HEADER_BYTES = 48
const PAGE_BYTES = 4096

interface Change {
  readonly kind: string
  readonly inode: number
  /** The monotonic time of the recorded file operation, in nanoseconds. */
  readonly stamp: number
  readonly position: number
  readonly count: number
  readonly fileBytes: number
  readonly data: Buffer
}

/** Which unsynced changes are lost: all, or a subset chosen with this random number generator. */
export type PowerLoss = 'all' | (() => number)

/**
 * Undoes the unsynced changes that `undo-recorder.c` recorded. Files lose all or some pages. Directories lose
 * all or the most recent changes, as on a journaling file system. Returns the number of affected changes.
 */
export function undoUnsynced(directory: string, loss: PowerLoss): number {
  const changes = readLog(join(directory, 'log'))
  const synced = new Map<number | string, number>()
  for (const { kind, inode, stamp, data } of changes) {
    if (kind === 'S') synced.set(inode, Math.max(stamp, synced.get(inode) ?? 0))
    if (kind === 'D') synced.set(data.toString(), Math.max(stamp, synced.get(data.toString()) ?? 0))
  }
  const isSynced = (key: number | string, { stamp }: Change): boolean => stamp < (synced.get(key) ?? 0)
  const written = changes.filter((each) => 'WT'.includes(each.kind) && !isSynced(each.inode, each))
  const renamed = changes.filter((each) => {
    const paths = namesOf(each).map(dirname)
    return 'CRUMX'.includes(each.kind) && !paths.every((path) => isSynced(path, each))
  })
  const from = loss === 'all' ? 0 : (renamed[Math.floor(loss() * (renamed.length + 1))]?.stamp ?? Infinity)
  const lostNames = renamed.filter(({ stamp }) => stamp >= from)
  undoWrites(directory, written, loss)
  for (const change of lostNames.reverse()) undoDirectoryChange(directory, change)
  fs.rmSync(directory, { recursive: true })
  fs.mkdirSync(directory)
  return written.length + lostNames.length
}

function readLog(path: string): Change[] {
  const bytes = fs.readFileSync(path)
  const changes: Change[] = []
  const int64 = (at: number): number => Number(bytes.readBigUInt64LE(at))
  for (let at = 0; at + HEADER_BYTES <= bytes.length; ) {
    const kind = String.fromCharCode(bytes.readUInt32LE(at))
    const end = at + HEADER_BYTES + bytes.readUInt32LE(at + 4)
    const [inode = 0, stamp = 0, position = 0, count = 0, fileBytes = 0] = [8, 16, 24, 32, 40].map((field) =>
      int64(at + field),
    )
    // '!' means that the preceding call failed.
    if (kind === '!') changes.pop()
    else
      changes.push({
        kind,
        inode,
        stamp,
        position,
        count,
        fileBytes,
        data: bytes.subarray(at + HEADER_BYTES, end),
      })
    at = end
  }
  return changes
}

function namesOf({ data }: Change): string[] {
  return data
    .toString()
    .split('\0')
    .filter((name) => name !== '')
}

function undoWrites(directory: string, written: readonly Change[], loss: PowerLoss): void {
  const byFile = new Map<number, Change[]>()
  for (const change of written) byFile.set(change.inode, [...(byFile.get(change.inode) ?? []), change])
  for (const [inode, changes] of byFile) {
    const fd = fs.openSync(join(directory, `file-${inode}`), 'r+')
    const roll = loss === 'all' ? 0 : loss()
    // A third of the files lose all changes, a third lose some pages, and a third lose nothing.
    if (roll < 1 / 3 || changes.some(({ kind }) => kind === 'T'))
      for (const change of changes.reverse()) undoWrite(fd, change)
    else if (roll < 2 / 3) losePages(fd, changes, loss as () => number)
    fs.closeSync(fd)
  }
}

function undoWrite(fd: number, { position, fileBytes, data }: Change): void {
  fs.writeSync(fd, data, 0, data.length, position)
  fs.ftruncateSync(fd, fileBytes)
}

/** Reverts random pages but keeps the file length. Lost pages that had no earlier content become zeros. */
function losePages(fd: number, changes: readonly Change[], random: () => number): void {
  const isLost = new Map<number, boolean>()
  for (const { position, count, data } of [...changes].reverse()) {
    for (let at = position; at < position + count; ) {
      const page = Math.floor(at / PAGE_BYTES)
      const end = Math.min(position + count, (page + 1) * PAGE_BYTES)
      if (!isLost.has(page)) isLost.set(page, random() < 0.5)
      if (isLost.get(page) === true) {
        const before = Buffer.alloc(end - at)
        if (at - position < data.length) data.copy(before, 0, at - position, end - position)
        fs.writeSync(fd, before, 0, before.length, at)
      }
      at = end
    }
  }
}

function undoDirectoryChange(directory: string, change: Change): void {
  const [from = '', to = ''] = namesOf(change)
  const savedPath = join(directory, `lost-${change.stamp}`)
  const isLost = change.fileBytes === 1
  if (change.kind === 'C') fs.rmSync(from, { force: true })
  if (change.kind === 'R' && fs.existsSync(to)) fs.renameSync(to, from)
  if (change.kind === 'R' && isLost) fs.linkSync(savedPath, to)
  // A file cannot return if the removal of its directory was synced.
  if (change.kind === 'U' && isLost && fs.existsSync(dirname(from))) fs.linkSync(savedPath, from)
  if (change.kind === 'X') fs.mkdirSync(from, { recursive: true })
  // Keep a directory that contains synced entries.
  if (change.kind === 'M' && fs.existsSync(from) && fs.readdirSync(from).length === 0) fs.rmdirSync(from)
}
