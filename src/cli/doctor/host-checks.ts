import { existsSync, readFileSync, statSync } from 'node:fs'
import { access, constants, mkdtemp, open, rm, stat } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import type { Environment } from '../../base/environment.ts'
import { messageOf, tryOrNull } from '../../base/errors.ts'
import { misparsesEscapedKeys } from '../../base/json-text.ts'
import { oldTimeZoneDataWarnings, timeZoneDataVersion } from '../../base/time-zone-data.ts'
import { useTimeZoneDirectory } from '../../base/time-zone-directory.ts'
import { openFilesMax } from '../../broker/net/open-file-limit.ts'
import { type Address, formatAddress } from '../../kafka-client/connection/address.ts'
import { loadBlockDecoder } from '../../protocol/compression-lz4-block.ts'
import { isCrc32cNative } from '../../protocol/crc32c.ts'
import type { FileLock, FileSystem } from '../../storage/files/file-system.ts'
import { bindFlock } from '../../storage/files/flock.ts'
import { statFileSystem } from '../../storage/files/statfs.ts'
import { nullIfMissing, StorageError } from '../../storage/files/storage-error.ts'
import { formatBytes } from '../common/io/format-quantities.ts'

/**
 * The outcome of a `millrace doctor` check. `warn` means that the setup works but could be improved. `fail`
 * means that a broker would fail or lose acknowledged data.
 */
export type DiagnosisStatus = 'ok' | 'warn' | 'fail'

/** The result of one `millrace doctor` check. */
export interface Diagnosis {
  readonly check: string
  readonly status: DiagnosisStatus
  readonly message: string
}

export const ok = (check: string, message: string): Diagnosis => ({ check, status: 'ok', message })
export const warn = (check: string, message: string): Diagnosis => ({ check, status: 'warn', message })
export const fail = (check: string, message: string): Diagnosis => ({ check, status: 'fail', message })

const NODE_MIN = [20, 19] as const
const OPEN_FILES_MIN = 1_024
const OPEN_FILES_RECOMMENDED = 16_384
const FREE_BYTES_MIN = 64 * 1024 * 1024
const FREE_BYTES_RECOMMENDED = 2 * 1024 ** 3
const MEMORY_BYTES_MIN = 256 * 1024 * 1024
const SYNC_ROUNDS = 20
const SLOW_FSYNC_MS = 20
const IMPLAUSIBLE_FSYNC_MS = 0.02
const SYNC_BYTES = 4_096
const CLOCK_SKEW_MS_MAX = 5_000
/** 2024-01-01, which predates Millrace. A system clock that shows an earlier time is wrong. */
const CLOCK_MS_MIN = 1_704_067_200_000

const require = createRequire(import.meta.url)

/** Checks that the running Node.js version is supported and has no known JSON.parse bug. */
export function checkNodeVersion(
  version = process.versions.node,
  hasJsonBug = misparsesEscapedKeys(),
): Diagnosis {
  if (hasJsonBug)
    return warn(
      'node',
      `Node ${version} has a JSON.parse bug that can corrupt object keys with escape sequences: install the latest release of Node 22, 24 or 26`,
    )
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const isOld = major < NODE_MIN[0] || (major === NODE_MIN[0] && minor < NODE_MIN[1])
  return isOld
    ? fail('node', `Node ${version} is too old: install ${NODE_MIN.join('.')} or later`)
    : ok('node', `Node ${version}`)
}

/** Checks the time zone data that a broker would use if `time.zone.data.dir` is `directory`. */
export function checkTimeZoneData(directory: string | null, nowMs: number): Diagnosis {
  const check = 'time zone data'
  try {
    const ignored = useTimeZoneDirectory(directory)
    const [old] = oldTimeZoneDataWarnings(nowMs)
    const warning = old ? `${old.message}. ${old.nextStep}` : ignored
    return warning === null ? ok(check, timeZoneDataVersion()) : warn(check, warning)
  } catch (error) {
    return fail(check, messageOf(error))
  }
}

type PackageLoader = (name: string) => unknown

/** The features that need a native package. Each probe throws if no package for the feature loads. */
const NATIVE_FEATURES: readonly {
  probe(load: PackageLoader): unknown
  status: DiagnosisStatus
  impact: string
}[] = [
  { probe: bindFlock, status: 'fail', impact: 'the broker cannot start' },
  { probe: (load) => load('snappy'), status: 'warn', impact: 'snappy batches cannot be read or written' },
  { probe: loadBlockDecoder, status: 'warn', impact: 'lz4 batches cannot be read' },
  {
    probe: (load) => load('koffi'),
    status: 'warn',
    impact: 'fetch responses are copied through memory instead of using sendfile(2)',
  },
]

/** Checks that native packages load. The optional fs-ext and lz4 may be missing if their fallbacks load. */
export function checkAddons(load: PackageLoader = require): Diagnosis[] {
  const missing: Diagnosis[] = []
  for (const { probe, status, impact } of NATIVE_FEATURES) {
    try {
      probe(load)
    } catch (error) {
      const [reason] = messageOf(error).split('\n')
      missing.push({
        check: 'addons',
        status,
        message: `${impact}: ${reason}. Run 'npm ci --include=optional'`,
      })
    }
  }
  if (!isCrc32cNative)
    missing.push(
      warn(
        'addons',
        "failed to load @node-rs/crc32, so checksums are slower: run 'npm install --include=optional'",
      ),
    )
  return missing.length > 0 ? missing : [ok('addons', 'all required native addons loaded')]
}

/** Checks the process's file descriptor limit. */
export function checkOpenFiles(limit = openFilesMax()): Diagnosis {
  const check = 'open files'
  if (limit === Number.POSITIVE_INFINITY) return ok(check, 'this system reports no open file limit')
  if (limit < OPEN_FILES_MIN)
    return fail(
      check,
      `the open file limit of ${limit} is too low for partitions and connections: raise it with 'ulimit -n ${OPEN_FILES_RECOMMENDED}'`,
    )
  if (limit < OPEN_FILES_RECOMMENDED)
    return warn(
      check,
      `the open file limit of ${limit} is enough for about ${Math.floor(limit / 4)} partitions: for more, run 'ulimit -n ${OPEN_FILES_RECOMMENDED}'`,
    )
  return ok(check, `limit ${limit}`)
}

/** Checks how much memory is free for a broker, within the limit of its container. */
export function checkMemory(): Diagnosis {
  const limitText = readText('/sys/fs/cgroup/memory.max')?.trim()
  const limit = limitText === undefined || limitText === 'max' ? Number.POSITIVE_INFINITY : Number(limitText)
  const available = /^MemAvailable:\s+(\d+) kB/m.exec(readText('/proc/meminfo') ?? '')
  // On macOS, `os.freemem` excludes the caches, so it is near zero on a healthy machine.
  if (available === null) return ok('memory', `${formatBytes(totalmem())} installed`)
  const free = Math.min(limit, Number(available[1]) * 1024)
  const message = `${formatBytes(free)} of ${formatBytes(Math.min(limit, totalmem()))} available`
  return free < MEMORY_BYTES_MIN
    ? fail('memory', `${message}: a broker needs at least ${formatBytes(MEMORY_BYTES_MIN)} of memory`)
    : ok('memory', message)
}

/**
 * Checks that an address can be bound. `option` is the flag that the failure message suggests for choosing
 * another address.
 */
export function checkPort(address: Address, option: '--listen' | '--http'): Promise<Diagnosis> {
  const check = `port ${formatAddress(address)}`
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) =>
      resolve(fail(check, describePortError(error, option))),
    )
    server.listen({ host: address.host, port: address.port, exclusive: true }, () =>
      server.close(() => resolve(ok(check, 'free'))),
    )
  })
}

function describePortError(error: NodeJS.ErrnoException, option: string): string {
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

/**
 * Checks that the system clock is plausible and agrees with `fileMs`, the modification time of a newly
 * written file.
 */
export function checkClock(nowMs: number, fileMs: number | null): Diagnosis {
  const now = new Date(nowMs).toISOString()
  if (nowMs < CLOCK_MS_MIN)
    return fail(
      'clock',
      `the system time ${now} is wrong: set the clock, because record timestamps and retention depend on it`,
    )
  if (fileMs !== null && Math.abs(fileMs - nowMs) > CLOCK_SKEW_MS_MAX)
    return fail(
      'clock',
      `the system time is ${now}, but a new file has the timestamp ${new Date(fileMs).toISOString()}: synchronize this machine and its file server with NTP`,
    )
  return ok('clock', now)
}

/** File systems with durability or locking risks, keyed by their statfs(2) type. */
const RISKY_FILE_SYSTEMS: Readonly<
  Record<number, { name: string; status: DiagnosisStatus; reason: string }>
> = {
  16914836: {
    name: 'tmpfs',
    status: 'warn',
    reason: "the data directory's file system is in memory, so all data is lost on reboot",
  },
  2240043254: {
    name: 'ramfs',
    status: 'warn',
    reason: "the data directory's file system is in memory, so all data is lost on reboot",
  },
  26985: {
    name: 'NFS',
    status: 'warn',
    reason: 'fsync and file locks are only as reliable as the NFS server',
  },
  4283649346: {
    name: 'CIFS',
    status: 'fail',
    reason: 'file locks and fsync are not reliable on this file system',
  },
  2035054128: {
    name: 'overlayfs',
    status: 'warn',
    reason: 'data is deleted with the container; mount a volume for the data directory',
  },
}

/**
 * Checks a data directory's permissions, free disk space, fsync latency, lock and file timestamps. Calls
 * `checkStart` if the directory exists and is not in use.
 */
export async function checkDataDirectory(
  path: string,
  fileSystem: FileSystem,
  environment: Environment,
  checkStart: () => Promise<Diagnosis[]>,
): Promise<Diagnosis[]> {
  const results: Diagnosis[] = []
  const exists = existsSync(path)
  const directory = exists ? path : nearestExistingParent(path)
  const writable = await access(directory, constants.W_OK | constants.X_OK).then(
    () => true,
    () => false,
  )
  const unusable = (message: string): Diagnosis[] => [
    fail('data directory', message),
    checkClock(environment.wallMs(), null),
  ]
  if (exists && !statSync(path).isDirectory())
    return unusable(`${path} is not a directory: choose another data directory with --data`)
  if (!writable)
    return unusable(
      `no permission to write to ${directory}: change its owner, or choose another data directory with --data`,
    )
  results.push(ok('data directory', exists ? path : `${path} will be created`))
  results.push(...(await checkDiskSpace(directory)))
  const probe = await probeDisk(directory, environment)
  results.push(probe.diagnosis, checkClock(environment.wallMs(), probe.fileMs))
  if (exists) results.push(...(await checkLockAndStart(path, fileSystem, checkStart)))
  return results
}

/** Returns `path` if it exists, and otherwise its closest ancestor that does. */
export function nearestExistingParent(path: string): string {
  let current = path
  while (!existsSync(current) && dirname(current) !== current) current = dirname(current)
  return current
}

async function checkDiskSpace(directory: string): Promise<Diagnosis[]> {
  const { bavail, bsize, type, ffree, files } = await statFileSystem(directory)
  const free = bavail * bsize
  const check = 'disk'
  const results: Diagnosis[] = []
  const message = `${formatBytes(free)} free`
  if (free < FREE_BYTES_MIN)
    results.push(fail(check, `${message}: free up disk space, or choose another data directory with --data`))
  else if (free < FREE_BYTES_RECOMMENDED)
    results.push(
      warn(
        check,
        `${message}: the broker rejects writes when the disk is full, so consider setting log.retention.bytes`,
      ),
    )
  else results.push(ok(check, message))
  if (files > 0 && ffree < 1_000)
    results.push(fail(check, `only ${ffree} inodes are free: the broker will fail to create files`))
  const risk = RISKY_FILE_SYSTEMS[type]
  if (risk !== undefined)
    results.push({ check, status: risk.status, message: `${risk.name}: ${risk.reason}` })
  return results
}

/**
 * Measures fsync latency by repeatedly writing and syncing a small file, as a broker does for each group
 * commit.
 */
async function probeDisk(
  directory: string,
  environment: Environment,
): Promise<{ diagnosis: Diagnosis; fileMs: number | null }> {
  const check = 'fsync'
  let folder: string | null = null
  try {
    folder = await mkdtemp(join(directory, '.millrace-doctor-'))
    const path = join(folder, 'probe')
    const file = await open(path, 'w')
    const block = Buffer.alloc(SYNC_BYTES, 1)
    const durationsMs: number[] = []
    try {
      for (let round = 0; round < SYNC_ROUNDS; round++) {
        await file.write(block, 0, block.length, round * SYNC_BYTES)
        const startMs = environment.monotonicMs()
        await file.datasync()
        durationsMs.push(environment.monotonicMs() - startMs)
      }
    } finally {
      await file.close()
    }
    return {
      diagnosis: diagnoseFsyncLatency(durationsMs.sort((a, b) => a - b)),
      fileMs: (await stat(path)).mtimeMs,
    }
  } catch (error) {
    return { diagnosis: fail(check, messageOf(error)), fileMs: null }
  } finally {
    if (folder !== null) await rm(folder, { recursive: true, force: true })
  }
}

/**
 * Warns if the median fsync is slow enough to hurt acks=all writes, or too fast to be durable. `durationsMs`
 * must be in ascending order.
 */
export function diagnoseFsyncLatency(durationsMs: readonly number[]): Diagnosis {
  const check = 'fsync'
  const median = durationsMs[Math.floor(durationsMs.length / 2)]!
  const message = `${median.toFixed(2)} ms (slowest of ${durationsMs.length}: ${durationsMs.at(-1)!.toFixed(2)} ms)`
  if (median > SLOW_FSYNC_MS)
    return warn(
      check,
      `${message}: the disk is slow, and every acks=all write waits for fsync; increase linger.ms in producers to batch more`,
    )
  if (median < IMPLAUSIBLE_FSYNC_MS)
    return warn(
      check,
      `${message}: fsync is too fast for a physical disk; check that the storage keeps data after a power failure`,
    )
  return ok(check, message)
}

/** The check that reports a running broker. */
export const RUNNING_CHECK = 'running broker'

/** Runs `checkStart` under a shared lock of the data directory, unless a running broker has locked it. */
async function checkLockAndStart(
  path: string,
  fileSystem: FileSystem,
  checkStart: () => Promise<Diagnosis[]>,
): Promise<Diagnosis[]> {
  let lock: FileLock | null
  try {
    lock = await fileSystem.lock(join(path, '.lock'), null).catch(nullIfMissing)
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    if (error.kind !== 'locked') return [fail('lock', error.message)]
    return [
      ok(RUNNING_CHECK, `${error.message}; stop it to check the ports and the journal, or to start another`),
    ]
  }
  const results = await checkStart().finally(() => lock?.release())
  return lock === null ? results : [ok('lock', 'not held by any process'), ...results]
}

/** Returns a file's text, or null if it cannot be read. */
export function readText(path: string): string | null {
  return tryOrNull(() => readFileSync(path, 'utf8'))
}
