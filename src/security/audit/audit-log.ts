import { BROKER, type Operation, type ResourceType } from '../../base/access.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { AccessCounters } from './access-counters.ts'
import { type Actor, type AuditEvent, fieldsOf, shownNames, withoutNames } from './audit-event.ts'

/** A record of the log: JSON, and its time, ms since 1970. */
export interface AuditRecord {
  readonly timestamp: number
  readonly value: Buffer
}

/** The port to the topic. False: they may be there or not, and the same ones are given again. Never rejects. */
export type WriteAudit = (records: readonly AuditRecord[]) => Promise<boolean>

interface AuditOptions {
  readonly write: WriteAudit
  readonly nodeId: number
  /** Of allowed reads and writes one of so many is noted; 0: none. */
  readonly sampleEvery: number
  readonly environment: Environment
  readonly logger: Logger
  readonly counters: AccessCounters
}

/** Something that comes again and again, as a client that is refused and tries on. */
interface Repeated {
  readonly fields: object
  /** How often it came since it was noted. */
  times: number
}

const WAITING_BYTES_MAX = 16 * 1024 * 1024
const BATCH_RECORDS_MAX = 1_000
const FLUSH_MS = 100
const RETRY_MS = 1_000
/** Time in which the same thing is noted once, and then how often it came again. */
const REPEATS_MS = 60_000
/** The most characters of what may come again. */
const REPEATED_LENGTH_MAX = 4 * 1024 * 1024
/** The same for one client. What else it is refused is noted without names: it could have no room left for what others do. */
const CLIENT_LENGTH_MAX = 64 * 1024
const CLOSE_MS_MAX = 2_000

/** The operations that change something. Each is noted, where others are sampled. */
export const CHANGES: ReadonlySet<Operation> = new Set([
  'create',
  'delete',
  'alter',
  'alter-configs',
  'create-tokens',
])

/**
 * The log of who did what. Whoever notes something never waits, and nothing fails for the sake of it: records wait in bounded memory until
 * they are in the topic, and what has no room there is counted, and told by a record of its own.
 */
export class AuditLog {
  readonly #options: AuditOptions
  #waiting: AuditRecord[] = []
  /** The batch that was given to the topic last, and may not be there. */
  #sent: readonly AuditRecord[] = []
  #waitingBytes = 0
  #lost = 0
  #untilSample: number
  readonly #repeated = new Map<string, Repeated>()
  #repeatedLength = 0
  /** The part of it that each client has, by user and address. */
  readonly #lengths = new Map<string, number>()
  #repeats: Timer | null = null
  #flushing: Timer | null = null
  #writing: Promise<void> | null = null
  #isClosed = false

  constructor(options: AuditOptions) {
    this.#options = options
    this.#untilSample = options.sampleEvery
  }

  /** Notes what was decided about a resource. Costs a subtraction where it is allowed and not the one that is noted. */
  decided(actor: Actor, operation: Operation, type: ResourceType, name: string, allowed: boolean): void {
    const isChange = CHANGES.has(operation)
    if (allowed && !isChange && --this.#untilSample !== 0) return
    const event = { event: 'access', allowed, operation, type, name } as const
    if (!allowed) this.noteOnce(actor, event)
    else if (isChange) this.note(actor, event)
    else {
      const every = this.#options.sampleEvery
      this.#untilSample = every
      this.note(actor, { ...event, sample_rate: every })
    }
  }

  /** Notes something each time. */
  note(actor: Actor, event: AuditEvent): void {
    if (!isForwarded(actor, event)) this.#add(fieldsOf(actor, event))
  }

  /** Notes a change that was asked for by another protocol than Kafka's, and what it is about. */
  noteChange(actor: Actor, api: string, names: readonly string[]): void {
    this.note(actor, { event: 'change', allowed: true, api, names: shownNames(names) })
  }

  /** Records a change to the audit topic's configs. It also goes to the broker's log, because a short retention deletes the event. */
  noteOwnConfigs(actor: Actor, changes: readonly string[]): void {
    this.noteChange(actor, 'AlterAuditConfigs', changes)
    this.#options.logger.warn('audit log configs changed', {
      user: actor.principal.name,
      host: actor.clientHost,
      configs: shownNames(changes).join(', '),
    })
  }

  /** Notes something at once, and what is the same in the next minute as one, with how often it came. */
  noteOnce(actor: Actor, event: AuditEvent): void {
    if (isForwarded(actor, event)) return
    const client = `${actor.principal.name} ${actor.clientHost}`
    const length = this.#lengths.get(client) ?? 0
    const fields = fieldsOf(actor, length < CLIENT_LENGTH_MAX ? event : withoutNames(event))
    const key = JSON.stringify(fields)
    const repeated = this.#repeated.get(key)
    if (repeated !== undefined) repeated.times++
    else if (this.#repeatedLength + key.length > REPEATED_LENGTH_MAX) this.#lose()
    else {
      this.#repeatedLength += key.length
      this.#lengths.set(client, length + key.length)
      this.#repeated.set(key, { fields, times: 0 })
      this.#add(fields)
      this.#repeats ??= this.#options.environment.setTimer(REPEATS_MS, () => this.#noteRepeated())
    }
  }

  /** Writes what is left, if that can be done soon. */
  async close(): Promise<void> {
    this.#noteRepeated()
    this.#isClosed = true
    this.#flushing?.cancel()
    const { environment } = this.#options
    let timer: Timer | null = null
    const late = new Promise<void>((resolve) => {
      timer = environment.setTimer(CLOSE_MS_MAX, resolve)
    })
    await Promise.race([late, this.#writeAll()])
    timer!.cancel()
  }

  get #isLeft(): boolean {
    return this.#waiting.length + this.#sent.length + this.#lost > 0
  }

  async #writeAll(): Promise<void> {
    await this.#writing
    while (this.#isLeft) if (!(await this.#writeSome())) return
  }

  #noteRepeated(): void {
    this.#repeats?.cancel()
    this.#repeats = null
    const repeated = [...this.#repeated.values()]
    this.#repeated.clear()
    this.#repeatedLength = 0
    this.#lengths.clear()
    for (const { fields, times } of repeated) if (times > 0) this.#add({ ...fields, repeats: times })
  }

  #add(fields: object): void {
    const record = this.#recordOf(fields)
    if (this.#waitingBytes + record.value.length > WAITING_BYTES_MAX) this.#lose()
    else {
      this.#waiting.push(record)
      this.#waitingBytes += record.value.length
      this.#flushLater(FLUSH_MS)
    }
  }

  #lose(): void {
    this.#lost++
    this.#options.counters.lostRecords++
    this.#flushLater(FLUSH_MS)
  }

  #recordOf(fields: object): AuditRecord {
    const timestamp = this.#options.environment.wallMs()
    const time = new Date(timestamp).toISOString()
    return {
      timestamp,
      value: Buffer.from(JSON.stringify({ time, broker: this.#options.nodeId, ...fields })),
    }
  }

  #flushLater(delayMs: number): void {
    if (this.#isClosed || this.#flushing !== null || this.#writing !== null) return
    this.#flushing = this.#options.environment.setTimer(delayMs, () => {
      this.#flushing = null
      this.#writing = this.#writeSome().then((isWritten) => {
        this.#writing = null
        if (this.#isLeft) this.#flushLater(isWritten ? 0 : RETRY_MS)
      })
    })
  }

  /** Resolves to whether the oldest records are in the topic. */
  async #writeSome(): Promise<boolean> {
    if (this.#sent.length === 0) {
      this.#tellLost()
      this.#sent = this.#waiting.slice(0, BATCH_RECORDS_MAX)
      this.#waiting = this.#waiting.slice(BATCH_RECORDS_MAX)
    }
    if (!(await this.#options.write(this.#sent))) return false
    for (const { value } of this.#sent) this.#waitingBytes -= value.length
    this.#sent = []
    return true
  }

  /** Puts a record where others are missing. */
  #tellLost(): void {
    if (this.#lost === 0) return
    const count = this.#lost
    this.#lost = 0
    this.#options.logger.warn('audit events were dropped because the audit buffer was full', { count })
    const told = this.#recordOf({ event: 'lost', count })
    this.#waiting.push(told)
    this.#waitingBytes += told.value.length
  }
}

/** A broker accesses resources for a user, and the broker that authorized that user has audited the access. */
function isForwarded({ principal }: Actor, { event }: AuditEvent): boolean {
  return principal === BROKER && event === 'access'
}
