import type { Socket } from 'node:net'
import type { Principal } from '../../base/access.ts'
import { AssertionError } from '../../base/assert.ts'
import { type DirectReader, readDirectly } from '../../base/direct-read.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import { faultFields } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { type RespValue, respError } from '../../base/resp-command.ts'
import type { Entry } from '../../base/rights.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import type { UserAccount } from '../admission/user-account.ts'
import { type CommandReader, FAULT, MORE } from './command-reader.ts'
import { type Protocol, replyOf } from './reply.ts'
import { RespLogin } from './resp-login.ts'
import type { RespClient, ServedCommands } from './served-commands.ts'
import { controlsTransaction, RespTransaction } from './transaction.ts'
import { UnreadInput } from './unread-input.ts'

/** The commands of one client that are not answered; what follows is not read. */
const UNDER_WAY_MAX = 1_000
/** Bytes of replies above which no further command is handled in a turn, nor in the next ones while they are unsent. */
const UNSENT_BYTES_MAX = 64 * 1024
/** The time for which a client may leave a command unfinished, or replies unread. */
const STALL_MS_MAX = 30_000
/** The time in which a client has to say who it is, where it has to. */
const LOGIN_MS_MAX = 10_000
/** The time that a client has to close a connection that was ended here. */
const LINGER_MS_MAX = 5_000

const COMMANDS_LIMIT_NAME = 'Redis commands in progress'
const OVERLOADED = respError(`BUSY too many ${COMMANDS_LIMIT_NAME}; try again`)
const FAILED = respError('ERR internal error while running the command; see the broker log for details')

/** The parts that the connections of one listener share. */
export interface RespSetting {
  readonly commands: ServedCommands
  readonly reader: CommandReader
  readonly environment: Environment
  /** The memory that every read goes to. What is to stay is copied before the next. */
  readonly scratch: Buffer
  readonly log: LogThrottle
  readonly idleMsMax: number
  readonly entry: Entry
}

interface NewClient {
  readonly id: number
  readonly nowMs: number
  readonly principal: Principal
  readonly slot: ClientSlot
}

/** A command whose reply has not left; null: it is not there yet. */
interface Asked {
  /** null: the one that there is when it is answered, which a login may change. */
  readonly protocol: Protocol | null
  reply: string | null
  /** The account in which it is counted until it has a reply. */
  readonly account?: UserAccount
}

/**
 * The connection of a client of Redis. Commands are handled as they come, and answered in their order. What comes by one read, or is
 * answered in one turn, leaves by one write. It reads no further while too much is under way or unsent.
 */
export class RespConnection implements RespClient, DirectReader {
  readonly id: number
  readonly address: string
  readonly login: RespLogin
  readonly transaction = new RespTransaction()
  protocol: Protocol = 2
  name = ''
  library = ''
  libraryVersion = ''
  readonly #socket: Socket
  readonly #slot: ClientSlot
  readonly #setting: RespSetting
  readonly #onClosed: (connection: RespConnection) => void
  readonly #input: UnreadInput
  /** The commands from the first on that is not answered. */
  #asked: Asked[] = []
  /** Bytes of replies that wait for earlier ones. */
  #heldBytes = 0
  /** Replies that are to be written at the end of the turn, a character for each byte. */
  #output = ''
  /** The bytes of unsent replies that are counted in the slot. */
  #countedBytes = 0
  #isFlushing = false
  /** Whole commands were left for lack of room, or of time in this turn. */
  #isHeld = false
  #isGoingOn = false
  /** Commands are handled. Once false, the connection ends when all is answered. */
  #isOpen = true
  #isEnded = false
  #isClosed = false
  #isReading = false
  #seenBytes = 0
  #activeMs: number
  /** When a look last found that its client need not say who it is, or that it came. */
  #admittedMs: number

  /** `accepted` is paused, of a server with `pauseOnConnect`. It is not to be used any more by the caller. */
  constructor(
    accepted: Socket,
    { id, nowMs, principal, slot }: NewClient,
    setting: RespSetting,
    onClosed: (connection: RespConnection) => void,
  ) {
    this.id = id
    const host = plainHost(accepted.remoteAddress)
    this.address = `${host}:${accepted.remotePort ?? 0}`
    this.login = new RespLogin(setting.entry, slot, principal)
    this.#activeMs = nowMs
    this.#admittedMs = nowMs
    this.#setting = setting
    this.#onClosed = onClosed
    this.#slot = slot
    slot.close = () => this.destroy()
    this.#input = new UnreadInput(slot)
    const socket = readDirectly(accepted, this) ?? accepted
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => this.#contained(() => this.#take(chunk, chunk.length)))
    socket.on('drain', () => this.#contained(() => this.#flush()))
    socket.on('end', () => {
      if (this.#isEnded) this.destroy()
      else this.end()
    })
    socket.on('error', () => this.destroy())
    socket.on('close', () => this.destroy())
    this.#read(true)
  }

  /** See DirectReader. */
  target(): Buffer {
    return this.#setting.scratch
  }

  filled(count: number): void {
    this.#contained(() => this.#take(this.#setting.scratch, count))
  }

  quit(): void {
    this.#isOpen = false
  }

  /** Handles no further command; closes when what has been asked is answered and sent. */
  end(): void {
    this.#isOpen = false
    this.#flush()
  }

  /** Closes at once. What is under way goes on, and its replies are dropped. */
  destroy(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#isOpen = false
    this.#input.drop(this.#input.length)
    this.#output = ''
    this.#socket.destroy()
    this.#onClosed(this)
  }

  /** Called now and then: closes a client that has been idle or has stood still for too long. */
  checkProgress(nowMs: number): void {
    // A first attempt may wait long for its password check. Further attempts do not extend the time.
    const loginMsMax = this.login.isUnderWay && !this.login.hasFailed ? STALL_MS_MAX : LOGIN_MS_MAX
    if (this.login.fault === null) this.#admittedMs = nowMs
    else if (nowMs - this.#admittedMs >= loginMsMax) {
      this.#tell('client did not authenticate in time')
      this.destroy()
      return
    }
    const { bytesRead, bytesWritten, writableLength } = this.#socket
    const seenBytes = bytesRead + bytesWritten - writableLength
    const isWaiting = this.#asked.length > 0 && writableLength === 0
    if (seenBytes !== this.#seenBytes || isWaiting) {
      this.#seenBytes = seenBytes
      this.#activeMs = nowMs
      return
    }
    const stillMs = nowMs - this.#activeMs
    if (this.#isEnded) {
      if (stillMs >= LINGER_MS_MAX) this.destroy()
    } else if (writableLength > 0) {
      if (stillMs < STALL_MS_MAX) return
      this.#tell('client stopped reading replies')
      this.destroy()
    } else if (this.#input.length > 0) {
      if (stillMs >= STALL_MS_MAX) this.#refuse('Protocol error: timed out waiting for the rest of a command')
    } else if (stillMs >= this.#setting.idleMsMax) this.destroy()
  }

  #take(bytes: Buffer, count: number): void {
    if (!this.#isOpen) return
    const { environment } = this.#setting
    const { queue } = this.#slot.account
    const startedMs = environment.monotonicMs()
    const { length } = this.#input
    const start = length === 0 ? this.#handleAll(bytes, 0, count) : 0
    if (start < count && this.#isOpen && !this.#input.append(bytes, start, count)) this.#outOfMemory()
    if (length > 0) this.#handleInput()
    this.#flush()
    queue.worked(environment.monotonicMs() - startedMs)
  }

  #outOfMemory(): void {
    this.#slot.rejected(MEMORY_LIMIT_NAME)
    this.#refuse(
      `OOM too many commands and replies are buffered (${MEMORY_LIMIT_NAME}); reconnect and try again`,
    )
  }

  #handleInput(): void {
    if (!this.#isOpen) return
    const position = this.#handleAll(this.#input.bytes, 0, this.#input.length)
    this.#input.drop(this.#isOpen ? position : this.#input.length)
  }

  get #mayProceed(): boolean {
    const unsentBytes = this.#output.length + this.#heldBytes + this.#socket.writableLength
    const hasRoom = this.#asked.length < UNDER_WAY_MAX && unsentBytes <= UNSENT_BYTES_MAX
    return hasRoom && !this.login.isUnderWay
  }

  /** Handles the commands that are there. Returns how far it came. */
  #handleAll(bytes: Buffer, start: number, end: number): number {
    const { reader } = this.#setting
    let position = start
    this.#isHeld = false
    while (position < end && this.#isOpen) {
      if (!this.#mayProceed || !this.#slot.account.queue.take()) {
        this.#isHeld = true
        return position
      }
      const next = reader.read(bytes, position, end)
      if (next === MORE) return position
      if (next === FAULT) {
        this.#refuse(reader.fault)
        return end
      }
      this.#slot.account.queue.spend(Math.floor((next - position) / UNIT_BYTES))
      position = next
      if (reader.wordCount > 0) this.#handle()
    }
    return this.#isOpen ? position : end
  }

  /** Handles the command that was read last. */
  #handle(): void {
    const reply = this.#ask()
    if (!(reply instanceof Promise)) {
      this.#answer(reply)
      return
    }
    const { account } = this.#slot
    const asked: Asked = { protocol: this.login.isUnderWay ? null : this.protocol, reply: null, account }
    this.#asked.push(asked)
    account.waiting.add(1)
    reply.then(
      (value) => this.#contained(() => this.#answered(asked, value)),
      (error: unknown) => this.#contained(() => this.#answered(asked, this.#failed(error))),
    )
  }

  #ask(): RespValue | Promise<RespValue> {
    const { commands, reader } = this.#setting
    const notQueued = this.transaction.reject(reader.name)
    if (notQueued !== null) return notQueued
    const command = commands.find(reader.name, reader.count)
    if ('sign' in command) return command
    const { isForEverybody, needs } = command
    const fault = isForEverybody === true ? null : this.login.fault
    if (fault !== null) return fault
    if (!this.#slot.account.waiting.fits(1) && !controlsTransaction(reader.name)) {
      this.#slot.rejected(COMMANDS_LIMIT_NAME)
      return OVERLOADED
    }
    reader.principal = this.login.principal
    try {
      const refusal = needs === 'nothing' ? null : this.login.refusalOf(() => needs(reader))
      return refusal ?? command.handle(reader, this)
    } catch (error) {
      return this.#failed(error)
    }
  }

  /** Answers behind all that was asked. */
  #answer(value: RespValue): void {
    const reply = replyOf(value, this.protocol)
    this.#slot.account.queue.spend(Math.floor(reply.length / UNIT_BYTES))
    if (this.#asked.length === 0) this.#output += reply
    else {
      this.#asked.push({ protocol: this.protocol, reply })
      this.#heldBytes += reply.length
    }
  }

  #answered(asked: Asked, value: RespValue): void {
    const account = asked.account!
    account.waiting.add(-1)
    if (account.slots.size === 0) this.#slot.endpoint.forgetIfUnused(account)
    if (this.#isClosed) return
    asked.reply = replyOf(value, asked.protocol ?? this.protocol)
    this.#heldBytes += asked.reply.length
    // Others are answered in the same turn, and all of that leaves together.
    if (this.#isFlushing || this.#asked[0] !== asked) return
    this.#isFlushing = true
    queueMicrotask(() => {
      this.#isFlushing = false
      this.#contained(() => {
        this.#takeReplies()
        this.#flush()
      })
    })
  }

  /** Moves the replies to the output before which none is missing. */
  #takeReplies(): void {
    let count = 0
    for (
      let reply = this.#asked[0]?.reply ?? null;
      reply !== null;
      reply = this.#asked[++count]?.reply ?? null
    ) {
      this.#output += reply
      this.#heldBytes -= reply.length
    }
    if (count === this.#asked.length) this.#asked = []
    else this.#asked.splice(0, count)
  }

  /** The reply to a command that has thrown. A fault of ours ends the process, here as everywhere. */
  #failed(error: unknown): RespValue {
    if (error instanceof AssertionError) throw error
    this.#setting.log.log('error', 'Redis command failed with an internal error', faultFields(error))
    return FAILED
  }

  /** Does what one client has caused: where that throws, its connection is closed, and nobody else's. */
  #contained(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#setting.log.log('error', 'closed a Redis connection after an internal error', faultFields(error))
      this.destroy()
    }
  }

  /** Answers that nothing more can be read, and ends. */
  #refuse(reason: string): void {
    this.#tell(reason)
    this.#answer(respError(reason.startsWith('Protocol') ? `ERR ${reason}` : reason))
    this.end()
  }

  #tell(reason: string): void {
    this.#setting.log.log('warn', 'disconnected a Redis client', { client: this.address, reason })
  }

  /** Sends what there is. */
  #flush(): void {
    if (this.#isClosed || this.#isEnded) return
    if (this.#output !== '') {
      this.#socket.write(this.#output, 'latin1')
      this.#output = ''
    }
    // The socket emits 'drain', which ends the counting, only above its high-water mark.
    const unsentBytes = this.#socket.writableNeedDrain ? this.#socket.writableLength : 0
    const moreBytes = unsentBytes + this.#heldBytes - this.#countedBytes
    if (!this.#slot.fits(moreBytes)) {
      this.#slot.evict(MEMORY_LIMIT_NAME)
      return
    }
    this.#slot.add(moreBytes)
    this.#countedBytes += moreBytes
    if (this.#isHeld && this.#isOpen && this.#mayProceed) this.#goOnLater()
    if (!this.#isOpen && !this.#isEnded && this.#asked.length === 0) {
      this.#isEnded = true
      this.#input.drop(this.#input.length)
      this.#socket.end()
    }
    // Once it is ended, whatever comes is dropped: the client hears the last reply only where nothing is left unread.
    this.#read(this.#isOpen ? this.#mayProceed && !this.#isHeld : true)
  }

  /** Goes on with what has waited for room, when others have had their turn. */
  #goOnLater(): void {
    if (this.#isGoingOn) return
    this.#isGoingOn = true
    this.#slot.account.queue.submit(0, () => {
      this.#isGoingOn = false
      this.#contained(() => {
        this.#handleInput()
        this.#flush()
      })
    })
  }

  #read(wanted: boolean): void {
    if (wanted === this.#isReading) return
    this.#isReading = wanted
    if (wanted) this.#socket.resume()
    else this.#socket.pause()
  }
}
