/**
 * The repository layout as data: allowed imports, edge files and exemptions. A pattern that ends in `/` is a
 * folder. Any other pattern is a path, in which `*` matches part of one name.
 */

/** Returns whether `path` matches one of the patterns. */
export function matches(path: string, patterns: readonly string[]): boolean {
  return patterns.some((pattern) => {
    if (pattern.endsWith('/')) return path.startsWith(pattern)
    if (!pattern.includes('*')) return path === pattern
    const expression = pattern.replace(/[.+?^${}()|[\]\\]/g, '\\$&').replaceAll('*', '[^/]*')
    return new RegExp(`^${expression}$`).test(path)
  })
}

/** A folder and the other project paths that it may import. */
export interface Layer {
  readonly folder: string
  readonly mayImport: readonly string[]
  /** Exceptions to `mayImport`. */
  readonly mayNotImport?: readonly string[]
}

/** The paths outside src/storage/ that the storage engine may import. */
const BELOW_STORAGE = [
  'src/base/',
  'src/raft/model/',
  'src/protocol/record-batch*.ts',
  'src/protocol/records*.ts',
  'src/protocol/compression*.ts',
  'src/protocol/control-record.ts',
  'src/protocol/producer-id-tag.ts',
  'src/protocol/record-cursor.ts',
  'src/protocol/crc32c.ts',
]
const LOG_AND_BELOW = [
  ...BELOW_STORAGE,
  'src/storage/files/',
  'src/storage/journal/',
  'src/storage/wal/',
  'src/storage/log/',
]

/** Value types and contracts that all layers above the storage engine share. They perform no I/O. */
export const CONTRACTS = ['src/base/', 'src/raft/model/', 'src/model/', 'src/endpoint/']

/** The file that lists each built-in service's manifest, and the function that loads its code. */
export const SERVICE_LIST = 'src/extensions/services.ts'

/** The list of built-in services, and the tables that are derived from their manifests (ADR 54). */
export const DECLARATIONS = [
  SERVICE_LIST,
  'src/extensions/service-topics-and-configs.ts',
  'src/security/protected-topics.ts',
]

/** The layers that may import `DECLARATIONS`, in addition to their `mayImport`. */
export const DECLARATION_READERS = ['src/broker/', 'src/gateway/', 'src/security/']

/** The code under src/ that may import the files of any service. */
export const SERVICE_IMPORTERS = [SERVICE_LIST, 'src/cli/']

/** The service that passes work to another service, whose folder it may import (ADR 89). */
export const SERVICE_CALLERS: Readonly<Record<string, string>> = {
  'src/extensions/jobs/': 'src/extensions/scheduler/',
}

/** Returns the folder of the built-in service that contains `path`, or null. */
export function serviceFolderOf(path: string): string | null {
  return /^src\/extensions\/[^/]+\//.exec(path)?.[0] ?? null
}

/** The web console. It runs in a browser, and its bundle includes the packages that it imports. */
export const CONSOLE = 'src/console/'

/** The source of the JavaScript SDK, which imports nothing from src/. */
const SDK = 'sdk/javascript/src/'

/** The source folders of the two npm packages. */
export const PRODUCT = ['src/', SDK]

/**
 * The top-level folders of src/, lowest first. A folder imports only from earlier rows. The one exception is
 * that `DECLARATION_READERS` may read the service manifests (ADR 54).
 */
export const FOLDER_ORDER: readonly (readonly string[])[] = [
  ['src/base/'],
  ['src/protocol/', 'src/raft/', 'src/egress/'],
  ['src/model/'],
  ['src/storage/', 'src/endpoint/'],
  ['src/kafka-client/'],
  ['src/state-machine/', 'src/security/'],
  ['src/extensions/'],
  ['src/gateway/'],
  ['src/broker/'],
  ['src/backup/', 'src/embedded/'],
  ['src/cli/', CONSOLE, 'src/index.ts'],
]

/** The import rules of each folder, which narrow `FOLDER_ORDER`. The most specific folder applies. */
export const LAYERS: readonly Layer[] = [
  { folder: 'src/', mayImport: ['src/'] },
  { folder: 'src/base/', mayImport: [] },
  { folder: 'src/protocol/', mayImport: ['src/base/'] },
  { folder: 'src/raft/model/', mayImport: ['src/base/'] },
  { folder: 'src/model/', mayImport: ['src/base/', 'src/protocol/'] },
  { folder: 'src/endpoint/', mayImport: ['src/base/', 'src/model/'] },
  {
    folder: 'src/state-machine/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/record-batch*.ts',
      'src/protocol/records*.ts',
      'src/protocol/control-record.ts',
    ],
  },
  { folder: 'src/raft/', mayImport: ['src/base/'] },
  { folder: 'src/raft/heartbeats/', mayImport: ['src/base/', 'src/raft/'] },
  { folder: 'src/storage/', mayImport: BELOW_STORAGE },
  { folder: 'src/storage/files/', mayImport: ['src/base/', 'src/protocol/crc32c.ts'] },
  {
    folder: 'src/storage/objects/',
    mayImport: ['src/base/', 'src/storage/files/', 'src/protocol/crc32c.ts'],
  },
  { folder: 'src/storage/journal/', mayImport: [...BELOW_STORAGE, 'src/storage/files/'] },
  {
    folder: 'src/storage/wal/',
    mayImport: [
      ...BELOW_STORAGE,
      'src/storage/files/',
      'src/storage/journal/',
      'src/storage/encryption/unencrypted-directory.ts',
      // A replay verifies segment files. These modules read them without a log.
      'src/storage/encryption/segment-header.ts',
      'src/storage/log/batch-header-scan.ts',
      'src/storage/log/sparse-index.ts',
      'src/storage/recovery/segment-scan.ts',
    ],
  },
  { folder: 'src/storage/log/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/producers/', mayImport: LOG_AND_BELOW },
  { folder: 'src/storage/compaction/', mayImport: LOG_AND_BELOW },
  {
    folder: 'src/storage/erasure/',
    mayImport: [
      ...LOG_AND_BELOW,
      'src/storage/compaction/',
      'src/storage/objects/',
      'src/model/broker/erasure.ts',
      'src/model/formats/record-origin.ts',
    ],
  },
  {
    folder: 'src/storage/encryption/',
    mayImport: [...BELOW_STORAGE, 'src/storage/files/', 'src/storage/objects/'],
  },
  {
    folder: 'src/storage/recovery/',
    mayImport: [...LOG_AND_BELOW, 'src/storage/encryption/unencrypted-directory.ts'],
  },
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
  {
    folder: 'src/storage/migration/',
    mayImport: [...LOG_AND_BELOW, 'src/storage/directory/', 'src/storage/inspection/'],
  },
  { folder: 'src/kafka-client/', mayImport: [...CONTRACTS, 'src/protocol/'] },
  { folder: SDK, mayImport: [] },
  {
    folder: CONSOLE,
    mayImport: [
      'src/base/units.ts',
      SDK,
      'src/base/text.ts',
      'src/base/exact-json.ts',
      'src/model/broker/erasure-count.ts',
      'src/kafka-client/admin/job-retention-loss.ts',
    ],
  },
  { folder: 'src/extensions/', mayImport: [...CONTRACTS, 'src/protocol/', 'src/state-machine/'] },
  { folder: 'src/broker/options/', mayImport: [...CONTRACTS, 'src/protocol/'] },
  {
    folder: 'src/broker/net/',
    mayImport: [...CONTRACTS, 'src/protocol/', 'src/security/sasl/mechanism.ts'],
  },
  {
    folder: 'src/broker/peers/',
    mayImport: [...CONTRACTS, 'src/protocol/record-batch*.ts', 'src/protocol/crc32c.ts', 'src/raft/'],
  },
  {
    folder: 'src/broker/coordinator/',
    mayImport: [...CONTRACTS, 'src/protocol/', 'src/state-machine/', 'src/broker/options/'],
  },
  {
    folder: 'src/broker/metadata/',
    mayImport: [...CONTRACTS, 'src/protocol/', 'src/state-machine/', 'src/broker/options/'],
  },
  {
    folder: 'src/broker/partition/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/',
      'src/state-machine/',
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
      ...CONTRACTS,
      'src/protocol/',
      'src/state-machine/',
      'src/raft/',
      'src/storage/',
      'src/broker/options/',
      'src/broker/metadata/',
      'src/broker/partition/',
      'src/broker/peers/',
    ],
  },
  { folder: 'src/broker/fetch/', mayImport: [...CONTRACTS, 'src/broker/net/', 'src/broker/partition/'] },
  {
    folder: 'src/broker/api/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/',
      'src/state-machine/',
      'src/broker/options/',
      'src/broker/net/',
      'src/broker/coordinator/',
      'src/broker/metadata/',
      'src/broker/partition/',
      'src/broker/fetch/',
      'src/broker/share/state/',
      'src/security/',
    ],
  },
  {
    folder: 'src/broker/auth/request-checks/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/',
      'src/broker/options/',
      'src/broker/net/',
      'src/broker/api/',
      'src/broker/metadata/',
    ],
  },
  {
    folder: 'src/broker/metrics/',
    mayImport: [
      ...CONTRACTS,
      'src/gateway/admission/',
      'src/broker/cluster/',
      'src/broker/metadata/internal-topics.ts',
      'src/broker/metadata/metadata-image.ts',
      'src/broker/options/',
      'src/broker/share/share-counters.ts',
      'src/broker/share/state/lazy-share-state.ts',
      'src/broker/share/state/state-runs.ts',
      'src/protocol/',
      'src/state-machine/',
      'src/storage/',
      'src/broker/net/',
      'src/broker/coordinator/',
      'src/broker/partition/',
    ],
  },
  { folder: 'src/broker/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/auth/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/service-host/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/archive/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/encryption/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/erasure/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/mirror/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/broker/relay/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  {
    folder: 'src/broker/share/',
    mayImport: ['src/'],
    mayNotImport: ['src/broker/api/', 'src/broker/startup/'],
  },
  { folder: 'src/broker/startup/', mayImport: ['src/'] },
  {
    folder: 'src/embedded/',
    mayImport: ['src/base/', 'src/storage/files/', 'src/kafka-client/', 'src/broker/'],
  },
  { folder: 'src/cli/', mayImport: ['src/', SDK] },
  { folder: 'src/gateway/admission/', mayImport: [...CONTRACTS] },
  {
    folder: 'src/gateway/http/',
    mayImport: [...CONTRACTS, 'src/protocol/', 'src/kafka-client/', 'src/gateway/admission/'],
  },
  {
    folder: 'src/gateway/admin/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/',
      'src/kafka-client/',

      'src/gateway/http/',
    ],
  },
  { folder: 'src/broker/envelope/', mayImport: ['src/'], mayNotImport: ['src/broker/startup/'] },
  { folder: 'src/gateway/rls/', mayImport: [...CONTRACTS, 'src/gateway/admission/'] },
  { folder: 'src/gateway/resp/', mayImport: [...CONTRACTS, 'src/gateway/admission/'] },
  { folder: 'src/egress/', mayImport: ['src/base/'] },
  { folder: 'src/security/', mayImport: [...CONTRACTS, 'src/protocol/'] },
  {
    folder: 'src/backup/',
    mayImport: [
      ...CONTRACTS,
      'src/protocol/',
      'src/state-machine/',
      'src/kafka-client/',
      'src/storage/',
      'src/broker/',
    ],
  },
  { folder: 'bin/', mayImport: ['src/'] },
  { folder: 'test/', mayImport: ['src/', SDK, 'bin/', 'scripts/', 'bench/systems/'] },
  { folder: 'bench/', mayImport: ['src/', SDK, 'test/support/'] },
  { folder: 'scripts/', mayImport: ['src/', SDK, 'bin/', 'test/support/'] },
]

export function isTest(path: string): boolean {
  return path.endsWith('.test.ts')
}

/** Shared test code. Under src/, only tests may import it. */
export const TEST_SUPPORT = 'test/support/'

/** The entry points of the npm package. */
export const ENTRIES = [
  'src/index.ts',
  'src/kafka-client/retries/consumer.ts',
  'sdk/javascript/src/client.ts',
  'sdk/javascript/src/node-client.ts',
  'sdk/javascript/src/nestjs.ts',
]

/** Files that are offered to service authors, even if no built-in service uses them. */
export const FOR_SERVICES = ['src/state-machine/service/message-pack-codec.ts']

/** Paths that may use real clocks, processes and files directly. */
export const OUTSIDE = ['bin/', 'src/cli/', CONSOLE, 'bench/', 'test/', 'scripts/', 'vitest.config.ts']

/** Files under src/ that may access the operating system, and what they may use. */
export interface Edge {
  readonly files: readonly string[]
  /** The permitted `node:` modules. */
  readonly modules: readonly string[]
  /** The permitted entries of `BANNED_CALLS`, by name. */
  readonly calls?: readonly string[]
  /** Set if the files export only deterministic functions, so that state machines may import them. */
  readonly isPure?: true
}

export const EDGES: readonly Edge[] = [
  {
    files: ['src/base/environment.ts'],
    modules: ['node:crypto'],
    calls: ['clock', 'random', 'timer'],
  },
  {
    files: ['src/base/socket-direct-read.ts', 'src/base/socket-hand-off.ts', 'src/base/node-network.ts'],
    modules: ['node:net'],
    calls: ['next-tick'],
  },
  // The seed is not observable: maps iterate in insertion order.
  { files: ['src/base/seeded-key.ts'], modules: [], calls: ['random'], isPure: true },
  { files: ['src/base/local-address.ts'], modules: ['node:dgram'] },
  {
    files: ['src/base/channel-binding.ts', 'src/base/tls-termination-types.ts'],
    modules: ['node:net', 'node:tls'],
  },
  {
    files: [
      'src/model/security/keyring.ts',
      'src/extensions/webhooks/portal/attempt-tokens.ts',
      'src/broker/peers/handshake-proof.ts',
      'src/broker/cluster/config-comparison.ts',
      'src/broker/mirror/control/link-definition.ts',
      'src/broker/mirror/control/erasure-sync.ts',
      'src/broker/erasure/link-queries.ts',
      'src/broker/net/quotas/quota-buckets.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: ['src/protocol/compression*.ts'],
    modules: ['node:module', 'node:util', 'node:zlib'],
  },
  { files: ['src/broker/coordinator/groups/heartbeat/heartbeat.ts'], modules: ['node:util'] },
  { files: ['src/base/untrusted-pattern.ts', 'src/protocol/crc32c.ts'], modules: ['node:module'] },
  { files: ['src/protocol/scram/keys.ts'], modules: ['node:crypto', 'node:util'] },
  {
    files: ['src/security/jwt/jwks-source.ts'],
    modules: ['node:fs', 'node:http', 'node:https', 'node:stream', 'node:url'],
  },
  {
    files: [
      'src/broker/net/connection.ts',
      'src/broker/net/client-connection-info.ts',
      'src/broker/net/kafka-listener.ts',
      'src/broker/net/socket-response-writer.ts',
    ],
    modules: ['node:net'],
    calls: ['next-tick'],
  },
  { files: ['src/broker/net/host-connection-limits.ts'], modules: ['node:dns/promises'] },
  { files: ['src/broker/net/open-file-limit.ts'], modules: ['node:fs', 'node:module'] },
  { files: ['src/base/platform.ts'], modules: [], calls: ['process'] },
  { files: ['src/broker/net/file-region-sender.ts'], modules: ['node:net'], calls: ['timer'] },
  {
    files: ['src/broker/net/sendfile-syscalls.ts'],
    modules: ['node:fs', 'node:module', 'node:os'],
    calls: ['process', 'bigint'],
  },
  { files: ['src/kafka-client/connection/connection.ts'], modules: ['node:net'] },
  {
    files: ['src/kafka-client/connection/client-security.ts', 'src/kafka-client/connection/socket.ts'],
    modules: ['node:net', 'node:tls'],
  },
  {
    files: ['src/egress/origin-pool.ts', 'src/egress/connector.ts'],
    modules: ['node:dns', 'node:module', 'node:net', 'node:tls'],
  },
  { files: ['src/egress/tls-transport.ts'], modules: ['node:net', 'node:stream'] },
  {
    files: ['src/egress/system-dns-lookup.ts'],
    modules: ['node:fs/promises', 'node:os'],
  },
  {
    files: ['src/embedded/embedded-broker.ts'],
    modules: ['node:fs/promises', 'node:os', 'node:path'],
  },
  { files: ['sdk/javascript/src/time.ts'], modules: [], calls: ['clock', 'random', 'timer'] },
  {
    files: ['sdk/javascript/src/transport/'],
    modules: [
      'node:crypto',
      'node:events',
      'node:net',
      'node:os',
      'node:querystring',
      'node:timers',
      'node:tls',
      'node:util',
    ],
    calls: ['clock', 'console', 'process', 'random', 'timer'],
  },
  {
    files: [
      'sdk/javascript/src/fake/fake-broker.ts',
      'sdk/javascript/src/services/job-attempt.ts',
      'sdk/javascript/src/services/job-failure.ts',
      'sdk/javascript/src/services/worker.ts',
    ],
    modules: ['node:util'],
  },
  { files: ['sdk/javascript/src/nestjs.ts'], modules: ['node:events'] },
  { files: ['sdk/javascript/src/middleware/request-limiter.ts'], modules: ['node:crypto'] },
  {
    files: [
      'src/gateway/http/origin-guard.ts',
      'src/gateway/http/client-connection.ts',
      'src/gateway/http/http-connection.ts',
      'src/gateway/http/http-listener.ts',
      'src/gateway/http/lazy-http-listener.ts',
    ],
    modules: ['node:http', 'node:net'],
  },
  {
    files: [
      'src/extensions/webhooks/message/headers.ts',
      'src/extensions/webhooks/message/body-formats.ts',
      'src/base/json-syntax.ts',
      'src/gateway/http/request-body.ts',
      'src/kafka-client/json-record.ts',
    ],
    modules: ['node:buffer'],
  },
  {
    files: [
      'src/extensions/webhooks/message/signatures.ts',
      'src/extensions/webhooks/portal/link-token.ts',
      'src/extensions/webhooks/portal/portal-routes.ts',
      'src/extensions/webhooks/validate-webhook.ts',
      'src/extensions/webhooks/worker/broker-headers.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: [
      'src/gateway/admin/groups/group-reader.ts',
      'src/gateway/http/idempoten*.ts',
      'src/broker/relay/registry-client.ts',
      'src/broker/relay/row-validator.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: [
      'src/broker/auth/cluster-key.ts',
      'src/security/jwt/jwks-cache.ts',
      'src/security/sasl/cluster-mechanism.ts',
      'src/security/security-store.ts',
      'src/security/sessions/sessions.ts',
      'src/security/tokens/delegation-tokens.ts',
      'src/security/users/*.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: ['src/security/tls/tls-stores.ts', 'src/security/tls/tls-terminator.ts'],
    modules: ['node:crypto', 'node:fs/promises', 'node:net', 'node:tls'],
  },
  {
    files: ['batch', 'thread', 'worker'].map((name) => `src/storage/files/write-${name}.ts`),
    modules: ['node:fs', 'node:worker_threads'],
  },
  { files: ['src/security/users/password-hasher.ts'], modules: ['node:worker_threads'] },
  { files: ['src/security/users/password-worker.ts'], modules: ['node:os', 'node:worker_threads'] },
  { files: ['src/extensions/keyspace/lua/script.ts'], modules: ['node:crypto'] },
  { files: ['src/extensions/keyspace/store/element-map.ts'], modules: ['node:crypto'], isPure: true },
  { files: ['src/state-machine/service/requests/receipt-hashes.ts'], modules: ['node:crypto'], isPure: true },
  { files: ['src/extensions/keyspace/lua/wasm-instance.ts'], modules: ['node:fs/promises', 'node:module'] },
  { files: ['src/gateway/rls/rls-listener.ts'], modules: ['node:net'] },
  {
    files: ['src/gateway/rls/http2-guards.ts'],
    modules: ['node:http2', 'node:net', 'node:stream'],
    calls: ['timer'],
  },
  { files: ['src/base/require-in-slices.ts'], modules: ['node:module'] },
  { files: ['src/egress/load-origin-pool.ts', 'src/egress/dns-thread.ts'], modules: ['node:worker_threads'] },
  { files: ['src/base/time-zone-data.ts'], modules: ['node:module'], isPure: true },
  { files: ['src/base/time-zone-directory.ts'], modules: ['node:fs'] },
  { files: ['src/base/ip-network.ts'], modules: ['node:module', 'node:net'], isPure: true },
  {
    files: [
      'src/gateway/resp/resp-connection.ts',
      'src/gateway/resp/resp-listener.ts',
      'src/gateway/resp/write-stall-detector.ts',
    ],
    modules: ['node:net'],
  },
  {
    files: [
      'src/endpoint/server-sent-events.ts',
      'src/base/merge-unread-input.ts',
      'src/endpoint/http-route.ts',
      'src/gateway/http/client-connection.ts',
      'src/gateway/http/exchange.ts',
      'src/gateway/http/http-connection.ts',
      'src/gateway/http/route-authorization.ts',
      'src/gateway/http/socket-connection.ts',
      'src/gateway/http/serve-route.ts',
    ],
    modules: ['node:stream'],
  },
  {
    files: ['src/gateway/http/api-reference.ts', 'src/gateway/http/console-routes.ts'],
    modules: ['node:fs/promises', 'node:module', 'node:path', 'node:util', 'node:zlib'],
  },
  {
    files: ['src/gateway/http/profiler.ts'],
    modules: ['node:inspector/promises', 'node:stream', 'node:v8'],
  },
  {
    files: ['src/broker/metrics/process-metrics.ts'],
    modules: ['node:fs/promises'],
    calls: ['process'],
  },
  { files: ['src/backup/repository/manifest.ts'], modules: ['node:zlib'] },
  { files: ['src/backup/repository/json-document.ts'], modules: ['node:module', 'node:zlib'] },
  {
    files: [
      'src/storage/objects/encrypted-store.ts',
      'src/storage/encryption/segment-cipher.ts',
      'src/storage/encryption/encrypted-file-system.ts',
      'src/storage/encryption/key-ring.ts',
    ],
    modules: ['node:crypto'],
  },
  {
    files: ['src/storage/encryption/key-source.ts'],
    modules: ['node:child_process', 'node:events'],
    calls: ['process'],
  },
  {
    files: ['src/backup/repository/pack-file-writer.ts', 'src/storage/objects/s3-writes.ts'],
    modules: ['node:crypto', 'node:zlib'],
  },
  {
    files: ['src/backup/repository/pack-reader.ts', 'src/storage/erasure/erasure-objects.ts'],
    modules: ['node:crypto'],
  },
  {
    files: [
      'src/storage/objects/s3-client.ts',
      'src/storage/objects/s3-store.ts',
      'src/storage/objects/s3-responses.ts',
    ],
    modules: ['node:stream', 'node:stream/promises'],
  },
  {
    files: ['src/broker/partition/batch-worker-pool.ts', 'src/broker/partition/batch-worker.ts'],
    modules: ['node:worker_threads'],
  },
  { files: ['src/base/error-boundary.ts', 'src/broker/partition/scrubber.ts'], modules: ['node:events'] },
  // `addAbortListener` also fires for a client that has already disconnected.
  {
    files: ['src/gateway/http/profile-routes.ts', 'src/gateway/http/route-authorization.ts'],
    modules: ['node:events'],
  },
  {
    files: ['src/storage/files/node-file-system.ts'],
    modules: ['node:fs', 'node:path', 'node:util'],
  },
  { files: ['src/storage/files/flock.ts'], modules: ['node:module', 'node:os'] },
  { files: ['src/storage/files/statfs.ts'], modules: ['node:fs', 'node:module', 'node:util'] },
]

/** The data path, where code must not allocate or copy per record. */
export const DATA_PLANE = [
  'src/protocol/',
  'src/storage/',
  'src/broker/net/',
  'src/broker/partition/',
  'src/broker/peers/',
  'src/broker/api/data/',
]

/** The folders within `DATA_PLANE` that handle whole objects instead of records. */
export const DATA_PLANE_EXCEPTIONS = ['src/storage/objects/']

/** Code that must be synchronous and free of I/O. State machines are detected by their interface instead. */
export const PURE = ['src/state-machine/', 'src/storage/recovery/recovery-decision.ts', 'src/raft/']

/** The files in `PURE` folders that perform I/O for the pure code. */
export const PURE_EXCEPTIONS = [
  'src/state-machine/service/define-service.ts',
  'src/state-machine/machine-host.ts',
  'src/state-machine/machine-supervisor.ts',
  'src/state-machine/timers/spilled-timers.ts',
  'src/state-machine/timers/timer-service.ts',
  'src/state-machine/command-processor.ts',
  'src/state-machine/service/requests/acl-filtered-pagination.ts',
  'src/state-machine/service/requests/crud-routes.ts',
  'src/state-machine/service/requests/link-route.ts',
  'src/state-machine/service/requests/patch-route.ts',
  'src/state-machine/service/requests/receipt-store.ts',
  'src/state-machine/service/timers/timer-dispatcher.ts',
  'src/state-machine/service/values/value-store.ts',
  'src/state-machine/service/input/authorized-topics.ts',
  'src/state-machine/service/output-buffer/output-sender.ts',
  'src/state-machine/service/input/source-reader.ts',
  'src/state-machine/service/input/source-log.ts',
  'src/state-machine/service/host/service-host.ts',
  'src/state-machine/service/service-port.ts',
  'src/state-machine/service/request-queue.ts',
  'src/state-machine/service/host/service-instance.ts',
  'src/state-machine/service/input/input-client.ts',
  'src/state-machine/event-writer.ts',
]

/** The interfaces to time, randomness and files, which pure code must not import. */
export const PORTS = ['src/base/environment.ts', 'src/storage/files/file-system.ts']

/** Prefixes of Kafka's own names. They are exempt from the rule that a limit's name ends in Max or Min. */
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

/** Generated code and schema tables, which are exempt from size limits and need no docstrings. */
export const DATA_FILES = [
  'sdk/javascript/src/generated/',
  'src/protocol/generated/',
  'src/protocol/messages/',
]

export const FUNCTION_LINES_MAX = 100
/** The line limit for a function in a test, which may cover a long scenario. */
export const TEST_FUNCTION_LINES_MAX = 150
