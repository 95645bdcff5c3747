import type { RespCall, RespPeer, RespSession } from '../../../endpoint/resp-command.ts'
import { parseDatabase } from '../../../endpoint/resp-database.ts'
import { type ErrorReply, OK, type Reply, respError } from '../../../endpoint/resp-reply.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { Command } from '../commands/command.ts'
import { checkAccess } from '../commands/execute.ts'
import type { HubPool } from '../pubsub/hub-pool.ts'
import { Subscriber } from '../pubsub/subscriber.ts'
import type { RouterConnection } from '../router/router-connection.ts'
import { aclNameOf } from '../state/caller.ts'
import { type Args, CHECKED_ARGUMENTS_MAX } from '../state/keyspace-command.ts'
import { LONG_LENGTH_MIN } from '../state/long-strings.ts'
import type { SizeLimits } from '../store/limits.ts'

/** Celery stores and publishes a result in one transaction. One repetition of an argument of this size is free. */
const SHARED_ARGUMENT_BYTES_MIN = 1024 * 1024
const QUEUED: Reply = { status: 'QUEUED' }
const NEVER_QUEUED = new Set(['MULTI', 'EXEC', 'DISCARD', 'WATCH', 'RESET', 'QUIT'])
const SUBSCRIBER_COMMANDS = new Set([
  'SUBSCRIBE',
  'UNSUBSCRIBE',
  'PSUBSCRIBE',
  'PUNSUBSCRIBE',
  'PING',
  'RESET',
  'QUIT',
])

/** The commands that the leader runs, by their names in upper case. */
type LeaderCommands = ReadonlyMap<string, Command<never>>

interface Transaction {
  readonly commands: Args[]
  bytes: number
  /** True once a command has shared the last argument of the previous one. */
  hasShared?: boolean
  /** True if a command could not be queued, so EXEC must run nothing. */
  hasFailed: boolean
}

/** The transaction and the subscriptions of one Redis connection. */
export class KeyspaceSession implements RespSession {
  readonly subscriber: Subscriber
  readonly #peer: RespPeer
  readonly #connection: RouterConnection
  readonly #commands: LeaderCommands
  readonly #limits: () => SizeLimits
  #transaction: Transaction | null = null

  constructor(
    peer: RespPeer,
    connection: RouterConnection,
    hubs: HubPool,
    commands: LeaderCommands,
    limits: () => SizeLimits,
  ) {
    this.#limits = limits
    this.subscriber = new Subscriber(hubs, peer)
    this.#peer = peer
    this.#connection = connection
    this.#commands = commands
  }

  get isListening(): boolean {
    return this.subscriber.count > 0
  }

  run(command: Command<never>, call: RespCall): ErrorReply | undefined {
    const args = argsOf(command.name, call)
    const denial = this.#checkAccess(command, args)
    if (denial !== null) return denial
    const respond = this.#peer.replyLater()
    if (command.isBlocking) this.#peer.holdInput(this.#connection.block(args, respond))
    else this.#connection.command(args, respond)
    return undefined
  }

  multi(): Reply {
    if (this.#transaction !== null) return respError('ERR MULTI calls can not be nested')
    this.#transaction = { commands: [], bytes: 0, hasFailed: false }
    this.#connection.begin()
    return OK
  }

  exec(): ErrorReply | undefined {
    const transaction = this.#transaction
    if (transaction === null) return respError('ERR EXEC without MULTI')
    if (!transaction.hasFailed) this.#submit(transaction)
    this.#endTransaction()
    return transaction.hasFailed
      ? respError('EXECABORT Transaction discarded because of previous errors.')
      : undefined
  }

  discard(): Reply {
    if (this.#transaction === null) return respError('ERR DISCARD without MULTI')
    this.#endTransaction()
    return OK
  }

  watch(call: RespCall): ErrorReply | undefined {
    if (this.#transaction !== null) return respError('ERR WATCH inside MULTI is not allowed')
    this.#connection.watch(wordsOf(call), this.#peer.replyLater())
    return undefined
  }

  unwatch(): Reply {
    this.#connection.unwatch()
    return OK
  }

  intercept(name: string, call: RespCall): Reply | undefined {
    if (this.#transaction !== null && !NEVER_QUEUED.has(name)) {
      const error = this.#enqueue(this.#transaction, name, call)
      return error === null ? QUEUED : this.onRejected(name, error)
    }
    // RESP2 cannot distinguish a message from a reply.
    if (!this.isListening || this.#peer.protocol === 3) return undefined
    if (name === 'PING' && call.count <= 1) return ['pong', call.count === 0 ? '' : call.latin1(0)]
    if (SUBSCRIBER_COMMANDS.has(name)) return undefined
    const line = `ERR Can't execute '${name.toLowerCase()}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`
    return this.onRejected(name, respError(line))
  }

  onRejected(name: string, error: ErrorReply): ErrorReply {
    if (this.#transaction !== null) this.#transaction.hasFailed = true
    if (name !== 'EXEC') return error
    this.#endTransaction()
    return { error: `EXECABORT Transaction discarded because of: ${error.error.replace(/^ERR /, '')}` }
  }

  setPaused(isPaused: boolean): void {
    this.#connection.setPaused(isPaused)
  }

  async reset(): Promise<void> {
    this.#endTransaction()
    if (this.isListening) await new Promise<void>((resolve) => this.subscriber.clear(resolve))
  }

  close(): void {
    this.#connection.close()
    if (this.isListening) this.subscriber.clear()
  }

  #submit({ commands, bytes }: Transaction): void {
    const peer = this.#peer
    const respond = peer.replyLater(bytes)
    const database = commands
      .map(([name, index]) => name === 'select' && parseDatabase(index!))
      .findLast((each) => typeof each === 'number')
    // A queued SELECT takes effect only if the transaction runs, so later commands need its outcome.
    if (database !== undefined) peer.holdInput()
    this.#connection.exec(commands, (encoded) => {
      if (database !== undefined && /^\*\d/.test(encoded)) peer.database = database
      respond(encoded)
    })
  }

  #enqueue(transaction: Transaction, name: string, call: RespCall): ErrorReply | null {
    const command = this.#commands.get(name)
    if (command === undefined)
      return respError(`ERR '${name}' cannot run inside a transaction: send it outside MULTI`)
    const args = argsOf(command.name, call)
    const denial = this.#checkAccess(command, args)
    if (denial !== null) return denial
    if (transaction.hasFailed) return null
    let { size } = call
    const last = args.at(-1)!
    const previous = transaction.commands.at(-1)?.at(-1)
    // `packStrings` forwards a repeated string again if another long one comes between.
    const mayShare = last.length > SHARED_ARGUMENT_BYTES_MIN && size - last.length < LONG_LENGTH_MIN
    if (mayShare && !transaction.hasShared && last === previous) {
      transaction.hasShared = true
      args[args.length - 1] = previous
      size -= last.length
    }
    const { collection: bytesMax, advice } = this.#limits()
    if (transaction.bytes + size > bytesMax)
      return respError(
        `ERR transaction too large: the maximum is ${bytesMax} bytes${advice}, or use a pipeline without a transaction`,
      )
    const error = this.#peer.reserve(size)
    if (error !== null) return error
    transaction.bytes += size
    transaction.commands.push(args)
    return null
  }

  /** Audits the command, and fails MULTI early as in Redis. See `Pipeline.aclVersion` for when the leader checks again. */
  #checkAccess(command: Command<never>, args: Args): ErrorReply | null {
    if (this.#peer.login.isUnrestricted) return null
    let error: ErrorReply | null = null
    checkAccess(command, args.slice(0, CHECKED_ARGUMENTS_MAX), {
      denial: (operation, type, name) => {
        error = this.#peer.login.authorize(() => [
          { operation, type, name: type === 'cluster' ? CLUSTER_RESOURCE_NAME : aclNameOf(name) },
        ])
        return error?.error
      },
    })
    return error
  }

  #endTransaction(): void {
    this.#peer.release(this.#transaction?.bytes ?? 0)
    this.#transaction = null
    this.#connection.unwatch()
  }
}

/** Returns a copy of the arguments after the command name. */
export function wordsOf(call: RespCall): Args {
  return argsOf('', call).slice(1)
}

function argsOf(name: string, call: RespCall): Args {
  const args: Args = new Array(call.count + 1)
  args[0] = name
  for (let index = 1; index < args.length; index++) args[index] = call.latin1(index - 1)
  return args
}
