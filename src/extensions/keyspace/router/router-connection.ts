import { sumBy } from '../../../base/collections.ts'
import type { RespPeer } from '../../../endpoint/resp-command.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { Principal } from '../../../model/security/access-control.ts'
import type { Owner } from '../../../model/security/owner.ts'
import {
  type BatchSender,
  Lane,
  type RequestOrigin,
  type RequestQueue,
} from '../../../state-machine/service/request-queue.ts'
import type { BlockedClients } from '../blocking/blocked-clients.ts'
import { callerOf } from '../state/caller.ts'
import type { Args, KeyspacePort, Request, WatchToken } from '../state/keyspace-command.ts'
import type { ScriptSources } from './script-sources.ts'

/** Approximates the memory and the forwarding cost of an argument or a scope rule, besides its characters. */
const ITEM_BYTES = 24

/** Receives a RESP-encoded reply. Must not throw. */
type Respond = (encoded: ByteString) => void

/** The user, database and protocol of a request. `size` estimates the bytes of `caller`. */
export interface Identity extends RequestOrigin {
  readonly caller: Owner
  readonly database: number
  readonly isResp3: boolean
  /** See `Pipeline.aclVersion`. It is read when the connection has no pending request, so it may be older. */
  aclVersion?: number | undefined
}

/** The state of a connection that its requests depend on. It can change between them. */
export interface Client extends Pick<RespPeer, 'protocol' | 'database' | 'chargeTime'> {
  readonly login: Pick<RespPeer['login'], 'principal' | 'clientHost'>
}

/** The state that the connections of a broker share. */
export interface Router extends BatchSender<Request, ByteString, Identity> {
  readonly port: KeyspacePort
  readonly scripts: ScriptSources
  readonly blocked: BlockedClients
  newWatchId(): string
}

/** One client connection's access to the keyspace. Requests run, and get their replies, in order. */
export class RouterConnection {
  readonly #router: Router
  readonly #client: Client
  readonly #queue: RequestQueue
  readonly #lane: Lane<Request, ByteString, Identity>
  #principal: Principal | null = null
  #identity: Identity | null = null
  #watch: WatchToken | null = null

  constructor(router: Router, client: Client) {
    this.#router = router
    this.#client = client
    this.#queue = router.port.queueOf(0)
    this.#lane = new Lane(router, { chargeTime: (ms) => client.chargeTime(ms) })
  }

  /** Starts a request, such as a transaction, whose permissions the caller checks from now on. */
  begin(): Identity {
    const identity = this.#identify()
    if (this.#lane.size === 0) identity.aclVersion = this.#router.port.aclVersion
    return identity
  }

  /** Returns the same object while the client keeps its user, protocol and database. */
  #identify(): Identity {
    const { login, protocol, database } = this.#client
    const { principal } = login
    const isResp3 = protocol === 3
    const previous = this.#identity!
    if (principal === this.#principal && isResp3 === previous.isResp3 && database === previous.database)
      return previous
    const caller = callerOf(principal, login.clientHost)
    const size = sumBy(caller.scope ?? [], ({ name }) => name.length + ITEM_BYTES)
    this.#principal = principal
    this.#identity = { user: caller.name, caller, database, isResp3, size, isRevoked: principal.isRevoked }
    return this.#identity
  }

  /** Runs a command, whose permissions the caller has just checked. */
  command(args: Args, respond: Respond): void {
    const identity = this.begin()
    const isScript = this.#router.scripts.isAffectedBy(args)
    this.#add(identity, args, bytesOf(args), isScript ? this.#recording([args], respond) : respond)
  }

  /** Like `command`, for one that may wait. Send no other request before its reply. See `BlockedClients.start`. */
  block(args: Args, respond: Respond): (isGone: boolean) => void {
    const identity = { ...this.begin() }
    // No session has checked the command that undoes a pop.
    const unchecked = { ...identity, isRevoked: undefined, aclVersion: undefined }
    const sizeOf = (request: Request) => bytesOf(Array.isArray(request) ? request : args)
    return this.#router.blocked.start(
      args,
      {
        submit: (request, done) => this.#add(identity, request, sizeOf(request), done),
        cleanUp: (request, done) =>
          this.#add(unchecked, request, sizeOf(request), done, new Lane(this.#router)),
      },
      respond,
    )
  }

  /** Runs the commands that were checked since `begin` atomically, unless a watched key has changed. Ends the watch. */
  exec(commands: readonly Args[], respond: Respond): void {
    const watch = this.#watch
    this.#watch = null
    const request = { kind: 'exec', commands, watch } as const
    this.#add(this.#identify(), request, sumBy(commands, bytesOf), this.#recording(commands, respond))
  }

  /** Watches keys. If the reply is an error, the next `exec` may be aborted. */
  watch(keys: readonly ByteString[], respond: Respond): void {
    this.#watch = { id: this.#watch?.id ?? this.#router.newWatchId(), count: (this.#watch?.count ?? 0) + 1 }
    this.#add(this.#identify(), { kind: 'watch', keys, watch: this.#watch }, bytesOf(keys), respond)
  }

  unwatch(): void {
    const watch = this.#watch
    this.#watch = null
    if (watch !== null) this.#add(this.#identity!, { kind: 'unwatch', watch }, ITEM_BYTES, () => {})
  }

  /** Holds back the queued requests while the client does not read its replies. */
  setPaused(isPaused: boolean): void {
    this.#queue.setPaused(this.#lane, isPaused)
  }

  /** Ends the watch. Queued requests still run, within a limit, because a client need not wait for replies. */
  close(): void {
    this.unwatch()
    this.#queue.close(this.#lane)
  }

  /** Wraps `respond`, so that it also records the scripts of `commands`. */
  #recording(commands: readonly Args[], respond: Respond): Respond {
    const { caller } = this.#identity!
    return (encoded) => {
      for (const args of commands) this.#router.scripts.record(caller, args, encoded)
      respond(encoded)
    }
  }

  #add(identity: Identity, request: Request, bytes: number, respond: Respond, lane = this.#lane): void {
    this.#queue.add(lane, identity, request, bytes, respond)
  }
}

function bytesOf(args: readonly ByteString[]): number {
  let bytes = 0
  for (const arg of args) bytes += arg.length + ITEM_BYTES
  return bytes
}
