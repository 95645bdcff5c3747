import type { Socket } from 'node:net'
import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { type DirectReader, enableDirectRead } from '../../base/socket-direct-read.ts'
import type { RespSession } from '../../endpoint/resp-command.ts'
import { type ErrorReply, encodeReply, type Reply, respError } from '../../endpoint/resp-reply.ts'
import type { Isolation } from '../../model/broker/isolation.ts'
import type { Principal } from '../../model/security/access-control.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import {
  type CommandReader,
  READ_INCOMPLETE,
  READ_INVALID,
  READ_TOO_LARGE,
  type SkipState,
} from './command-reader.ts'
import { type PendingReplies, ReplyQueue } from './reply-queue.ts'
import type { RespClient, RespCommandTable, RespServerCommand } from './resp-command-table.ts'
import { RespInputBuffer } from './resp-input-buffer.ts'
import { RespLogin } from './resp-login.ts'
import { WriteStallDetector } from './write-stall-detector.ts'

/**
 * The maximum number of commands awaiting a reply on one connection. At this limit, the connection stops
 * reading.
 */
const PENDING_COMMANDS_MAX = 1_000
/** The same limit for the size of those commands. */
const PENDING_BYTES_MAX = 256 * 1024
/**
 * While a user has this many pending commands, each of its sessions reads only `READ_AHEAD_MIN` commands ahead.
 * Commands in a longer queue would survive into V8's old generation, which is expensive to collect.
 */
const USER_READ_AHEAD_MAX = 2_048
const READ_AHEAD_MIN = 32
/**
 * The input that is buffered for a client that is not reading its replies. Some clients, such as redis-py, write
 * a whole pipeline first, and would otherwise deadlock with the broker.
 */
const BLOCKED_INPUT_BYTES_MAX = 8 * 1024 * 1024
/** The input that is buffered behind a blocking command, even if request memory is short. */
const WATCHED_INPUT_BYTES_MIN = 16 * 1024
const LONG_PIPELINE_BYTES = 1024 * 1024
/** A user's request memory grows to hold `count` commands or replies, unless it was set below the default. */
const LARGE_VALUE = { defaultBytes: 32 * 1024 * 1024, count: 6 }
/** A large command starts only if this multiple of its size is free. */
const LARGE_COMMAND_FACTOR = 4
/** Space for what follows a large argument in the same read. */
const LARGE_COMMAND_TAIL_BYTES = 64 * 1024
const MEMORY_RETRY_MS = 10
/** With less free request memory than this, each connection of a user runs one command at a time. */
const PIPELINING_FREE_BYTES_MIN = 1024 * 1024
/** Pushes have no back-pressure, so a client is disconnected if it has this many unsent bytes, plus two messages. */
const PUSH_BACKLOG_BYTES_MAX = 8 * 1024 * 1024
/** Command processing pauses while a connection has more than this many bytes of unsent replies. */
const UNSENT_BYTES_MAX = 64 * 1024
/** How long a client may leave a command incomplete or replies unread before it is disconnected. */
const STALL_MS_MAX = 30_000
/**
 * The idle timeout is long because client pools keep rarely used connections. TCP keepalive detects dead
 * peers.
 */
const IDLE_MS_MAX = 3_600_000
/** How long a client has to authenticate, if the listener requires authentication. */
const LOGIN_MS_MAX = 10_000
/** How long a client has to close its side of the connection after the broker has half-closed it. */
const LINGER_MS_MAX = 5_000

const COMMANDS_LIMIT_NAME = 'Redis commands in progress'
const OVERLOADED = respError(`BUSY too many ${COMMANDS_LIMIT_NAME}; try again`)
const OUT_OF_MEMORY = `OOM too many commands and replies are buffered (${MEMORY_LIMIT_NAME})`
const PIPELINE_STALLED = `a Redis pipeline stalled because its client reads no replies; send shorter pipelines, or raise ${MEMORY_LIMIT_NAME}`
const NOT_RUN = `-ERR pipeline too large: this command and the later ones were not run; send shorter pipelines\r\n`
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
  readonly security: ListenerAuth
  readonly isolation?: Isolation | undefined
}

interface NewClient {
  readonly id: number
  readonly nowMs: number
  readonly principal: Principal
  readonly slot: ClientSlot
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
  session: RespSession | null = null
  protocol: 2 | 3 = 2
  database = 0
  name = ''
  library = ''
  libraryVersion = ''
  readonly #socket: Socket
  readonly #slot: ClientSlot
  readonly #context: RespConnectionContext
  readonly #onClosed: (connection: RespConnection) => void
  readonly #input: RespInputBuffer
  readonly #replies = new ReplyQueue()
  /** The size of the session's incomplete commands. */
  #pendingBytes = 0
  /** Completes a command of the newest group in `#replies`. */
  #respond: ((encoded: string) => void) | null = null
  /** Whether input waits until all earlier commands complete. See `RespCommand.isExclusive`. */
  #isDraining = false
  /** Set while a blocking command is incomplete. See `RespPeer.holdInput`. */
  #interrupt: ((isGone: boolean) => void) | null = null
  /** See `CommandReader.neededBytes`. */
  #neededBytes = 0
  /** The size of the commands that the session has queued for a transaction. */
  #reservedBytes = 0
  #isWaitingForMemory = false
  #pushBytesMax = 0
  #skipping: SkipState | null = null
  /** The bytes of unsent replies that are charged to the user's request memory. */
  #chargedBytes = 0
  #isFlushing = false
  /** Whether input was left unprocessed because of backpressure or because the user's time slice ran out. */
  #hasDeferredInput = false
  #isResumeScheduled = false
  #isBufferingReplies = false
  /** Set while the buffers for both input and replies are full. */
  #stall: WriteStallDetector | null = null
  /**
   * The number of rejected commands whose errors are not queued yet, or null unless a pipeline has deadlocked.
   * Rejecting the rest lets the client finish writing. After a timeout, it would resend the commands that ran.
   */
  #rejectedCount: number | null = null
  /**
   * Whether new commands are processed. Once false, the connection ends after all pending replies are sent.
   */
  #isAcceptingCommands = true
  /** Whether the client has half-closed the connection. Its buffered commands still run. */
  #isInputEnded = false
  #isEnded = false
  #isClosed = false
  #isReading = false
  #transferredBytes = 0
  /** The socket's `writableLength` at the last flush. The getter is too slow to call for each command. */
  #socketBytes = 0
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
    slot.endpoint.errorBoundary.guard(socket, slot)
    socket.on('data', (chunk: Buffer) => this.#onData(chunk, chunk.length))
    socket.on('drain', () => this.#flush())
    socket.on('end', () => {
      if (this.#isEnded) this.destroy()
      else {
        this.#isInputEnded = true
        this.#flush()
      }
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
    this.#slot.run(() => this.#onData(this.#context.scratch, count))
  }

  replyLater(extraBytes = 0): (encoded: string) => void {
    return this.#startCommand(true, this.#context.reader.size + extraBytes)
  }

  holdInput(interrupt?: (isGone: boolean) => void): void {
    this.#isDraining = true
    this.#interrupt = interrupt ?? null
  }

  push(encoded: string): void {
    if (!this.#isAcceptingCommands) return
    this.#replies.output += encoded
    this.#allowLarge(encoded.length)
    this.#pushBytesMax = Math.max(this.#pushBytesMax, encoded.length)
    if (this.#unsentBytes > PUSH_BACKLOG_BYTES_MAX + 2 * this.#pushBytesMax)
      this.disconnect('client read its messages too slowly')
    else this.#scheduleFlush()
  }

  reserve(bytes: number): ErrorReply | null {
    if (!this.#slot.reserve(bytes)) return respError(`${OUT_OF_MEMORY}; try again`)
    this.#reservedBytes += bytes
    return null
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes
    this.#slot.add(-bytes)
  }

  chargeTime(ms: number): number {
    return this.#slot.account.chargeTime(ms)
  }

  disconnect(reason: string): void {
    if (!this.#isClosed) this.#logDisconnect(reason)
    this.destroy()
  }

  quit(): void {
    this.#isAcceptingCommands = false
  }

  /** Stops processing commands, and closes the connection after all pending replies are sent. */
  end(): void {
    this.#isAcceptingCommands = false
    this.#flush()
  }

  /** Ends the connection if its client waits for replies or messages, which an isolated broker may never get. */
  endIfWaiting(): void {
    if (this.#replies.count > 0 || this.session?.isListening === true) this.end()
  }

  /** Closes the connection immediately. Commands in progress keep running, but their replies are dropped. */
  destroy(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#isAcceptingCommands = false
    this.#input.drop(this.#input.length)
    this.#replies.output = ''
    this.#stall?.stop()
    this.#socket.destroy()
    this.#interrupt?.(true)
    this.session?.close()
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
      this.disconnect('client did not authenticate in time')
      return
    }
    const { bytesRead, bytesWritten, writableLength } = this.#socket
    const transferredBytes = (this.#rejectedCount === null ? bytesRead : 0) + bytesWritten - writableLength
    const isWaiting = this.#replies.count > 0 && writableLength === 0
    if (transferredBytes !== this.#transferredBytes || isWaiting) {
      this.#transferredBytes = transferredBytes
      this.#lastActiveMs = nowMs
      return
    }
    const idleMs = nowMs - this.#lastActiveMs
    if (this.#isEnded) {
      if (idleMs >= LINGER_MS_MAX) this.destroy()
    } else if (writableLength > 0) {
      if (idleMs >= STALL_MS_MAX) this.disconnect('client stopped reading replies')
    } else if (this.#input.length > 0 || this.#skipping !== null) {
      if (idleMs >= STALL_MS_MAX && this.#isWaitingForMemory) this.#onMemoryLimit()
      else if (idleMs >= STALL_MS_MAX)
        this.#endWithError('ERR Protocol error: timed out waiting for the rest of a command')
    } else if (idleMs >= IDLE_MS_MAX && this.session?.isListening !== true) this.destroy()
  }

  #onData(bytes: Buffer, count: number): void {
    if (!this.#isAcceptingCommands) return
    const { environment, log } = this.#context
    if (this.#stall?.isStalled) {
      this.#rejectedCount ??= 0
      log.log('warn', PIPELINE_STALLED, { client: this.address })
    }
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
    this.#endWithError(`${OUT_OF_MEMORY}; reconnect and try again`)
  }

  #handleInput(): void {
    if (!this.#isAcceptingCommands || this.#input.length === 0) return
    const position = this.#handleAll(this.#input.bytes, 0, this.#input.length)
    this.#input.drop(this.#isAcceptingCommands ? position : this.#input.length)
  }

  get #unsentBytes(): number {
    return this.#replies.output.length + this.#replies.blockedBytes + this.#socketBytes
  }

  #isBackedUp(unsentBytes: number): boolean {
    if (unsentBytes <= UNSENT_BYTES_MAX) return false
    return !this.#isBufferingReplies || this.#replies.output.length > UNSENT_BYTES_MAX
  }

  get #canProceed(): boolean {
    if (this.#rejectedCount !== null) return true
    if (this.#isBackedUp(this.#unsentBytes) || this.login.isInProgress) return false
    const { count } = this.#replies
    if (count === 0) return true
    if (this.#isDraining || count >= PENDING_COMMANDS_MAX || this.#pendingBytes >= PENDING_BYTES_MAX)
      return false
    if (this.#pendingBytes === 0) return true
    if (count >= READ_AHEAD_MIN && this.#slot.account.waiting('command').usedBytes >= USER_READ_AHEAD_MAX)
      return false
    return this.#slot.fits(PIPELINING_FREE_BYTES_MIN)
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
      const skipping = this.#skipping
      const next =
        skipping === null ? reader.read(bytes, position, end) : reader.skip(skipping, bytes, position, end)
      this.#neededBytes = next === READ_INCOMPLETE && skipping === null ? reader.neededBytes : 0
      if (next === READ_INCOMPLETE) return position
      if (next === READ_INVALID) this.#endWithError(`ERR ${reader.errorMessage}`)
      else if (next === READ_TOO_LARGE) this.#rejectOversized(`ERR ${reader.errorMessage}`)
      else if (reader.tokenCount === 0 || this.#handle()) {
        if (skipping?.argCount === 0 && skipping.bytes === 0) this.#skipping = null
        this.#slot.account.queue.spend(Math.floor((next - position) / UNIT_BYTES))
        position = next
      }
    }
    return this.#isAcceptingCommands ? position : end
  }

  /** Keeps an authenticated connection open, because its client would reconnect and send the command again. */
  #rejectOversized(error: string): void {
    this.#skipping = { argCount: null, bytes: 0 }
    if (this.login.authError === null) this.#queueReply(this.#reject('', respError(error)))
    else this.#endWithError(error)
  }

  /** Runs the most recently parsed command. Returns false if it must wait, and be parsed again. */
  #handle(): boolean {
    if (this.#rejectedCount !== null) {
      this.#rejectedCount++
      return true
    }
    const { commands, reader } = this.#context
    const command = commands.find(reader)
    if ('error' in command) {
      this.#queueReply(this.#reject(reader.name, command))
      return true
    }
    this.#isDraining = command.isExclusive === true
    if (this.#isDraining && this.#replies.count > 0) return false
    const reply = this.#execute(command)
    if (reply instanceof Promise) this.#awaitReply(reply)
    else if (reply !== undefined) this.#queueReply(reply)
    return true
  }

  #execute(command: RespServerCommand): Reply | Promise<Reply> | undefined {
    const { reader } = this.#context
    const { count } = this.#replies
    reader.principal = this.login.principal
    try {
      const rejection = this.#admit(command)
      if (rejection !== null) return this.#reject(command.name, rejection)
      const intercepted = this.session?.intercept(command.name, reader)
      return intercepted === undefined ? command.handle(reader, this) : intercepted
    } catch (error) {
      // After `replyLater`, an error reply would be a second reply, so the connection must close.
      if (this.#replies.count !== count) throw error
      return this.#reject(command.name, this.#internalErrorReply(error))
    }
  }

  /** Returns the error if authentication, load shedding or an ACL prevents the command. */
  #admit({ isAllowedBeforeAuth, isNeverShed, requires }: RespServerCommand): ErrorReply | null {
    const authError = isAllowedBeforeAuth === true ? null : this.login.authError
    if (authError !== null) return authError
    if (!this.#slot.account.waiting('command').fits(1) && isNeverShed !== true) {
      this.#slot.recordRejection(COMMANDS_LIMIT_NAME)
      return OVERLOADED
    }
    return requires === 'nothing' ? null : this.#authorize(requires)
  }

  #authorize(requires: Exclude<RespServerCommand['requires'], string>): ErrorReply | null {
    return this.login.authorize(() => requires(this.#context.reader))
  }

  #reject(name: string, error: ErrorReply): ErrorReply {
    return this.session?.onRejected(name, error) ?? error
  }

  /** Queues a reply behind the replies of all earlier commands. */
  #queueReply(value: Reply): void {
    const reply = encodeReply(value, this.protocol === 3)
    this.#slot.account.queue.spend(Math.floor(reply.length / UNIT_BYTES))
    this.#replies.add(reply)
  }

  /** No other command can change the protocol before the reply, because HELLO and RESET are exclusive. */
  #awaitReply(reply: Promise<Reply>): void {
    const respond = this.#startCommand(false, 0)
    const complete = (value: Reply) => this.#slot.run(() => respond(encodeReply(value, this.protocol === 3)))
    reply.then(complete, (error: unknown) => complete(this.#internalErrorReply(error)))
  }

  /** Charges an incomplete command to the user, and returns the function that completes it. */
  #startCommand(isFromSession: boolean, bytes: number): (encoded: string) => void {
    const pending = this.#replies.reserve(isFromSession, bytes)
    this.#slot.account.waiting('command').add(1)
    this.#slot.add(bytes)
    this.#pendingBytes += bytes
    if (pending.commandCount === 1) this.#respond = this.#responderFor(pending)
    return this.#respond!
  }

  #responderFor(pending: PendingReplies): (encoded: string) => void {
    const { account } = this.#slot
    return (encoded) => {
      // The client gets the error first. After a silent close, it would resend a command that may have been applied.
      if (this.#context.isolation?.isIsolated && encoded.startsWith('-')) this.quit()
      this.#allowLarge(encoded.length)
      this.#replies.complete(pending, this.#isClosed ? '' : encoded)
      this.#scheduleFlush()
      if (pending.completedCount < pending.commandCount) return
      account.waiting('command').add(-pending.commandCount)
      this.#slot.add(-pending.bytes)
      this.#pendingBytes -= pending.bytes
      if (account.slots.size === 0) this.#slot.endpoint.removeAccountIfUnused(account)
    }
  }

  /** Flushes in a microtask, so that replies that complete together share one write. */
  #scheduleFlush(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    // Cheaper than `queueMicrotask`, which creates an async resource for each call.
    void Promise.resolve().then(this.#flushIfComplete)
  }

  /** The other replies of a pipeline may come from other partitions or brokers in this event loop iteration. */
  readonly #flushIfComplete = (): void => {
    if (this.#replies.count === 0) this.#runScheduledFlush()
    else this.#context.environment.defer(this.#runScheduledFlush)
  }

  readonly #runScheduledFlush = (): void => {
    this.#isFlushing = false
    this.#slot.run(() => this.#flush())
  }

  #internalErrorReply(error: unknown): ErrorReply {
    this.#slot.endpoint.errorBoundary.report(error, 'Redis command failed with an internal error', {
      client: this.address,
    })
    return INTERNAL_ERROR
  }

  /** Sends a final error reply and ends the connection. */
  #endWithError(reason: string): void {
    this.#logDisconnect(reason)
    this.#queueReply(respError(reason))
    this.end()
  }

  #logDisconnect(reason: string): void {
    this.#context.log.log('warn', 'disconnected a Redis client', { client: this.address, reason })
  }

  /** Writes buffered replies, updates the memory accounting, and pauses or resumes reading. */
  #flush(): void {
    if (this.#isClosed || this.#isEnded) return
    if (this.#interrupt !== null) this.#checkBlockedCommand(this.#interrupt)
    if (this.#rejectedCount !== null) this.#queueRejections(this.#rejectedCount)
    if (this.#replies.output !== '') {
      this.#socket.write(this.#replies.output, 'latin1')
      this.#replies.output = ''
    }
    this.#socketBytes = this.#socket.writableLength
    // Charge only above the socket's high-water mark, because only then does 'drain' fire to release the
    // charge.
    const unsentBytes = this.#socketBytes > 0 && this.#socket.writableNeedDrain ? this.#socketBytes : 0
    const additionalBytes = unsentBytes + this.#replies.blockedBytes - this.#chargedBytes
    if (!this.#slot.fits(additionalBytes)) {
      this.#slot.evict(MEMORY_LIMIT_NAME)
      return
    }
    this.#slot.add(additionalBytes)
    this.#chargedBytes += additionalBytes
    this.#isBufferingReplies = this.#shouldBufferReplies
    // Pausing the session for replies that wait for the session itself would be a deadlock.
    this.session?.setPaused(this.#isBackedUp(this.#replies.awaitsSession ? unsentBytes : this.#chargedBytes))
    if (this.#isInputEnded && !this.#hasDeferredInput) this.#isAcceptingCommands = false
    if (this.#hasDeferredInput && this.#isAcceptingCommands && this.#canProceed) this.#scheduleResume()
    if (!this.#isAcceptingCommands && !this.#isEnded && this.#replies.count === 0 && !this.#rejectedCount) {
      this.#isEnded = true
      this.#input.drop(this.#input.length)
      this.#socket.end()
    }
    // While closing, keep reading and discard the input. The client receives the last reply only if no input
    // is left unread.
    const wantsInput = !this.#isAcceptingCommands || this.#wantsInput
    this.#watchForStall(!wantsInput && unsentBytes > 0 && this.#isBackedUp(unsentBytes) && !this.#canProceed)
    this.#setReading(wantsInput || this.#stall?.isStalled === true)
  }

  /** As in Redis, a blocked client that half-closes counts as gone, and its later commands do not run. */
  #checkBlockedCommand(interrupt: (isGone: boolean) => void): void {
    if (this.#replies.count === 0) this.#interrupt = null
    else if (this.#isInputEnded || !this.#isAcceptingCommands) {
      this.#isAcceptingCommands = false
      interrupt(this.#isInputEnded)
    }
  }

  /** After a stall, reading resumes. Further input shows that the client is blocked in a write. */
  #watchForStall(isBlocked: boolean): void {
    if (isBlocked && this.login.authError === null)
      this.#stall ??= new WriteStallDetector(this.#socket, this.#context.environment, this.#runScheduledFlush)
    else {
      this.#stall?.stop()
      this.#stall = null
    }
  }

  /** Queues errors as fast as the client reads. Then ends the connection, because MULTI or AUTH may be missing. */
  #queueRejections(rejectedCount: number): void {
    if (this.#replies.count > 0 || this.#socket.writableNeedDrain) return
    const count = Math.min(rejectedCount, PENDING_COMMANDS_MAX)
    this.#replies.add(NOT_RUN.repeat(count))
    this.#rejectedCount = rejectedCount - count
    if (this.#rejectedCount > 0) this.#scheduleResume()
    else if (this.#input.length === 0) this.#isAcceptingCommands = false
  }

  get #wantsInput(): boolean {
    if (this.#canProceed) return !this.#hasDeferredInput && this.#reserveInput()
    // Only a read reveals that a blocked client has disconnected.
    if (this.#interrupt !== null) return this.#input.length < WATCHED_INPUT_BYTES_MIN || this.#canBufferInput
    if (this.#socketBytes === 0 || this.login.authError !== null) return false
    return this.#canBufferInput && !this.#isBufferingReplies
  }

  /**
   * Allocates the buffer for a large command at once, or returns false and tries again later. If the buffers grew in
   * steps, concurrent commands would all run out of memory.
   */
  #reserveInput(): boolean {
    const needed = this.#neededBytes
    const isLarge = needed > this.#input.capacity && needed - this.#input.length > LONG_PIPELINE_BYTES
    if (!isLarge || this.login.authError !== null) return true
    this.#allowLarge(needed)
    // A command leaves memory for replies, and for the commands and transactions that already hold memory.
    const { usedBytes } = this.#slot.account.memory
    const heldBytes = this.#reservedBytes + this.#input.capacity
    const isUrgent = heldBytes > LONG_PIPELINE_BYTES || usedBytes < LONG_PIPELINE_BYTES
    if (
      (isUrgent || this.#slot.fits(LARGE_COMMAND_FACTOR * needed)) &&
      this.#input.reserve(needed + LARGE_COMMAND_TAIL_BYTES)
    )
      return true
    // With nothing to wait for, the buffer grows until the client gets an error.
    if (usedBytes < heldBytes + LONG_PIPELINE_BYTES) return true
    if (!this.#isWaitingForMemory)
      this.#context.environment.setTimer(MEMORY_RETRY_MS, () => {
        this.#isWaitingForMemory = false
        this.#slot.run(() => this.#flush())
      })
    this.#isWaitingForMemory = true
    return false
  }

  /** Lets the request memory follow `service.value.bytes.max`, but only for users of large values. */
  #allowLarge(bytes: number): void {
    const { memory } = this.#slot.account
    if (memory.capacityBytes >= LARGE_VALUE.defaultBytes) memory.raiseCapacity(LARGE_VALUE.count * bytes)
  }

  get #canBufferInput(): boolean {
    // The buffer must leave memory for the replies, and for the user's other connections.
    return this.#input.length < BLOCKED_INPUT_BYTES_MAX && this.#slot.fits(2 * BLOCKED_INPUT_BYTES_MAX)
  }

  /**
   * Whether to run the buffered commands although the client reads no replies. Replies to writes are much smaller
   * than their commands, so this lets a client finish writing a pipeline that exceeds the input buffer.
   */
  get #shouldBufferReplies(): boolean {
    if (this.#rejectedCount !== null) return false
    if (!this.#hasDeferredInput || !this.#slot.fits(BLOCKED_INPUT_BYTES_MAX)) return false
    return this.#isBufferingReplies || (this.#input.length >= LONG_PIPELINE_BYTES && !this.#canBufferInput)
  }

  /** Schedules the deferred input for the user's next time slice, so that other connections run first. */
  #scheduleResume(): void {
    if (this.#isResumeScheduled) return
    this.#isResumeScheduled = true
    this.#slot.submit(0, () => {
      this.#isResumeScheduled = false
      this.#handleInput()
      this.#flush()
    })
  }

  #setReading(isReading: boolean): void {
    if (isReading === this.#isReading) return
    this.#isReading = isReading
    if (isReading) this.#socket.resume()
    else this.#socket.pause()
  }
}
