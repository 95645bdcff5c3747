import { type ByteString, type ErrorReply, NULL_ARRAY, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import {
  CLUSTER_RESOURCE_NAME,
  type Operation,
  type ResourceType,
} from '../../../model/security/access-control.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { PermissionCheck } from '../../../model/security/permissions.ts'
import type { ServiceContext } from '../../../state-machine/service/service-machine.ts'
import type { WaitRequest } from '../blocking/messages.ts'
import type { Waiters } from '../blocking/waiters.ts'
import type { Command } from '../commands/command.ts'
import { findCommand } from '../commands/command-table.ts'
import { checkAccess, execute, hasValidArity, NO_DENIALS } from '../commands/execute.ts'
import { LimitError } from '../limit-error.ts'
import { findScriptCommand, type ScriptContext } from '../lua/script-commands.ts'
import type { Scripting } from '../lua/scripting.ts'
import type { Mailboxes, Matchers, Publication } from '../pubsub/mailboxes.ts'
import type { KeyStore } from '../store/key-store.ts'
import { checkLimit, KEY_BYTES_MAX } from '../store/limits.ts'
import { accessCheck, aclNameOf, aclState } from './caller.ts'
import type { KeyspaceClock } from './keyspace-clock.ts'
import {
  type Args,
  CHECKED_ARGUMENTS_MAX,
  commandsOf,
  type Request,
  type WatchToken,
} from './keyspace-command.ts'
import type { LeaderTime } from './leader-time.ts'
import type { Watches } from './watches.ts'

/** The work that one request may do, in units of about 1 µs. */
export const REQUEST_WORK_MAX = 250_000
/** With the rest of its batch, this work fits in 50 ms. A request that does more is long, and needs a turn. */
export const SHORT_WORK_MAX = 40_000
/** A request is also long if its decision takes this long, because some requests cost far more than estimated. */
const SHORT_MS_MAX = 50
/** Work is only an estimate. On an overloaded machine, this limit stops a long request before an election. */
const LONG_REQUEST_MS_MAX = 500
const WORK_PER_CLOCK_READ = 1_000
const ACL_CHECK_WORK = 1
/** Decoding invalid UTF-8 is slow. */
const NAME_BYTES_PER_WORK = 128
const SCOPE_RULES_PER_WORK = 32
const AUDIT_WORK = 20

type Access = Pick<ServiceContext, 'denialOf' | 'clientAccess' | 'random'>

/** The parts of a state machine that requests use. */
export interface KeyspaceState {
  readonly store: KeyStore
  readonly scripting: Scripting
  readonly watches: Watches
  readonly waiters: Waiters
  readonly stats: { commandCount: number; readonly rollbacks: Record<LimitError['limit'], number> }
  readonly mailboxes: Mailboxes
  readonly time: LeaderTime
}

/** Runs the requests of one decision, each in its own transaction of the store. No key expires meanwhile. */
export class RequestRunner implements ScriptContext {
  readonly scripting: Scripting
  readonly store: KeyStore
  readonly nowMs: number
  readonly wallOffsetMs: number
  /** When the decision started, by `LeaderTime.readClockMs`. */
  readonly startMs: number
  /** The messages of the requests that were not rolled back. */
  readonly published: Publication[] = []
  /** The work of all requests so far. */
  work = 0
  user = ''
  readonly #state: KeyspaceState
  readonly #clock: KeyspaceClock
  readonly #access: Access
  readonly #aclWork: number
  readonly #aclVersion: number | undefined
  #caller!: Owner
  #database = 0
  /** Whether ACLs may hide keys within the caller's readable prefixes. Determined on first use. */
  #hasExclusions: boolean | undefined
  /** Whether the running command has used the `alter` permission on the cluster. */
  #hasAlteredCluster = false
  #isAllowed: PermissionCheck = () => false
  /** Whether the caller's session has checked its commands against the current ACLs. */
  #isAuthorized = false
  #checkWork = 0
  #workMax = 0
  #msMax = 0
  #nextCheckWork = 0
  #matchers: Matchers | null = null
  // The last command that was looked up. Most commands have the name of the previous one.
  #commandName = ''
  #command: Command<ScriptContext> | undefined
  #isScriptCommand = false

  constructor(state: KeyspaceState, clock: KeyspaceClock, access: Access) {
    this.store = state.store
    this.scripting = state.scripting
    this.nowMs = clock.nowMs
    this.wallOffsetMs = clock.wallOffsetMs
    this.startMs = state.time.readClockMs()
    this.#state = state
    this.#clock = clock
    this.#access = access
    this.#aclVersion = access.clientAccess?.version()
    this.#aclWork = aclState(access) === 'disabled' ? 0 : ACL_CHECK_WORK
  }

  readUnixUs(): number {
    return this.#clock.readUnixUs(this.#state.time.readClockMs() - this.startMs)
  }

  /** Sets the client and the database of the requests that follow. See `Pipeline.aclVersion`. */
  setCaller(caller: Owner, database: number, aclVersion?: number): void {
    this.#isAuthorized = aclVersion !== undefined && aclVersion === this.#aclVersion
    this.#database = database
    this.user = caller.name
    this.#caller = caller
    this.#hasExclusions = undefined
    this.#isAllowed = accessCheck(caller, this.#access)
    this.#checkWork = this.#aclWork + (caller.scope?.length ?? 0) / SCOPE_RULES_PER_WORK
  }

  /**
   * Runs a request. If the request or `encode` exceeds a limit, nothing changes and the reply is an error. If it
   * proves long without `hasTurn`, nothing changes and the result is undefined.
   */
  run<Result>(request: Request, hasTurn: boolean, encode: (reply: Reply) => Result): Result | undefined {
    const watch = Array.isArray(request) || request.kind !== 'exec' ? null : request.watch
    if (watch === null) return this.#runAtomically(request, hasTurn, encode)
    const reply = this.#isIntact(watch) ? this.#runAtomically(request, hasTurn, encode) : encode(NULL_ARRAY)
    if (reply !== undefined) this.#state.watches.remove(this.user, watch)
    return reply
  }

  #runAtomically<Result>(
    request: Request,
    hasTurn: boolean,
    encode: (reply: Reply) => Result,
  ): Result | undefined {
    const { store, published } = this
    const publishedCount = published.length
    this.#nextCheckWork = this.work + (hasTurn ? SHORT_WORK_MAX : WORK_PER_CLOCK_READ)
    this.#workMax = this.work + (hasTurn ? REQUEST_WORK_MAX : SHORT_WORK_MAX)
    this.#msMax = hasTurn ? LONG_REQUEST_MS_MAX : SHORT_MS_MAX
    store.select(this.#database)
    store.begin(this.user, this.nowMs, this)
    try {
      const reply = encode(Array.isArray(request) ? this.#execute(request) : this.#runCompound(request))
      store.commit()
      return reply
    } catch (error) {
      if (!(error instanceof LimitError)) throw error
      store.rollback()
      published.length = publishedCount
      // The charge that exceeded the limit was for work that was not done.
      this.work = Math.min(this.work, this.#workMax)
      if (error.limit === 'work' && !hasTurn) return undefined
      this.#state.stats.rollbacks[error.limit]++
      return encode({ error: error.message })
    } finally {
      this.#endMatching()
    }
  }

  /** Counts a request's pattern matching towards the batch. It is exempt from the request's own work limit. */
  #endMatching(): void {
    if (this.#matchers === null) return
    for (const { work } of this.#matchers.values()) this.work += work
    this.#matchers = null
  }

  allows(operation: Operation, type: ResourceType, name: ByteString): boolean {
    this.spend(this.#checkWork && this.#checkWork + Math.floor(name.length / NAME_BYTES_PER_WORK))
    if (this.#isAllowed(operation, type, type === 'cluster' ? CLUSTER_RESOURCE_NAME : name)) return true
    // The ACLs can become stale during a request. NOPERM would leave a transaction partly applied.
    if (aclState(this.#access) === 'stale')
      throw new LimitError("TRYAGAIN the leader's ACLs may be out of date: nothing was changed", 'acl')
    return false
  }

  mayReadPrefix(prefix: ByteString): boolean {
    // Checking only for exclusions within this prefix would reveal their names.
    this.#hasExclusions ??= this.#access.clientAccess?.hasExclusions(this.#caller, 'read', 'key')
    // The added byte keeps a literal ACL for the prefix itself from matching.
    return !this.#hasExclusions && this.allows('read', 'key', `${prefix}\0`)
  }

  allowsEveryKey(operation: 'read' | 'write'): boolean {
    // Only a wildcard matches the empty name.
    const hasExclusions = this.#access.clientAccess?.hasExclusions(this.#caller, operation, 'key')
    return !hasExclusions && this.allows(operation, 'key', '')
  }

  denial(operation: Operation, type: ResourceType, name: ByteString): string | undefined {
    if (this.allows(operation, type, name)) {
      if (type === 'cluster') this.#hasAlteredCluster = true
      return undefined
    }
    this.#audit(operation, type, name, false)
    const resource = type === 'cluster' ? 'the cluster' : `${type} ${name.slice(0, 128)}`
    return `this user does not have the '${operation}' permission on ${resource}`
  }

  #audit(operation: Operation, type: ResourceType, resource: ByteString, isAllowed: boolean): void {
    const name = type === 'cluster' ? CLUSTER_RESOURCE_NAME : aclNameOf(resource)
    this.#access.clientAccess?.audit(this.#caller, { operation, type, name }, isAllowed)
    this.spend(AUDIT_WORK)
  }

  random(): number {
    return this.#access.random()
  }

  spend(work: number): void {
    this.work += work
    if (this.work > this.#nextCheckWork) this.#checkLongRequest()
  }

  /** Ends the caller's turn if it has waited for it, or if its requests since `startWork` were long. */
  endTurn(sender: string, startWork: number, hasWaited: boolean): void {
    const work = this.work - startWork
    if (!hasWaited && work <= WORK_PER_CLOCK_READ) return
    const elapsedMs = this.#elapsedMs
    if (hasWaited || work > SHORT_WORK_MAX || elapsedMs > SHORT_MS_MAX)
      this.#state.time.endTurn(sender, this.user, this.nowMs, Math.max(elapsedMs, work / 1_000))
  }

  get #elapsedMs(): number {
    return this.#state.time.readClockMs() - this.startMs
  }

  #checkLongRequest(): void {
    if (this.work > this.#workMax) throw workLimitError('about 250 ms')
    if (this.#elapsedMs > this.#msMax) throw workLimitError(`${this.#msMax} ms on an overloaded broker`)
    this.#nextCheckWork = Math.min(this.#workMax, this.work + WORK_PER_CLOCK_READ)
  }

  publish(channel: ByteString, message: ByteString): number {
    checkLimit('the channel name', channel.length, 'bytes', KEY_BYTES_MAX)
    this.#matchers ??= new Map()
    const publication = this.#state.mailboxes.address(channel, message, this.#matchers)
    this.spend(publication.work)
    this.published.push(publication)
    return publication.receiverCount
  }

  subscriberCounts(): readonly ReadonlyMap<ByteString, number>[] {
    return this.#state.mailboxes.subscriberCounts
  }

  /** Returns whether a request has a command of the Lua VM. */
  needsLua(request: Request): boolean {
    if (!Array.isArray(request)) return commandsOf(request).some((args) => this.needsLua(args))
    this.#findCommand(request[0]!)
    return this.#isScriptCommand
  }

  #findCommand(name: ByteString): void {
    if (name === this.#commandName) return
    const plain = findCommand(name)
    this.#commandName = name
    this.#command = plain ?? findScriptCommand(name)
    this.#isScriptCommand = this.#command !== plain
  }

  #isChecked(args: Args): boolean {
    return this.#isAuthorized && args.length <= CHECKED_ARGUMENTS_MAX
  }

  #checkAccess(command: Command, args: Args): ErrorReply | undefined {
    return checkAccess(command, args, this.#isChecked(args) ? NO_DENIALS : this)
  }

  #execute(args: Args): Reply {
    this.#state.stats.commandCount++
    this.#findCommand(args[0]!)
    this.#hasAlteredCluster = false
    const reply = execute<ScriptContext>(args, this, this.#command, this.#isChecked(args))
    // The client's session audits a direct FLUSHALL, but cannot see one in a script, or what FLUSHDB needs.
    if (this.#hasAlteredCluster && this.#command!.name !== 'flushall')
      this.#audit('alter', 'cluster', '', true)
    return reply
  }

  #runCompound(request: Exclude<Request, Args>): Reply {
    switch (request.kind) {
      case 'exec':
        return this.#exec(request.commands)
      case 'watch':
        return this.#watch(request.watch, request.keys)
      case 'unwatch':
        this.#state.watches.remove(this.user, request.watch)
        return OK
      case 'wait':
        return this.#wait(request)
      case 'cancel-wait':
        this.#state.waiters.cancel(request)
        return OK
    }
  }

  #wait(request: WaitRequest): Reply {
    const { waiters } = this.#state
    const { args } = request
    // The client may have lost a permission while it waited.
    const claimed = waiters.has(request)
      ? (this.#checkAccess(findCommand(args[0]!)!, args) ?? waiters.claim(request, this))
      : undefined
    const reply = claimed ?? this.#execute(args)
    if (reply !== NULL_ARRAY && reply !== null) return reply
    return request.mayBlock ? waiters.add(request, this.user, this) : NULL_ARRAY
  }

  #exec(commands: readonly Args[]): Reply {
    for (const args of commands) {
      const command = findCommand(args[0]!)
      const denied = command && hasValidArity(command, args.length) && this.#checkAccess(command, args)
      if (denied) return { error: `EXECABORT Transaction discarded because of: ${denied.error}` }
    }
    return commands.map((args) => this.#execute(args))
  }

  #watch(token: WatchToken, keys: readonly ByteString[]): Reply {
    const { store } = this
    let hasExistingKey = false
    for (const key of keys) {
      this.spend(1 + key.length / 256)
      const denial = this.denial('read', 'key', key)
      if (denial !== undefined) return { error: `NOPERM ${denial}` }
      if (store.has(key)) hasExistingKey = true
    }
    // Commits the expiry of the keys first. Otherwise, it would count as a change after WATCH.
    store.commit()
    store.begin(this.user, this.nowMs, this)
    this.#state.watches.add(this.user, token, this.#database, keys, hasExistingKey)
    return OK
  }

  /** Returns false if a watched key has changed or expired. */
  #isIntact(token: WatchToken): boolean {
    const { store, watches } = this.#state
    store.begin(this.user, this.nowMs)
    for (const key of watches.keysOf(this.user, token)) {
      this.work++
      store.select(key.charCodeAt(0))
      store.has(key.slice(1))
    }
    store.commit()
    return watches.isIntact(this.user, token)
  }
}

function workLimitError(limit: string): LimitError {
  return new LimitError(
    `ERR the command, transaction or script exceeded the work limit (${limit}) and changed nothing: split it into smaller requests`,
    'work',
  )
}
