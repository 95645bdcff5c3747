import type { Socket } from 'node:net'
import { AssertionError } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import { errorFields } from '../../base/logger.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { type DirectReader, enableDirectRead } from '../../base/socket-direct-read.ts'
import { type RespValue, respError } from '../../extensions/api/resp-command.ts'
import type { Principal } from '../../security/model/access-control.ts'
import type { ListenerAuth } from '../../security/model/permissions.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import type { UsageAccount } from '../admission/usage-account.ts'
import { type CommandReader, READ_INCOMPLETE, READ_INVALID } from './command-reader.ts'
import { encodeRespReply, type RespVersion } from './encode-reply.ts'
import type { RespClient, RespCommandTable } from './resp-command-table.ts'
import { RespInputBuffer } from './resp-input-buffer.ts'
import { RespLogin } from './resp-login.ts'
import { controlsTransaction, RespTransaction } from './transaction.ts'

/**
 * The maximum number of commands awaiting a reply on one connection. At this limit, the connection stops
 * reading.
 */
const PENDING_COMMANDS_MAX = 1_000
/** Command processing pauses while a connection has more than this many bytes of unsent replies. */
const UNSENT_BYTES_MAX = 64 * 1024
/** How long a client may leave a command incomplete or replies unread before it is disconnected. */
const STALL_MS_MAX = 30_000
/** How long a client has to authenticate, if the listener requires authentication. */
const LOGIN_MS_MAX = 10_000
/** How long a client has to close its side of the connection after the broker has half-closed it. */
const LINGER_MS_MAX = 5_000

const COMMANDS_LIMIT_NAME = 'Redis commands in progress'
const OVERLOADED = respError(`BUSY too many ${COMMANDS_LIMIT_NAME}; try again`)
const INTERNAL_ERROR = respError(
  'ERR internal error while running the command; see the broker log for details',
)

/** The dependencies shared by all connections of a Redis listener. */
export interface RespConnectionContext {
  readonly commands: RespCommandTable
  readonly reader: CommandReader
  readonly environment: Environment
  /** The shared socket read buffer. Bytes that are still needed must be copied before the next read. */
  readonly scratch: Buffer
  readonly log: LogThrottle
  readonly idleMsMax: number
  readonly security: ListenerAuth
}

interface NewClient {
  readonly id: number
  readonly nowMs: number
  readonly principal: Principal
  readonly slot: ClientSlot
}

/** A command whose reply has not been sent. `reply` is null until the command completes. */
interface PendingCommand {
  /**
   * The RESP version of the reply, or null to use the connection's version at completion, which HELLO with
   * AUTH may change.
   */
  readonly protocol: RespVersion | null
  reply: string | null
  /** The user account that the command is charged to until it completes. */
  readonly account?: UsageAccount
}

/**
 * One Redis client connection. Commands start as they arrive, and replies are sent in command order. Replies
 * produced by one read or in one event loop iteration are batched into one write. Reading pauses while too
 * many commands are pending or too many bytes are unsent.
 */
export class RespConnection implements RespClient, DirectReader {
  readonly id: number
  readonly address: string
  readonly login: RespLogin
  readonly transaction = new RespTransaction()
  protocol: RespVersion = 2
  name = ''
  library = ''
  libraryVersion = ''
  readonly #socket: Socket
  readonly #slot: ClientSlot
  readonly #context: RespConnectionContext
  readonly #onClosed: (connection: RespConnection) => void
  readonly #input: RespInputBuffer
  /** The oldest incomplete command and all commands after it, in order. */
  #pending: PendingCommand[] = []
  /** The size of completed replies that are queued behind an incomplete command. */
  #queuedReplyBytes = 0
  /** The replies for the next flush, as a latin1 string with one character per byte. */
  #output = ''
  /** The bytes of unsent replies that are charged to the user's request memory. */
  #chargedBytes = 0
  #isFlushing = false
  /** Whether input was left unprocessed because of backpressure or because the user's time slice ran out. */
  #hasDeferredInput = false
  #isResumeScheduled = false
  /**
   * Whether new commands are processed. Once false, the connection ends after all pending replies are sent.
   */
  #isAcceptingCommands = true
  #isEnded = false
  #isClosed = false
  #isReading = false
  #transferredBytes = 0
  #lastActiveMs: number
  /**
   * The last time that `checkProgress` found the client not needing to authenticate. Initially the time of
   * connection.
   */
  #lastAuthenticatedMs: number

  /**
   * Starts serving a Redis client connection.
   * @param accepted A paused socket from a server with `pauseOnConnect`. The connection takes ownership of
   * it.
   */
  constructor(
    accepted: Socket,
    { id, nowMs, principal, slot }: NewClient,
    context: RespConnectionContext,
    onClosed: (connection: RespConnection) => void,
  ) {
    this.id = id
    const host = normalizeAddress(accepted.remoteAddress)
    this.address = `${host}:${accepted.remotePort ?? 0}`
    this.login = new RespLogin(context.security, slot, principal)
    this.#lastActiveMs = nowMs
    this.#lastAuthenticatedMs = nowMs
    this.#context = context
    this.#onClosed = onClosed
    this.#slot = slot
    slot.close = () => this.destroy()
    this.#input = new RespInputBuffer(slot)
    const socket = enableDirectRead(accepted, this) ?? accepted
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => this.#runGuarded(() => this.#onData(chunk, chunk.length)))
    socket.on('drain', () => this.#runGuarded(() => this.#flush()))
    socket.on('end', () => {
      if (this.#isEnded) this.destroy()
      else this.end()
    })
    socket.on('error', () => this.destroy())
    socket.on('close', () => this.destroy())
    this.#setReading(true)
  }

  /** Returns the buffer for the next socket read. See `DirectReader`. */
  nextBuffer(): Buffer {
    return this.#context.scratch
  }

  onRead(count: number): void {
    this.#runGuarded(() => this.#onData(this.#context.scratch, count))
  }

  quit(): void {
    this.#isAcceptingCommands = false
  }

  /** Stops processing commands, and closes the connection after all pending replies are sent. */
  end(): void {
    this.#isAcceptingCommands = false
    this.#flush()
  }

  /** Closes the connection immediately. Commands in progress keep running, but their replies are dropped. */
  destroy(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#isAcceptingCommands = false
    this.#input.drop(this.#input.length)
    this.#output = ''
    this.#socket.destroy()
    this.#onClosed(this)
  }

  /**
   * Closes the connection if it has been unauthenticated, idle or stalled for too long. Called periodically.
   */
  checkProgress(nowMs: number): void {
    // A first attempt may wait long for its password check. Further attempts do not extend the time.
    const loginMsMax = this.login.isInProgress && !this.login.hasFailed ? STALL_MS_MAX : LOGIN_MS_MAX
    if (this.login.authError === null) this.#lastAuthenticatedMs = nowMs
    else if (nowMs - this.#lastAuthenticatedMs >= loginMsMax) {
      this.#logDisconnect('client did not authenticate in time')
      this.destroy()
      return
    }
    const { bytesRead, bytesWritten, writableLength } = this.#socket
    const transferredBytes = bytesRead + bytesWritten - writableLength
    const isWaiting = this.#pending.length > 0 && writableLength === 0
    if (transferredBytes !== this.#transferredBytes || isWaiting) {
      this.#transferredBytes = transferredBytes
      this.#lastActiveMs = nowMs
      return
    }
    const idleMs = nowMs - this.#lastActiveMs
    if (this.#isEnded) {
      if (idleMs >= LINGER_MS_MAX) this.destroy()
    } else if (writableLength > 0) {
      if (idleMs < STALL_MS_MAX) return
      this.#logDisconnect('client stopped reading replies')
      this.destroy()
    } else if (this.#input.length > 0) {
      if (idleMs >= STALL_MS_MAX)
        this.#endWithError('Protocol error: timed out waiting for the rest of a command')
    } else if (idleMs >= this.#context.idleMsMax) this.destroy()
  }

  #onData(bytes: Buffer, count: number): void {
    if (!this.#isAcceptingCommands) return
    const { environment } = this.#context
    const { queue } = this.#slot.account
    const startedMs = environment.monotonicMs()
    const { length } = this.#input
    const start = length === 0 ? this.#handleAll(bytes, 0, count) : 0
    if (start < count && this.#isAcceptingCommands && !this.#input.append(bytes, start, count))
      this.#onMemoryLimit()
    if (length > 0) this.#handleInput()
    this.#flush()
    queue.recordWorkTime(environment.monotonicMs() - startedMs)
  }

  #onMemoryLimit(): void {
    this.#slot.recordRejection(MEMORY_LIMIT_NAME)
    this.#endWithError(
      `OOM too many commands and replies are buffered (${MEMORY_LIMIT_NAME}); reconnect and try again`,
    )
  }

  #handleInput(): void {
    if (!this.#isAcceptingCommands) return
    const position = this.#handleAll(this.#input.bytes, 0, this.#input.length)
    this.#input.drop(this.#isAcceptingCommands ? position : this.#input.length)
  }

  get #canProceed(): boolean {
    const unsentBytes = this.#output.length + this.#queuedReplyBytes + this.#socket.writableLength
    const hasCapacity = this.#pending.length < PENDING_COMMANDS_MAX && unsentBytes <= UNSENT_BYTES_MAX
    return hasCapacity && !this.login.isInProgress
  }

  /**
   * Runs as many complete commands from the buffer as the limits allow. Returns the position of the first
   * unprocessed byte.
   */
  #handleAll(bytes: Buffer, start: number, end: number): number {
    const { reader } = this.#context
    let position = start
    this.#hasDeferredInput = false
    while (position < end && this.#isAcceptingCommands) {
      if (!this.#canProceed || !this.#slot.account.queue.tryAcquire()) {
        this.#hasDeferredInput = true
        return position
      }
      const next = reader.read(bytes, position, end)
      if (next === READ_INCOMPLETE) return position
      if (next === READ_INVALID) {
        this.#endWithError(reader.errorMessage)
        return end
      }
      this.#slot.account.queue.spend(Math.floor((next - position) / UNIT_BYTES))
      position = next
      if (reader.tokenCount > 0) this.#handle()
    }
    return this.#isAcceptingCommands ? position : end
  }

  /** Runs the most recently parsed command and queues its reply. */
  #handle(): void {
    const reply = this.#execute()
    if (!(reply instanceof Promise)) {
      this.#queueReply(reply)
      return
    }
    const { account } = this.#slot
    const pending: PendingCommand = {
      protocol: this.login.isInProgress ? null : this.protocol,
      reply: null,
      account,
    }
    this.#pending.push(pending)
    account.waiting.add(1)
    reply.then(
      (value) => this.#runGuarded(() => this.#completeCommand(pending, value)),
      (error: unknown) =>
        this.#runGuarded(() => this.#completeCommand(pending, this.#internalErrorReply(error))),
    )
  }

  #execute(): RespValue | Promise<RespValue> {
    const { commands, reader } = this.#context
    const notQueued = this.transaction.reject(reader.name)
    if (notQueued !== null) return notQueued
    const command = commands.find(reader.name, reader.count)
    if ('sign' in command) return command
    const { isAllowedBeforeAuth, requires } = command
    const authError = isAllowedBeforeAuth === true ? null : this.login.authError
    if (authError !== null) return authError
    if (!this.#slot.account.waiting.fits(1) && !controlsTransaction(reader.name)) {
      this.#slot.recordRejection(COMMANDS_LIMIT_NAME)
      return OVERLOADED
    }
    reader.principal = this.login.principal
    try {
      const denial = requires === 'nothing' ? null : this.login.authorize(() => requires(reader))
      return denial ?? command.handle(reader, this)
    } catch (error) {
      return this.#internalErrorReply(error)
    }
  }

  /** Queues a reply behind the replies of all earlier commands. */
  #queueReply(value: RespValue): void {
    const reply = encodeRespReply(value, this.protocol)
    this.#slot.account.queue.spend(Math.floor(reply.length / UNIT_BYTES))
    if (this.#pending.length === 0) this.#output += reply
    else {
      this.#pending.push({ protocol: this.protocol, reply })
      this.#queuedReplyBytes += reply.length
    }
  }

  #completeCommand(pending: PendingCommand, value: RespValue): void {
    const account = pending.account!
    account.waiting.add(-1)
    if (account.slots.size === 0) this.#slot.endpoint.removeAccountIfUnused(account)
    if (this.#isClosed) return
    pending.reply = encodeRespReply(value, pending.protocol ?? this.protocol)
    this.#queuedReplyBytes += pending.reply.length
    // Flush in a microtask, so that replies that complete together share one write.
    if (this.#isFlushing || this.#pending[0] !== pending) return
    this.#isFlushing = true
    queueMicrotask(() => {
      this.#isFlushing = false
      this.#runGuarded(() => {
        this.#collectReadyReplies()
        this.#flush()
      })
    })
  }

  /** Moves replies to the output buffer, up to the first incomplete command. */
  #collectReadyReplies(): void {
    let count = 0
    for (
      let reply = this.#pending[0]?.reply ?? null;
      reply !== null;
      reply = this.#pending[++count]?.reply ?? null
    ) {
      this.#output += reply
      this.#queuedReplyBytes -= reply.length
    }
    if (count === this.#pending.length) this.#pending = []
    else this.#pending.splice(0, count)
  }

  /**
   * Logs a command's exception and returns the error reply. An `AssertionError` indicates a bug, and is
   * rethrown to crash the process.
   */
  #internalErrorReply(error: unknown): RespValue {
    if (error instanceof AssertionError) throw error
    this.#context.log.log('error', 'Redis command failed with an internal error', errorFields(error))
    return INTERNAL_ERROR
  }

  /** Runs `work`, and closes only this connection if it throws. An `AssertionError` is rethrown. */
  #runGuarded(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#context.log.log('error', 'closed a Redis connection after an internal error', errorFields(error))
      this.destroy()
    }
  }

  /** Sends a final error reply and ends the connection. */
  #endWithError(reason: string): void {
    this.#logDisconnect(reason)
    this.#queueReply(respError(reason.startsWith('Protocol') ? `ERR ${reason}` : reason))
    this.end()
  }

  #logDisconnect(reason: string): void {
    this.#context.log.log('warn', 'disconnected a Redis client', { client: this.address, reason })
  }

  /** Writes buffered replies, updates the memory accounting, and pauses or resumes reading. */
  #flush(): void {
    if (this.#isClosed || this.#isEnded) return
    if (this.#output !== '') {
      this.#socket.write(this.#output, 'latin1')
      this.#output = ''
    }
    // Charge only above the socket's high-water mark, because only then does 'drain' fire to release the
    // charge.
    const unsentBytes = this.#socket.writableNeedDrain ? this.#socket.writableLength : 0
    const additionalBytes = unsentBytes + this.#queuedReplyBytes - this.#chargedBytes
    if (!this.#slot.fits(additionalBytes)) {
      this.#slot.evict(MEMORY_LIMIT_NAME)
      return
    }
    this.#slot.add(additionalBytes)
    this.#chargedBytes += additionalBytes
    if (this.#hasDeferredInput && this.#isAcceptingCommands && this.#canProceed) this.#scheduleResume()
    if (!this.#isAcceptingCommands && !this.#isEnded && this.#pending.length === 0) {
      this.#isEnded = true
      this.#input.drop(this.#input.length)
      this.#socket.end()
    }
    // While closing, keep reading and discard the input. The client receives the last reply only if no input
    // is left unread.
    this.#setReading(this.#isAcceptingCommands ? this.#canProceed && !this.#hasDeferredInput : true)
  }

  /** Schedules the deferred input for the user's next time slice, so that other connections run first. */
  #scheduleResume(): void {
    if (this.#isResumeScheduled) return
    this.#isResumeScheduled = true
    this.#slot.account.queue.submit(0, () => {
      this.#isResumeScheduled = false
      this.#runGuarded(() => {
        this.#handleInput()
        this.#flush()
      })
    })
  }

  #setReading(isReading: boolean): void {
    if (isReading === this.#isReading) return
    this.#isReading = isReading
    if (isReading) this.#socket.resume()
    else this.#socket.pause()
  }
}
