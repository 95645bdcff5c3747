import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { Deferral } from '../../../state-machine/service/request-queue.ts'
import type { Session } from '../../../state-machine/service/service-machine.ts'
import type { ServicePort } from '../../../state-machine/service/service-port.ts'
import type { CancelRequest, LeaseCommand, LeaseState, WaitRequest } from '../blocking/messages.ts'
import type { PubSubCommand, PubSubReply } from '../pubsub/messages.ts'

/** A Redis command's name, followed by its arguments. */
export type Args = ByteString[]

/**
 * The WATCH commands that a connection has sent since its last EXEC or UNWATCH. `id` is unique in the cluster.
 * The leader compares `count` with its own, to detect a WATCH that an earlier leader received.
 */
export interface WatchToken {
  readonly id: string
  readonly count: number
}

/** A unit of work that runs atomically and has one reply. */
export type Request =
  | Args
  | WaitRequest
  | CancelRequest
  | { readonly kind: 'exec'; readonly commands: readonly Args[]; readonly watch: WatchToken | null }
  | { readonly kind: 'watch'; readonly keys: readonly ByteString[]; readonly watch: WatchToken }
  | { readonly kind: 'unwatch'; readonly watch: WatchToken }

/** A client's session has no work limit, so it leaves the ACL checks of further arguments to the leader. */
export const CHECKED_ARGUMENTS_MAX = 128

/** Consecutive requests of one connection. */
export interface Pipeline {
  readonly caller: Owner
  /** The database in which each request starts. */
  readonly database: number
  readonly isResp3: boolean
  readonly requests: readonly Request[]
  /**
   * The version of this broker's ACLs that has allowed the pipeline's commands, unless they have more than
   * `CHECKED_ARGUMENTS_MAX` arguments. It is not forwarded, because the sender's ACLs can be stale.
   */
  readonly aclVersion?: number | undefined
  /** Set if the leader has deferred the first request, so that it need not find out again that it is long. */
  readonly isDeferred?: true
}

/** The requests that one broker submits together. A broker has one batch in flight. */
export interface Batch extends Session {
  readonly kind: 'batch'
  /** If set, any other leader runs nothing, so that the sender can load its scripts first. */
  readonly leaderId: string | null
  /** The sender's `service.value.bytes.max`. Brokers of earlier releases omit it. */
  readonly valueBytesMax?: number
  readonly pipelines: readonly Pipeline[]
}

/** The outcome of a batch. A request without a reply did not run, and the sender submits it again. */
export interface BatchResult {
  readonly kind: 'batch'
  /** Identifies the state machine instance. It changes with each failover. */
  readonly leaderId: string
  /** For each pipeline, the RESP-encoded replies of its first requests. Trailing pipelines may be absent. */
  readonly replies: readonly (readonly ByteString[])[]
  /** For each entry of `replies`, the estimated CPU or I/O time in microseconds. */
  readonly work: readonly number[]
  /** The pipelines whose next request is long and must wait for its turn, and when to submit them again. */
  readonly deferrals?: readonly Deferral[]
}

/** Runs commands atomically for an HTTP route. They must not be scripts. */
export interface Call {
  readonly kind: 'call'
  readonly caller: Owner
  readonly database: number
  readonly commands: readonly Args[]
  /** True if the leader has deferred this call before. */
  readonly isDeferred: boolean
}

export type KeyspaceCommand =
  | Batch
  | PubSubCommand
  | LeaseCommand
  /** Continues to serve or cancel waiters, if that did not fit in one decision. */
  | { readonly kind: 'serve-waiters' }
  | Call
  | { readonly kind: 'tick' }
  | { readonly kind: 'yield' }

export type KeyspaceQuery = { readonly kind: 'size' }

/** The number of keys of all users, and the service memory that they use and may use. */
interface KeyspaceSize {
  readonly kind: 'size'
  /** The databases that have keys. */
  readonly databases: readonly {
    readonly database: number
    readonly keyCount: number
    readonly expiringCount: number
  }[]
  readonly bytes: number
  readonly bytesMax: number
  /** The expired keys and the commands since this leader took over. */
  readonly expiredCount: number
  readonly commandCount: number
}

export type KeyspaceReply =
  | BatchResult
  | KeyspaceSize
  | PubSubReply
  | LeaseState
  | Rejected
  /** The batch has run before, and its replies were too large to store. */
  | { readonly kind: 'replies-lost' }
  /** One reply per command, or a single error if a limit was exceeded. */
  | { readonly kind: 'call'; readonly replies: readonly Reply[] }
  /** The call is long and did not run. Submit it again after `waitMs`. */
  | { readonly kind: 'call-deferred'; readonly waitMs: number }

export type KeyspacePort = ServicePort<KeyspaceCommand, KeyspaceReply, KeyspaceQuery>

/** The partition key for `KeyspacePort`. The keyspace has one partition. */
export const MACHINE_KEY = ''

/** Returns the Redis commands that a request runs. */
export function commandsOf(request: Request): readonly Args[] {
  if (Array.isArray(request)) return [request]
  return request.kind === 'exec' ? request.commands : []
}
