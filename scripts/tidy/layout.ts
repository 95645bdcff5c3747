/**
 * The layout of the repository as data: which folder may import which, which files are edges, what is exempt. A pattern
 * ending in `/` is a folder; any other is a path that may hold `*` for a part of one name.
 */

/** Whether `path` is under one of the folders, or is one of the files, that `patterns` name. */
export function matches(path: string, patterns: readonly string[]): boolean {
  return patterns.some((pattern) => {
    if (pattern.endsWith('/')) return path.startsWith(pattern)
    if (!pattern.includes('*')) return path === pattern
    const expression = pattern.replace(/[.+?^${}()|[\]\\]/g, '\\$&').replaceAll('*', '[^/]*')
    return new RegExp(`^${expression}$`).test(path)
  })
}

/** A folder, and what of the project it may import besides itself. */
export interface Layer {
  readonly folder: string
  readonly mayImport: readonly string[]
}

/** The files that every room of src/storage/ may import, and those that rooms which know of logs may import beside them. */
const BELOW_STORAGE = [
  'src/base/',
  'src/protocol/record-batch*.ts',
  'src/protocol/records*.ts',
  'src/protocol/compression*.ts',
  'src/protocol/control-record.ts',
  'src/protocol/crc32c.ts',
]
const LOG_AND_BELOW = [...BELOW_STORAGE, 'src/storage/files/', 'src/storage/journal/', 'src/storage/log/']

/** The layers of the project, a folder each; the most specific one wins. ARCHITECTURE.md shows the same in its table. */
export const LAYERS: readonly Layer[] = [
  { folder: 'src/', mayImport: ['src/'] },
  { folder: 'src/base/', mayImport: [] },
  { folder: 'src/protocol/', mayImport: ['src/base/'] },
  {
    folder: 'src/machine/',
    mayImport: [
      'src/base/',
      'src/protocol/record-batch*.ts',
      'src/protocol/records*.ts',
      'src/protocol/control-record.ts',
    ],
  },
  { folder: 'src/raft/', mayImport: ['src/base/'] },
  { folder: 'src/raft/beats/', mayImport: ['src/base/', 'src/raft/'] },
  { folder: 'src/storage/', mayImport: BELOW_STORAGE },
  { folder: 'src/storage/files/', mayImport: ['src/base/', 'src/protocol/crc32c.ts'] },
  { folder: 'src/storage/journal/', mayImport: [...BELOW_STORAGE, 'src/storage/files/'] },
  { folder: 'src/storage/log/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/producers/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/compaction/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/recovery/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/directory/', mayImport: [...LOG_AND_BELOW, 'src/storage/recovery/'] },
  {
    folder: 'src/storage/inspection/',
    mayImport: [
      ...LOG_AND_BELOW,
      'src/storage/producers/',
      'src/storage/recovery/',
      'src/storage/directory/',
    ],
  },
  { folder: 'src/client/', mayImport: ['src/base/', 'src/protocol/'] },
  { folder: 'src/consumer/', mayImport: ['src/base/', 'src/protocol/', 'src/client/'] },
  { folder: 'src/http-client/', mayImport: [] },
  { folder: 'src/extensions/', mayImport: ['src/base/', 'src/protocol/', 'src/machine/'] },
  { folder: 'src/broker/options/', mayImport: ['src/base/', 'src/protocol/'] },
  {
    folder: 'src/broker/net/',
    mayImport: ['src/base/', 'src/protocol/', 'src/security/sasl/mechanism.ts'],
  },
  {
    folder: 'src/broker/peers/',
    mayImport: ['src/base/', 'src/protocol/record-batch*.ts', 'src/protocol/crc32c.ts', 'src/raft/'],
  },
  { folder: 'src/broker/coordinator/', mayImport: ['src/base/', 'src/protocol/', 'src/machine/'] },
  {
    folder: 'src/broker/metadata/',
    mayImport: ['src/base/', 'src/protocol/', 'src/machine/', 'src/broker/options/'],
  },
  {
    folder: 'src/broker/partition/',
    mayImport: [
      'src/base/',
      'src/protocol/',
      'src/machine/',
      'src/raft/',
      'src/storage/',
      'src/broker/options/',
      'src/broker/coordinator/',
      'src/broker/metadata/',
    ],
  },
  {
    folder: 'src/broker/cluster/',
    mayImport: [
      'src/base/',
      'src/protocol/',
      'src/machine/',
      'src/raft/',
      'src/storage/',
      'src/broker/options/',
      'src/broker/metadata/',
      'src/broker/partition/',
      'src/broker/peers/',
    ],
  },
  {
    folder: 'src/broker/api/',
    mayImport: [
      'src/base/',
      'src/protocol/',
      'src/machine/',
      'src/broker/options/',
      'src/broker/net/',
      'src/broker/coordinator/',
      'src/broker/metadata/',
      'src/broker/partition/',
      'src/security/',
    ],
  },
  {
    folder: 'src/broker/authorization/',
    mayImport: ['src/base/', 'src/protocol/', 'src/broker/options/', 'src/broker/net/', 'src/broker/api/'],
  },
  {
    folder: 'src/broker/metrics/',
    mayImport: [
      'src/base/',
      'src/protocol/',
      'src/machine/',
      'src/storage/',
      'src/broker/net/',
      'src/broker/coordinator/',
      'src/broker/partition/',
    ],
  },
  { folder: 'src/broker/assembly/', mayImport: ['src/'] },
  { folder: 'src/gateway/admission/', mayImport: ['src/base/'] },
  {
    folder: 'src/gateway/http/',
    mayImport: ['src/base/', 'src/protocol/', 'src/client/', 'src/gateway/admission/'],
  },
  { folder: 'src/gateway/rls/', mayImport: ['src/base/', 'src/gateway/admission/'] },
  { folder: 'src/gateway/resp/', mayImport: ['src/base/', 'src/gateway/admission/'] },
  { folder: 'src/egress/', mayImport: ['src/base/'] },
  { folder: 'src/security/', mayImport: ['src/base/', 'src/protocol/'] },
  {
    folder: 'src/backup/',
    mayImport: ['src/base/', 'src/protocol/', 'src/machine/', 'src/client/', 'src/storage/', 'src/broker/'],
  },
  { folder: 'bin/', mayImport: ['src/'] },
  { folder: 'test/', mayImport: ['src/', 'bin/', 'scripts/', 'bench/peers/'] },
  { folder: 'bench/', mayImport: ['src/', 'test/support/'] },
  { folder: 'scripts/', mayImport: ['src/', 'bin/', 'test/support/'] },
]

export function isTest(path: string): boolean {
  return path.endsWith('.test.ts')
}

/** The folder of what tests share: nothing under src/ but tests imports it, and nothing under src/ is only for tests. */
export const TEST_SUPPORT = 'test/support/'

/** The files that programs outside of the repository import. */
export const ENTRIES = ['src/index.ts', 'src/consumer/consumer.ts', 'src/http-client/client.ts']

/** The files for systems on the log, whether or not there is one that uses them now (docs/internals/systems.md). */
export const FOR_SYSTEMS = ['src/machine/system/packed-events.ts']

/** Folders that are the outside world themselves: real clocks, processes and files are their job. */
export const OUTSIDE = ['bin/', 'bench/', 'test/', 'scripts/', 'vitest.config.ts']

/** Files under src/ that may reach for the machine, and for what of it. */
export interface Edge {
  readonly files: readonly string[]
  /** `node:` modules. */
  readonly modules: readonly string[]
  /** Banned calls that are this file's job: names of BANNED_CALLS. */
  readonly calls?: readonly string[]
}

export const EDGES: readonly Edge[] = [
  {
    files: ['src/base/environment.ts'],
    modules: ['node:crypto'],
    calls: ['clock', 'random', 'timer'],
  },
  {
    files: ['src/base/direct-read.ts', 'src/base/node-network.ts'],
    modules: ['node:net'],
    calls: ['next-tick'],
  },
  { files: ['src/base/own-host.ts'], modules: ['node:dgram'] },
  { files: ['src/base/channel-binding.ts', 'src/base/encryption.ts'], modules: ['node:net', 'node:tls'] },
  { files: ['src/base/keyring.ts', 'src/broker/peers/proof.ts'], modules: ['node:crypto'] },
  {
    files: ['src/protocol/compression*.ts'],
    modules: ['node:module', 'node:zlib'],
  },
  { files: ['src/protocol/crc32c.ts'], modules: ['node:module'] },
  { files: ['src/protocol/scram/keys.ts'], modules: ['node:crypto'] },
  {
    files: ['src/security/jwt/key-set-source.ts'],
    modules: ['node:fs', 'node:http', 'node:https', 'node:stream', 'node:url'],
  },
  {
    files: [
      'src/broker/net/connection.ts',
      'src/broker/net/connection-facts.ts',
      'src/broker/net/listener.ts',
      'src/broker/net/output.ts',
    ],
    modules: ['node:net'],
    calls: ['next-tick'],
  },
  { files: ['src/broker/net/host-limits.ts'], modules: ['node:dns/promises'] },
  { files: ['src/broker/net/open-files.ts'], modules: ['node:fs'] },
  { files: ['src/broker/net/sendfile.ts'], modules: ['node:net'], calls: ['timer'] },
  {
    files: ['src/broker/net/kernel-calls.ts'],
    modules: ['node:fs', 'node:module', 'node:os'],
    calls: ['process', 'bigint'],
  },
  { files: ['src/client/connection.ts'], modules: ['node:net'] },
  {
    files: ['src/client/client-security.ts', 'src/client/socket.ts'],
    modules: ['node:net', 'node:tls'],
  },
  {
    files: ['src/egress/line.ts', 'src/egress/connector.ts'],
    modules: ['node:dns', 'node:module', 'node:net', 'node:tls'],
  },
  {
    files: ['src/egress/system-names.ts'],
    modules: ['node:dns/promises', 'node:fs/promises', 'node:os'],
  },
  {
    files: ['src/embedded-broker.ts'],
    modules: ['node:fs/promises', 'node:os', 'node:path'],
  },
  { files: ['src/http-client/with-lock.ts'], modules: [], calls: ['clock', 'timer'] },
  { files: ['src/limit-connection.ts'], modules: ['node:http', 'node:https', 'node:url'] },
  {
    files: [
      'src/gateway/http/browser-check.ts',
      'src/gateway/http/ended-logins.ts',
      'src/gateway/http/entrance.ts',
      'src/gateway/http/framework.ts',
      'src/gateway/http/http-connection.ts',
      'src/gateway/http/http-listener.ts',
      'src/gateway/http/idle-listener.ts',
    ],
    modules: ['node:http', 'node:net'],
  },
  { files: ['src/extensions/webhooks/message/record-text.ts'], modules: ['node:buffer'] },
  {
    files: ['src/extensions/webhooks/message/signatures.ts', 'src/extensions/webhooks/tls-problem.ts'],
    modules: ['node:crypto'],
  },
  {
    files: ['src/gateway/http/idempotency.ts', 'src/security/api-keys/api-keys.ts'],
    modules: ['node:crypto'],
  },
  {
    files: [
      'src/broker/assembly/cluster-key.ts',
      'src/security/api-keys/api-keys.ts',
      'src/security/sasl/cluster-mechanism.ts',
      'src/security/tokens/delegation-tokens.ts',
      'src/security/users/*.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: ['src/security/tls/stores.ts', 'src/security/tls/tls-gate.ts'],
    modules: ['node:crypto', 'node:fs/promises', 'node:net', 'node:tls'],
  },
  { files: ['src/security/users/password-thread.ts'], modules: ['node:worker_threads'] },
  { files: ['src/security/users/password-worker.ts'], modules: ['node:os', 'node:worker_threads'] },
  { files: ['src/gateway/rls/rls-listener.ts'], modules: ['node:net'] },
  {
    files: ['src/gateway/resp/resp-connection.ts', 'src/gateway/resp/resp-listener.ts'],
    modules: ['node:net'],
  },
  {
    files: ['src/base/http-events.ts', 'src/base/http-route.ts', 'src/gateway/http/permission.ts'],
    modules: ['node:stream'],
  },
  { files: ['src/gateway/http/api-reference.ts'], modules: ['node:fs/promises', 'node:module'] },
  {
    files: ['src/gateway/http/profiler.ts'],
    modules: ['node:inspector', 'node:stream', 'node:v8'],
  },
  {
    files: ['src/broker/metrics/process-metrics.ts'],
    modules: ['node:fs/promises'],
    calls: ['process'],
  },
  {
    files: ['src/backup/repository/manifest.ts', 'src/backup/repository/untrusted.ts'],
    modules: ['node:zlib'],
  },
  { files: ['src/backup/store/encrypted-store.ts'], modules: ['node:crypto'] },
  { files: ['src/backup/repository/pack.ts'], modules: ['node:crypto', 'node:zlib'] },
  { files: ['src/backup/repository/pack-reader.ts'], modules: ['node:crypto'] },
  { files: ['src/backup/store/s3-store.ts'], modules: ['node:stream'] },
  {
    files: ['src/broker/partition/batch-threads.ts', 'src/broker/partition/batch-worker.ts'],
    modules: ['node:worker_threads'],
  },
  {
    files: ['src/storage/files/node-file-system.ts'],
    modules: ['node:fs', 'node:path'],
  },
  { files: ['src/storage/files/flock.ts'], modules: ['node:module'] },
]

/** The folders where a record costs nothing of its own. */
export const DATA_PLANE = [
  'src/protocol/',
  'src/storage/',
  'src/broker/net/',
  'src/broker/partition/',
  'src/broker/peers/',
  'src/broker/api/data/',
]

/** Files that decide and do nothing else, beside the machines, which are known by what they implement. */
export const PURE = ['src/machine/', 'src/storage/recovery/recovery-table.ts', 'src/raft/']

/** The files in a PURE folder that drive what is pure. */
export const PURE_BUT = [
  'src/machine/host.ts',
  'src/machine/leadership.ts',
  'src/machine/moments/far-moments.ts',
  'src/machine/moments/moment-service.ts',
  'src/machine/runtime.ts',
  'src/machine/system/allowed-page.ts',
  'src/machine/system/due-moments.ts',
  'src/machine/system/guarded-topics.ts',
  'src/machine/system/sender.ts',
  'src/machine/system/source-reader.ts',
  'src/machine/system/source-records.ts',
  'src/machine/system/system-host.ts',
]

/** The ports of time, chance and files. A machine is not even given these. */
export const PORTS = ['src/base/environment.ts', 'src/storage/files/file-system.ts']

/** The beginnings of names that Kafka's users know as they are, though a limit of ours ends in Max or Min. */
export const KAFKA_LIMITS = [
  'MAX_TIMESTAMP',
  'maxBytes',
  'maxCompactionLagMs',
  'maxTimestamp',
  'maxVersion',
  'maxWaitMs',
  'minBytes',
  'minCleanableDirtyRatio',
  'minCompactionLagMs',
  'minInsyncReplicas',
  'minVersion',
]

/** Files that a program has written, or that are lists of facts: no limits of size, no doc comments. */
export const DATA_FILES = ['src/http-client/generated/', 'src/protocol/generated/', 'src/protocol/messages/']

export const FUNCTION_LINES_MAX = 70
/** The most lines of a test's function: it may tell a whole story. */
export const TEST_FUNCTION_LINES_MAX = 120
