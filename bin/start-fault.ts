import { AddressConflictError } from '../src/broker/cluster/address-claims.ts'
import { FoundingError } from '../src/broker/cluster/founding.ts'
import { NotAMemberError } from '../src/broker/metadata/not-a-member-error.ts'
import { ReleaseTooOldError } from '../src/broker/metadata/release-too-old-error.ts'
import type { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { PeerRequestError } from '../src/broker/peers/peer-requests.ts'
import { PeerRefusedError } from '../src/broker/peers/refusal.ts'
import { formatAddress } from '../src/client/address.ts'
import { TlsError } from '../src/security/tls/tls-options.ts'
import { StorageError } from '../src/storage/files/storage-error.ts'
import { isJournalPath, JOURNAL_ADVICE } from '../src/storage/inspection/journal-advice.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'

interface SystemError extends Error {
  readonly code: string
  readonly syscall?: string
  readonly address?: string
  readonly port?: number
}

/** The reason why a broker could not start or had to stop, in one line that says what to do; any other error as it is. */
export function startFault(error: unknown, options: BrokerOptions): unknown {
  const directory = options.dataDirectory
  if (error instanceof PeerRequestError || error instanceof PeerRefusedError)
    return new CliError(
      `failed to join the cluster at ${(options.get('peer.join') ?? options.get('peer.initial.brokers'))?.join(', ')}: ${error.message}`,
    )
  const tooOld = error instanceof Error && error.cause instanceof ReleaseTooOldError ? error.cause : error
  if (tooOld instanceof ReleaseTooOldError) return new CliError(tooOld.message)
  if (error instanceof NotAMemberError)
    return new CliError(
      `${error.message} (to rejoin the cluster, start with an empty --data directory and --join)`,
    )
  if (error instanceof FoundingError)
    return new CliError(`failed to form a cluster from --peers: ${error.message}`)
  // This exit code keeps the systemd unit from restarting the broker.
  if (error instanceof AddressConflictError) return new CliError(error.message, EXIT_USAGE)
  if (error instanceof TlsError) return new CliError(error.message, EXIT_USAGE)
  if (error instanceof StorageError) return new CliError(storageFault(error, directory))
  if (isSystemError(error)) {
    const text =
      error.syscall === 'listen' || error.syscall === 'bind' || error.syscall === 'getaddrinfo'
        ? listenFault(error, options)
        : directoryFault(error, directory)
    if (text !== null) return new CliError(text)
  }
  return error
}

function storageFault(error: StorageError, directory: string): string {
  switch (error.fault) {
    case 'locked':
      return `the data directory ${directory} is ${holderOf(error)}: stop that process, or choose another directory with --data`
    case 'no-space':
      return `not enough disk space to write ${error.path}: free up space, or choose another data directory with --data`
    case 'mismatch':
      return `${error.message} (the data directory belongs to another broker: choose a different one with --data)`
    case 'corrupt':
      if (isJournalPath(error.path)) return `${error.message} (${JOURNAL_ADVICE})`
      return `${error.message} (the data is corrupt: run 'millrace log check'. In a cluster, start with an empty --data directory and --join; on a single broker, restore a backup)`
    default:
      return (isSystemError(error.cause) ? directoryFault(error.cause, directory) : null) ?? error.message
  }
}

/** `in use by process 1234`, as the lock tells it. */
function holderOf({ message }: StorageError): string {
  return /in use by .*/.exec(message)?.[0] ?? 'in use by another process'
}

function listenFault(error: SystemError, options: BrokerOptions): string {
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

/** The option that says where the broker was to listen, up to its value. */
function listenOption(error: SystemError, options: BrokerOptions): string {
  const isAt = (listener: { port: number } | null): boolean =>
    error.port !== undefined && error.port === listener?.port
  if (isAt(options.peerListener)) return '--peer '
  if (isOfHttp(error, options)) return '--http '
  if (options.listeners.some(isAt)) return '--listen '
  if (isAt(options.respListener)) return '--set resp.listener='
  return isAt(options.rlsListener) ? '--set rls.listener=' : '--listen '
}

/** HTTP opens first: a port that both are to have is the other's fault. */
function isOfHttp({ address, port }: SystemError, { httpListener, listeners }: BrokerOptions): boolean {
  if (httpListener === null) return false
  const isTheirs = (one: { host: string; port: number }): boolean =>
    port === undefined ? one.host === address : one.port === port
  return isTheirs(httpListener) && !listeners.some(isTheirs)
}

function directoryFault(error: SystemError, directory: string): string | null {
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
