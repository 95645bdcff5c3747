import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'

/** Copies the data directory of a stopped broker, as a disk snapshot does. */
export async function copyOfDisk(disk: MemoryFileSystem, path = '/data', copy = new MemoryFileSystem()) {
  await copy.makeDirectory(path)
  for (const child of (await disk.list(path)).map((name) => `${path}/${name}`))
    if ((await disk.stat(child))!.isDirectory) await copyOfDisk(disk, child, copy)
    else copy.poke(child, 0, disk.peek(child))
  return copy
}
