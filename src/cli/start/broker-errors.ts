import { OptionsError } from '../../base/options.ts'
import { ClusterBootstrapError } from '../../broker/cluster/membership/cluster-bootstrap.ts'
import { AddressConflictError } from '../../broker/cluster/membership/peer-address-conflicts.ts'
import { ReleaseTooOldError } from '../../broker/metadata/metadata-record-error.ts'
import { NotAMemberError } from '../../broker/metadata/not-a-member-error.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { PeerRejectedError } from '../../broker/peers/peer-rejected-error.ts'
import { PeerRequestError } from '../../broker/peers/peer-requests.ts'
import { formatAddress } from '../../kafka-client/connection/address.ts'
import { TlsError } from '../../security/tls/tls-options.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import {
  CORRUPT_JOURNAL_ADVICE,
  hasRepairAdvice,
  isJournalPath,
} from '../../storage/inspection/corrupt-journal-advice.ts'
import { CliError, EXIT_USAGE } from '../common/cli-error.ts'

interface SystemError extends Error {
  readonly code: string
  readonly syscall?: string
  readonly address?: string
  readonly port?: number
}

/**
 * Converts an error that stopped a broker, or prevented its start, to a one-line CliError with the fix.
 * Returns unrecognized errors unchanged.
 */
export function translateBrokerError(error: unknown, options: BrokerOptions): unknown {
  const directory = options.dataDirectory
  if (error instanceof PeerRequestError || error instanceof PeerRejectedError)
    return new CliError(
      `failed to join the cluster at ${(options.get('peer.join') ?? options.get('peer.initial.brokers'))?.join(', ')}: ${error.message}`,
    )
  const cause = error instanceof Error && error.cause instanceof ReleaseTooOldError ? error.cause : error
  if (cause instanceof ReleaseTooOldError) return new CliError(cause.message)
  // The directory of process 0 contains those of the others, whose data can be the only copy.
  if (error instanceof NotAMemberError && options.processCount > 1)
    return new CliError(
      `${error.message} (check --data; keep the data directory, which also has the data of the other processes)`,
    )
  if (error instanceof NotAMemberError)
    return new CliError(
      `${error.message} (check --data; to rejoin the cluster without this data, pass another, empty directory and --join)`,
    )
  if (error instanceof ClusterBootstrapError)
    return new CliError(`failed to form a cluster from --peers: ${error.message}`)
  // This exit code keeps the systemd unit from restarting the broker.
  if (error instanceof AddressConflictError) return new CliError(error.message, EXIT_USAGE)
  if (error instanceof TlsError || error instanceof OptionsError)
    return new CliError(error.message, EXIT_USAGE)
  if (error instanceof StorageError) return new CliError(describeStorageError(error, directory))
  if (isSystemError(error)) {
    const text =
      error.syscall === 'listen' || error.syscall === 'bind' || error.syscall === 'getaddrinfo'
        ? describeListenError(error, options)
        : describeDirectoryError(error, directory)
    if (text !== null) return new CliError(text)
  }
  return error
}

function describeStorageError(error: StorageError, directory: string): string {
  switch (error.kind) {
    case 'locked':
      return `the data directory ${directory} is ${describeLockHolder(error)}: stop that process, or choose another directory with --data`
    case 'no-space':
      return `not enough disk space to write ${error.path}: free up space, or choose another data directory with --data`
    case 'mismatch':
      return `${error.message} (the data directory belongs to another broker: choose a different one with --data)`
    case 'corrupt':
      if (isJournalPath(error.path)) return `${error.message} (${CORRUPT_JOURNAL_ADVICE})`
      if (hasRepairAdvice(error.message)) return error.message
      return `${error.message} (the data is corrupt: run 'millrace log check'. Keep this directory, which can have the only copy of some records. In a cluster, start with another, empty --data directory and --join; on a single broker, restore a backup)`
    default:
      return (
        (isSystemError(error.cause) ? describeDirectoryError(error.cause, directory) : null) ?? error.message
      )
  }
}

/** Extracts text such as `in use by process 1234` from a data directory lock error. */
function describeLockHolder({ message }: StorageError): string {
  return /in use by .*/.exec(message)?.[0] ?? 'in use by another process'
}

function describeListenError(error: SystemError, options: BrokerOptions): string {
  const [listener] = options.listeners
  const host = error.address ?? listener?.host ?? ''
  const address = formatAddress({ host, port: error.port ?? listener?.port ?? 0 })
  const option = `${listenOption(error, options)}HOST:PORT`
  switch (error.code) {
    case 'EADDRINUSE':
      return `${address} is already in use: stop the process that uses it, or choose another address with ${option}`
    case 'EACCES':
      return `no permission to listen on ${address}: choose a port of 1024 or higher with ${option}`
    case 'EADDRNOTAVAIL':
      return `cannot listen on ${host}, which is not an address of this machine: choose a local address with ${option}`
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return `cannot resolve the host name in ${address}: choose a local address with ${option}`
    default:
      return `cannot listen on ${address}: ${error.message}`
  }
}

/** Returns the option prefix, such as `--http `, that configures the listener that failed to bind. */
function listenOption(error: SystemError, options: BrokerOptions): string {
  const hasFailedPort = (listener: { port: number } | null): boolean =>
    error.port !== undefined && error.port === listener?.port
  if (hasFailedPort(options.peerListener)) return '--peer '
  if (isHttpListenerError(error, options)) return '--http '
  if (options.listeners.some(hasFailedPort)) return '--listen '
  if (hasFailedPort(options.respListener)) return '--set resp.listener='
  if (hasFailedPort(options.portalListener)) return '--set webhook.portal.listener='
  return hasFailedPort(options.rlsListener) ? '--set rls.listener=' : '--listen '
}

/**
 * Returns whether a bind error belongs to the HTTP listener. That listener opens first, so a port conflict
 * with a Kafka listener is attributed to the Kafka listener.
 */
function isHttpListenerError(
  { address, port }: SystemError,
  { httpListener, listeners }: BrokerOptions,
): boolean {
  if (httpListener === null) return false
  const matchesError = (listener: { host: string; port: number }): boolean =>
    port === undefined ? listener.host === address : listener.port === port
  return matchesError(httpListener) && !listeners.some(matchesError)
}

function describeDirectoryError(error: SystemError, directory: string): string | null {
  switch (error.code) {
    case 'EACCES':
    case 'EPERM':
      return `no permission to access the data directory ${directory}: change its owner, or choose another directory with --data`
    case 'EROFS':
      return `the data directory ${directory} is on a read-only file system: choose another directory with --data`
    case 'ENOSPC':
    case 'EDQUOT':
      return `no disk space left in ${directory}: free up space, or choose another data directory with --data`
    case 'ENOTDIR':
    case 'EEXIST':
      return `${directory} is not a directory: choose another data directory with --data`
    case 'EMFILE':
    case 'ENFILE':
      return 'too many open files: raise the limit with ulimit -n'
    default:
      return null
  }
}

function isSystemError(error: unknown): error is SystemError {
  return error instanceof Error && 'code' in error && typeof error.code === 'string'
}
