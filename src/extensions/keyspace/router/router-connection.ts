import { sumBy } from '../../../base/collections.ts'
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

/** One client connection's access to the keyspace. Requests run, and get their replies, in order. */
export class RouterConnection {
  readonly #port: KeyspacePort
  readonly #queue: RequestQueue
  readonly #scripts: ScriptSources
  readonly #blocked: BlockedClients
  readonly #uniqueId: () => string
  readonly #lane: Lane<Request, ByteString, Identity>
  #principal: Principal | null = null
  #identity: Identity | null = null
  #watch: WatchToken | null = null

  constructor(
    port: KeyspacePort,
    sender: BatchSender<Request, ByteString, Identity>,
    scripts: ScriptSources,
    blocked: BlockedClients,
    uniqueId: () => string,
  ) {
    this.#blocked = blocked
    this.#scripts = scripts
    this.#port = port
    this.#queue = port.queueOf(0)
    this.#lane = new Lane(sender)
    this.#uniqueId = uniqueId
  }

  /** Sets the user, protocol and database of the requests that follow. Required before the first request. */
  identify(principal: Principal, clientHost: string, isResp3: boolean, database: number): void {
    const previous = this.#identity!
    if (principal === this.#principal && isResp3 === previous.isResp3 && database === previous.database)
      return
    const caller = callerOf(principal, clientHost)
    const size = sumBy(caller.scope ?? [], ({ name }) => name.length + ITEM_BYTES)
    this.#principal = principal
    this.#identity = { user: caller.name, caller, database, isResp3, size, isRevoked: principal.isRevoked }
  }

  /** Runs a command, whose permissions the caller has just checked. */
  command(args: Args, respond: Respond): void {
    if (this.#lane.size === 0) this.#identity!.aclVersion = this.#port.aclVersion
    this.#add(
      args,
      bytesOf(args),
      this.#scripts.isAffectedBy(args) ? this.#recording([args], respond) : respond,
    )
  }

  /** Runs a command that may wait. Send no other request before its reply. See `BlockedClients.start`. */
  block(args: Args, respond: Respond): (isGone: boolean) => void {
    // The leader checks the permissions each time that the command is tried.
    const identity = { ...this.#identity!, aclVersion: undefined }
    const submitTo = (
      lane: Lane<Request, ByteString, Identity>,
      as: Identity,
      request: Request,
      done: Respond,
    ) => this.#queue.add(lane, as, request, bytesOf(Array.isArray(request) ? request : args), done)
    return this.#blocked.start(
      args,
      {
        submit: (request, done) => submitTo(this.#lane, identity, request, done),
        cleanUp: (request, done) =>
          submitTo(new Lane(this.#lane.sender), { ...identity, isRevoked: undefined }, request, done),
      },
      respond,
    )
  }

  /** Runs commands atomically, unless a watched key has changed. Ends the watch. */
  exec(commands: readonly Args[], respond: Respond): void {
    const watch = this.#watch
    this.#watch = null
    this.#add({ kind: 'exec', commands, watch }, sumBy(commands, bytesOf), this.#recording(commands, respond))
  }

  /** Watches keys. If the reply is an error, the next `exec` may be aborted. */
  watch(keys: readonly ByteString[], respond: Respond): void {
    this.#watch = { id: this.#watch?.id ?? this.#uniqueId(), count: (this.#watch?.count ?? 0) + 1 }
    this.#add({ kind: 'watch', keys, watch: this.#watch }, bytesOf(keys), respond)
  }

  unwatch(): void {
    const watch = this.#watch
    this.#watch = null
    if (watch !== null) this.#add({ kind: 'unwatch', watch }, ITEM_BYTES, () => {})
  }

  /** Sets the function that charges the leader's time to a quota. See `RespPeer.chargeTime`. */
  chargeTo(chargeTime: (ms: number) => number): void {
    this.#lane.chargeTime = chargeTime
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
      for (const args of commands) this.#scripts.record(caller, args, encoded)
      respond(encoded)
    }
  }

  #add(request: Request, bytes: number, respond: Respond): void {
    this.#queue.add(this.#lane, this.#identity!, request, bytes, respond)
  }
}

function bytesOf(args: readonly ByteString[]): number {
  let bytes = 0
  for (const arg of args) bytes += arg.length + ITEM_BYTES
  return bytes
}
