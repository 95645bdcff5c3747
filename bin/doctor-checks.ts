import { existsSync, readFileSync, statSync } from 'node:fs'
import { access, constants, mkdtemp, open, readdir, rm, stat, statfs } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { freemem, totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import type { Environment } from '../src/base/environment.ts'
import { misparsesEscapedKeys } from '../src/base/json-text.ts'
import { type Address, formatAddress } from '../src/client/address.ts'
import { loadBlockDecoder } from '../src/protocol/compression-lz4-block.ts'
import { crc32cIsNative } from '../src/protocol/crc32c.ts'
import type { FileSystem } from '../src/storage/files/file-system.ts'
import { bindFlock } from '../src/storage/files/flock.ts'
import { StorageError } from '../src/storage/files/storage-error.ts'
import { loadJournal } from '../src/storage/journal/journal-loader.ts'
import { formatBytes } from './progress.ts'

/**
 * The verdict of a check. ok: as it should be. advice: it works, and could be better. bites: a broker would fail, or lose
 * what it promised.
 */
export type Verdict = 'ok' | 'advice' | 'bites'

/** One thing that `doctor` looked at, and its verdict. */
export interface Diagnosis {
  readonly check: string
  readonly verdict: Verdict
  readonly what: string
}

const NODE_MIN = [20, 19] as const
const OPEN_FILES_MIN = 1_024
const OPEN_FILES_GOOD = 16_384
const FREE_BYTES_MIN = 64 * 1024 * 1024
const FREE_BYTES_GOOD = 2 * 1024 ** 3
const MEMORY_BYTES_MIN = 256 * 1024 * 1024
const SYNC_ROUNDS = 20
const SYNC_MS_SLOW = 20
const SYNC_MS_UNREAL = 0.02
const SYNC_BYTES = 4_096
const CLOCK_SKEW_MS_MAX = 5_000
/** 2024-01-01: before Millrace was made. */
const CLOCK_MS_MIN = 1_704_067_200_000

const require = createRequire(import.meta.url)

/** Checks the version of Node that runs this. */
export function checkNode(version = process.versions.node, hasJsonBug = misparsesEscapedKeys()): Diagnosis {
  if (hasJsonBug)
    return {
      check: 'node',
      verdict: 'advice',
      what: `Node ${version} has a JSON.parse bug that can corrupt object keys with escape sequences: install the latest release of Node 22, 24 or 26`,
    }
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const isOld = major < NODE_MIN[0] || (major === NODE_MIN[0] && minor < NODE_MIN[1])
  return isOld
    ? {
        check: 'node',
        verdict: 'bites',
        what: `Node ${version} is too old: install ${NODE_MIN.join('.')} or later`,
      }
    : { check: 'node', verdict: 'ok', what: `Node ${version}` }
}

type PackageLoader = (name: string) => unknown

/** The features that need a native package. Each probe throws if no package for the feature loads. */
const NATIVE_FEATURES: readonly { probe(load: PackageLoader): unknown; verdict: Verdict; loss: string }[] = [
  { probe: bindFlock, verdict: 'bites', loss: 'the broker cannot start' },
  { probe: (load) => load('snappy'), verdict: 'advice', loss: 'snappy batches cannot be read or written' },
  { probe: loadBlockDecoder, verdict: 'advice', loss: 'lz4 batches cannot be read' },
  {
    probe: (load) => load('koffi'),
    verdict: 'advice',
    loss: 'fetch responses are copied through memory instead of using sendfile(2)',
  },
]

/** Checks that native packages load. The optional fs-ext and lz4 may be missing if their fallbacks load. */
export function checkAddons(load: PackageLoader = require): Diagnosis[] {
  const missing: Diagnosis[] = []
  for (const { probe, verdict, loss } of NATIVE_FEATURES) {
    try {
      probe(load)
    } catch (error) {
      const [reason] = (error instanceof Error ? error.message : String(error)).split('\n')
      missing.push({ check: 'addons', verdict, what: `${loss}: ${reason}. Run 'npm ci --include=optional'` })
    }
  }
  if (!crc32cIsNative)
    missing.push({
      check: 'addons',
      verdict: 'advice',
      what: "failed to load @node-rs/crc32, so checksums are slower: run 'npm install --include=optional'",
    })
  return missing.length > 0
    ? missing
    : [{ check: 'addons', verdict: 'ok', what: 'all required native addons loaded' }]
}

/** Checks how many files and connections the process may have open. */
export function checkOpenFiles(limits: string | null = readText('/proc/self/limits')): Diagnosis {
  const check = 'open files'
  const found = limits === null ? null : /^Max open files\s+(\d+|unlimited)/m.exec(limits)
  if (found === null || found === undefined)
    return { check, verdict: 'ok', what: 'cannot read the open file limit on this system' }
  const limit = found[1] === 'unlimited' ? Number.POSITIVE_INFINITY : Number(found[1])
  if (limit < OPEN_FILES_MIN)
    return {
      check,
      verdict: 'bites',
      what: `the open file limit of ${limit} is too low for partitions and connections: raise it with 'ulimit -n ${OPEN_FILES_GOOD}'`,
    }
  if (limit < OPEN_FILES_GOOD)
    return {
      check,
      verdict: 'advice',
      what: `the open file limit of ${limit} is enough for about ${Math.floor(limit / 4)} partitions: for more, run 'ulimit -n ${OPEN_FILES_GOOD}'`,
    }
  return { check, verdict: 'ok', what: `limit ${found[1]}` }
}

/** Checks how much memory is free for a broker, within the limit of its container. */
export function checkMemory(): Diagnosis {
  const limitText = readText('/sys/fs/cgroup/memory.max')?.trim()
  const limit = limitText === undefined || limitText === 'max' ? Number.POSITIVE_INFINITY : Number(limitText)
  const available = /^MemAvailable:\s+(\d+) kB/m.exec(readText('/proc/meminfo') ?? '')
  const free = Math.min(limit, available === null ? freemem() : Number(available[1]) * 1024)
  const what = `${formatBytes(free)} of ${formatBytes(Math.min(limit, totalmem()))} available`
  return free < MEMORY_BYTES_MIN
    ? {
        check: 'memory',
        verdict: 'bites',
        what: `${what}: a broker needs at least ${formatBytes(MEMORY_BYTES_MIN)} of memory`,
      }
    : { check: 'memory', verdict: 'ok', what }
}

/** Checks that an address can be listened at. `option`: what names another one. */
export function checkPort(address: Address, option: '--listen' | '--http'): Promise<Diagnosis> {
  const check = `port ${formatAddress(address)}`
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) =>
      resolve({ check, verdict: 'bites', what: portFault(error, option) }),
    )
    server.listen({ host: address.host, port: address.port, exclusive: true }, () =>
      server.close(() => resolve({ check, verdict: 'ok', what: 'free' })),
    )
  })
}

function portFault(error: NodeJS.ErrnoException, option: string): string {
  switch (error.code) {
    case 'EADDRINUSE':
      return `already in use: stop the process that uses this port (possibly another broker), or choose another port with ${option}`
    case 'EACCES':
      return `permission denied: choose a port of 1024 or higher with ${option}`
    case 'EADDRNOTAVAIL':
      return `not an address of this machine: choose another address with ${option}`
    default:
      return error.message
  }
}

/** Checks that the clock can be right: later than this program, and with the disk's. */
export function checkClock(nowMs: number, fileMs: number | null): Diagnosis {
  const now = new Date(nowMs).toISOString()
  if (nowMs < CLOCK_MS_MIN)
    return {
      check: 'clock',
      verdict: 'bites',
      what: `the system time ${now} is wrong: set the clock, because record timestamps and retention depend on it`,
    }
  if (fileMs !== null && Math.abs(fileMs - nowMs) > CLOCK_SKEW_MS_MAX)
    return {
      check: 'clock',
      verdict: 'bites',
      what: `the system time is ${now}, but a new file has the timestamp ${new Date(fileMs).toISOString()}: synchronize this machine and its file server with NTP`,
    }
  return { check: 'clock', verdict: 'ok', what: now }
}

/** The file systems about which there is something to say. */
const FILE_SYSTEMS: Readonly<Record<number, { name: string; verdict: Verdict; why: string }>> = {
  16914836: {
    name: 'tmpfs',
    verdict: 'advice',
    why: "the data directory's file system is in memory, so all data is lost on reboot",
  },
  2240043254: {
    name: 'ramfs',
    verdict: 'advice',
    why: "the data directory's file system is in memory, so all data is lost on reboot",
  },
  26985: {
    name: 'NFS',
    verdict: 'advice',
    why: 'fsync and file locks are only as reliable as the NFS server',
  },
  4283649346: {
    name: 'CIFS',
    verdict: 'bites',
    why: 'file locks and fsync are not reliable on this file system',
  },
  2035054128: {
    name: 'overlayfs',
    verdict: 'advice',
    why: 'data is deleted with the container; mount a volume for the data directory',
  },
}

/** Checks a data directory: permissions, room, speed of fsync, lock, journal, and the clock of the files. */
export async function checkDataDirectory(
  path: string,
  fileSystem: FileSystem,
  environment: Environment,
): Promise<Diagnosis[]> {
  const found: Diagnosis[] = []
  const exists = existsSync(path)
  const place = exists ? path : nearestParent(path)
  const writable = await access(place, constants.W_OK | constants.X_OK).then(
    () => true,
    () => false,
  )
  if (exists && !statSync(path).isDirectory()) {
    found.push({
      check: 'data directory',
      verdict: 'bites',
      what: `${path} is not a directory: choose another data directory with --data`,
    })
    return [...found, checkClock(environment.wallMs(), null)]
  }
  if (!writable) {
    found.push({
      check: 'data directory',
      verdict: 'bites',
      what: `no permission to write to ${place}: change its owner, or choose another data directory with --data`,
    })
    return [...found, checkClock(environment.wallMs(), null)]
  }
  found.push({ check: 'data directory', verdict: 'ok', what: exists ? path : `${path} will be created` })
  found.push(...(await checkRoom(place)))
  const probe = await probeDisk(place, environment)
  found.push(probe.diagnosis, checkClock(environment.wallMs(), probe.fileMs))
  if (exists) found.push(...(await checkContents(path, fileSystem)))
  return found
}

function nearestParent(path: string): string {
  let at = path
  while (!existsSync(at) && dirname(at) !== at) at = dirname(at)
  return at
}

async function checkRoom(place: string): Promise<Diagnosis[]> {
  const { bavail, bsize, type, ffree, files } = await statfs(place)
  const free = bavail * bsize
  const check = 'disk'
  const found: Diagnosis[] = []
  const what = `${formatBytes(free)} free`
  if (free < FREE_BYTES_MIN)
    found.push({
      check,
      verdict: 'bites',
      what: `${what}: free up disk space, or choose another data directory with --data`,
    })
  else if (free < FREE_BYTES_GOOD)
    found.push({
      check,
      verdict: 'advice',
      what: `${what}: the broker rejects writes when the disk is full, so consider setting log.retention.bytes`,
    })
  else found.push({ check, verdict: 'ok', what })
  if (files > 0 && ffree < 1_000)
    found.push({
      check,
      verdict: 'bites',
      what: `only ${ffree} inodes are free: the broker will fail to create files`,
    })
  const known = FILE_SYSTEMS[type]
  if (known !== undefined) found.push({ check, verdict: known.verdict, what: `${known.name}: ${known.why}` })
  return found
}

/** Writes and syncs a small file, as a broker does for each group of requests. */
async function probeDisk(
  place: string,
  environment: Environment,
): Promise<{ diagnosis: Diagnosis; fileMs: number | null }> {
  const check = 'fsync'
  let folder: string | null = null
  try {
    folder = await mkdtemp(join(place, '.millrace-doctor-'))
    const path = join(folder, 'probe')
    const file = await open(path, 'w')
    const block = Buffer.alloc(SYNC_BYTES, 1)
    const times: number[] = []
    try {
      for (let round = 0; round < SYNC_ROUNDS; round++) {
        await file.write(block, 0, block.length, round * SYNC_BYTES)
        const startMs = environment.monotonicMs()
        await file.datasync()
        times.push(environment.monotonicMs() - startMs)
      }
    } finally {
      await file.close()
    }
    return { diagnosis: syncDiagnosis(times.sort((a, b) => a - b)), fileMs: (await stat(path)).mtimeMs }
  } catch (error) {
    return {
      diagnosis: { check, verdict: 'bites', what: error instanceof Error ? error.message : String(error) },
      fileMs: null,
    }
  } finally {
    if (folder !== null) await rm(folder, { recursive: true, force: true })
  }
}

/** The diagnosis of fsync's speed, from the sorted times of some: what they mean for acks=all. */
export function syncDiagnosis(times: readonly number[]): Diagnosis {
  const check = 'fsync'
  const median = times[Math.floor(times.length / 2)]!
  const what = `${median.toFixed(2)} ms (slowest of ${times.length}: ${times.at(-1)!.toFixed(2)} ms)`
  if (median > SYNC_MS_SLOW)
    return {
      check,
      verdict: 'advice',
      what: `${what}: the disk is slow, and every acks=all write waits for fsync; increase linger.ms in producers to batch more`,
    }
  if (median < SYNC_MS_UNREAL)
    return {
      check,
      verdict: 'advice',
      what: `${what}: fsync is too fast for a physical disk; check that the storage keeps data after a power failure`,
    }
  return { check, verdict: 'ok', what }
}

/** Checks whether another process holds the directory, and whether its journal can be believed. */
async function checkContents(path: string, fileSystem: FileSystem): Promise<Diagnosis[]> {
  const found: Diagnosis[] = []
  const names = await readdir(path)
  if (names.includes('.lock')) {
    try {
      const holder = readText(join(path, '.lock')) ?? ''
      const lock = await fileSystem.lock(join(path, '.lock'), holder)
      lock.release()
      found.push({ check: 'lock', verdict: 'ok', what: 'not held by any process' })
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      found.push({
        check: 'lock',
        verdict: 'bites',
        what: `${error.message}: stop that process, or choose another data directory with --data`,
      })
      return found
    }
  }
  try {
    const journal = await loadJournal(fileSystem, path)
    const ended = journal.wasClosed
      ? 'shut down cleanly'
      : 'not shut down cleanly: the next start will run log recovery'
    found.push({ check: 'journal', verdict: 'ok', what: `${journal.groups.size} partitions, ${ended}` })
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    found.push({
      check: 'journal',
      verdict: 'bites',
      what: `${error.message}: run 'millrace log check ${path}'`,
    })
  }
  return found
}

function readText(path: string): string | null {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}
