/**
 * The layout of a data directory that several processes share. Process 0 uses the directory itself, and process N
 * uses `processes/N` in it. A single broker's directory therefore grows without moving a file.
 */

import { hostname } from 'node:os'
import { resolve } from 'node:path'
import type { Environment } from '../../../base/environment.ts'
import { messageOf } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { sleep } from '../../../base/timing.ts'
import { METADATA_TOPIC } from '../../../broker/metadata/internal-topics.ts'
import { checkDirectoryFormat, pendingMigrationOf } from '../../../storage/directory/directory-format.ts'
import { readMetaProperties } from '../../../storage/directory/directory-identity.ts'
import { throwIfRestoreUnfinished } from '../../../storage/directory/restore-marker.ts'
import { PROCESS_COUNT_NAME, PROCESSES_NAME } from '../../../storage/files/file-names.ts'
import {
  type FileLock,
  type FileSystem,
  readFileIfExists,
  replaceFileAtomically,
} from '../../../storage/files/file-system.ts'
import { isStorageError } from '../../../storage/files/storage-error.ts'
import { isVoter } from '../../../storage/inspection/force-single-voter.ts'
import { loadJournal } from '../../../storage/journal/journal-loader.ts'
import { usageError } from '../../common/cli-error.ts'

const HOST_ID_NAME = 'host-id'
/** How long a new supervisor waits for the processes of a killed one to exit. */
const ORPHAN_EXIT_MS_MAX = 5000
const LOCK_RETRY_MS = 50

/** Returns the data directory of one process. */
export function processDirectory(root: string, index: number): string {
  return index === 0 ? root : `${root}/${PROCESSES_NAME}/${index}`
}

/** Returns the numbers of the processes that have a directory in `root`, in ascending order. Always includes 0. */
export async function listProcesses(fileSystem: FileSystem, root: string): Promise<number[]> {
  const path = `${root}/${PROCESSES_NAME}`
  const isShared = (await fileSystem.stat(root))?.isDirectory && (await fileSystem.stat(path))?.isDirectory
  const names = isShared ? await fileSystem.list(path) : []
  return [0, ...names.filter((name) => /^[1-9]\d*$/.test(name)).map(Number)].sort((a, b) => a - b)
}

/** Returns the data directories of all brokers in `root`, which is only `root` for a single broker. */
export async function listBrokerDirectories(fileSystem: FileSystem, root: string): Promise<string[]> {
  return (await listProcesses(fileSystem, root)).map((index) => processDirectory(root, index))
}

/** Returns whether `path` is the data directory of a process other than process 0. */
export function isProcessDirectory(path: string): boolean {
  return new RegExp(`/${PROCESSES_NAME}/[1-9]\\d*$`).test(resolve(path))
}

/** Returns whether a process has no data directory, or an empty one. */
export async function isNewProcess(fileSystem: FileSystem, root: string, index: number): Promise<boolean> {
  return (await readMetaProperties(fileSystem, processDirectory(root, index))) === null
}

async function readProcessCount(fileSystem: FileSystem, root: string): Promise<number> {
  return Number(String(await readFileIfExists(fileSystem, `${root}/${PROCESS_COUNT_NAME}`))) || 1
}

/** Records that `count` processes have started, for `checkProcessCount`. A full disk must not prevent a start. */
export async function recordProcessCount(
  fileSystem: FileSystem,
  root: string,
  count: number,
  logger: Logger,
) {
  try {
    if ((await readProcessCount(fileSystem, root)) !== count)
      await replaceFileAtomically(fileSystem, root, PROCESS_COUNT_NAME, Buffer.from(`${count}\n`))
  } catch (error) {
    logger.warn('failed to record the number of processes', { reason: messageOf(error) })
  }
}

/** Returns the lowest process count that includes every process with a replica or a vote in the metadata quorum. */
export async function requiredProcessCount(
  fileSystem: FileSystem,
  root: string,
  plannedCount: number,
): Promise<number> {
  const omitted = (await listProcesses(fileSystem, root)).filter((index) => index >= plannedCount)
  for (const index of omitted.reverse()) {
    const { groups } = await loadJournal(fileSystem, processDirectory(root, index))
    if ([...groups.values()].some((group) => group.topic !== METADATA_TOPIC || isVoter(group)))
      return index + 1
  }
  return plannedCount
}

/** @throws CliError if a process that `count` leaves out still has data, or if a process has lost its directory */
export async function checkProcessCount(fileSystem: FileSystem, root: string, count: number): Promise<void> {
  for (let index = (await readProcessCount(fileSystem, root)) - 1; index > 0; index--)
    if (
      (await isNewProcess(fileSystem, root, index)) &&
      (index < count || !(await wasDeleted(fileSystem, root, index)))
    )
      throw usageError(
        `${processDirectory(root, index)} is missing or empty, but it held the data of process ${index}: check that the disk is mounted. ` +
          `If that data is lost, delete ${root}/${PROCESS_COUNT_NAME}`,
      )
  const required = await requiredProcessCount(fileSystem, root, count)
  if (required > count)
    throw usageError(
      `${root} holds the data of ${required} processes, but only ${count} would start: pass --processes ${required}. ` +
        "To run fewer, first move the replicas off the last processes with 'millrace broker decommission'. " +
        `If that command has already succeeded for process ${required - 1}, move ${processDirectory(root, required - 1)} out of the data directory`,
    )
}

/** Returns whether a process's directory was deleted. A failed mount leaves it, or its parent, empty instead. */
async function wasDeleted(fileSystem: FileSystem, root: string, index: number): Promise<boolean> {
  const parent = `${root}/${PROCESSES_NAME}`
  const names = (await fileSystem.stat(parent)) === null ? [] : await fileSystem.list(parent)
  return !names.includes(String(index)) && names.some((name) => name !== '.lock')
}

/**
 * Locks a data directory against other supervisors, and waits until no broker uses it.
 * @throws StorageError `locked` if another supervisor or a broker keeps running
 */
export async function lockHostDirectory(
  fileSystem: FileSystem,
  environment: Environment,
  root: string,
): Promise<FileLock> {
  // Each broker migrates its own directory.
  if ((await pendingMigrationOf(fileSystem, root)) === null) await checkDirectoryFormat(fileSystem, root)
  await throwIfRestoreUnfinished(fileSystem, root)
  await fileSystem.makeDirectory(root)
  await fileSystem.makeDirectory(`${root}/${PROCESSES_NAME}`)
  await fileSystem.syncDirectory(root)
  const lock = (directory: string) => fileSystem.lock(`${directory}/.lock`, `process ${process.pid}\n`)
  const hostLock = await lock(`${root}/${PROCESSES_NAME}`)
  const deadlineMs = environment.monotonicMs() + ORPHAN_EXIT_MS_MAX
  for (const pending = await listProcesses(fileSystem, root); pending.length > 0; ) {
    try {
      const brokerLock = await lock(processDirectory(root, pending.at(-1)!))
      brokerLock.release()
      pending.pop()
    } catch (error) {
      if (isStorageError(error, 'locked') && environment.monotonicMs() < deadlineMs)
        await sleep(environment, LOCK_RETRY_MS)
      else {
        hostLock.release()
        throw error
      }
    }
  }
  return hostLock
}

/** Returns the default of `broker.host.id`, which is stored on first use. The caller must hold the lock. */
export async function loadHostId(fileSystem: FileSystem, environment: Environment, root: string) {
  const directory = `${root}/${PROCESSES_NAME}`
  const stored = (await readFileIfExists(fileSystem, `${directory}/${HOST_ID_NAME}`))?.toString().trim()
  if (stored) return stored
  // Containers on different machines can have the same host name.
  const hostId = `${hostname()}-${environment.randomBytes(4).toString('hex')}`
  await replaceFileAtomically(fileSystem, directory, HOST_ID_NAME, Buffer.from(`${hostId}\n`))
  return hostId
}
