import { Keyring } from '../../src/base/keyring.ts'
import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { WebhookWorker } from '../../src/extensions/webhooks/delivery/worker.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/machine.ts'
import type {
  WebhookCommand,
  WebhookEvent,
  WebhookReply,
} from '../../src/extensions/webhooks/webhook-command.ts'
import type { Refused } from '../../src/machine/answers.ts'
import type { Refusal } from '../../src/machine/machine.ts'
import { packedEvents } from '../../src/machine/system/packed-events.ts'
import { OPEN_ACCESS } from '../../src/machine/system/service-access.ts'
import type { Effect, EffectRecord, EffectRoute, SystemNow } from '../../src/machine/system/system-machine.ts'
import type { Chance } from '../fuzz/chance.ts'
import { type SimulatedClock, SimulatedProcess } from '../sim/clock.ts'
import type { Receivers } from './receivers.ts'
import type { Topics } from './topics.ts'

/** A decision in the log, committed or not. */
interface Entry {
  readonly events: readonly Buffer[]
  readonly effects: readonly Effect[]
  answer(reply: WebhookReply | Refused): void
  readonly reply: WebhookReply
}

/** An observer of the machine. */
interface Observer {
  /** The effects of a decision are there for good. */
  committed(effects: readonly Effect[]): void
  /** The machine is led anew: what was not committed is lost. */
  ledAnew(): void
}

/** The time after which a reply is dropped that waits for its commit. */
const COMMIT_TIMEOUT_MS = 5_000
const codec = packedEvents<WebhookEvent>()

/** The machine of some webhooks and its worker, both as they are, on a log that loses what was not committed when its leader is lost. */
export class LedMachine {
  machine = new WebhookMachine()
  process: SimulatedProcess
  /** The refusal of all that the worker wants to note; null: it is decided. */
  refusal: Refusal | null = null
  /** See `WorkerSurroundings.saturatedTopics`. */
  readonly saturatedTopics = new Set<Uuid>()
  /** Nothing that is decided is committed for now. */
  isStalled = false
  /** The number of commands of the worker. */
  notedCount = 0
  /** The size of the largest decision: what it writes to its own log and to others. */
  decisionBytesMax = 0
  #worker: WebhookWorker | null = null
  #committed: Buffer[] = []
  #decided: Entry[] = []
  /** The number of decisions that were ever committed. */
  #committedCount = 0
  readonly #clock: SimulatedClock
  readonly #chance: Chance
  readonly #topics: Topics
  readonly #receivers: Pick<Receivers, 'reachedBy'>
  readonly #observer: Observer
  readonly #commitMsMax: number

  constructor(
    clock: SimulatedClock,
    chance: Chance,
    topics: Topics,
    receivers: Pick<Receivers, 'reachedBy'>,
    observer: Observer,
    commitMsMax: number,
  ) {
    this.#clock = clock
    this.#chance = chance
    this.#topics = topics
    this.#receivers = receivers
    this.#observer = observer
    this.#commitMsMax = commitMsMax
    this.process = new SimulatedProcess(clock, 1)
    this.#begin()
  }

  get isLed(): boolean {
    return this.#worker !== null
  }

  /** Has a client's command decided and committed before anything else happens. */
  command(command: WebhookCommand): WebhookReply {
    const reply = this.#decide(command, () => {})
    this.#commit(this.#decided.length)
    return reply
  }

  /** The leadership is lost, by a crash or without one, and another broker begins with what is in its log. */
  async leadAnew(): Promise<void> {
    const isCrash = this.#chance.is(0.5)
    if (isCrash) this.process.isAlive = false
    else {
      for (const { answer } of this.#decided) answer({ refused: 'not-leader' })
      this.#worker!.close()
    }
    this.#worker = null
    // Some of it may have come to others before.
    this.#commit(this.#chance.below(this.#decided.length + 1))
    this.#decided = []
    this.#observer.ledAnew()
    this.machine = new WebhookMachine()
    const process = new SimulatedProcess(this.#clock, this.#chance.below(2 ** 31))
    await process.sleep(this.#chance.below(1_000))
    if (this.#worker !== null) return
    this.process = process
    this.#begin()
  }

  #begin(): void {
    this.machine = new WebhookMachine()
    for (const value of this.#committed) this.machine.apply(codec.decode(null, value)!)
    if (this.#chance.is(0.5))
      this.#committed = [...this.machine.book.checkpoint()].map((event) => codec.encode(event).value!)
    const { process } = this
    this.#worker = new WebhookWorker(this.machine.book, {
      saturatedTopics: () => this.saturatedTopics,
      isOutboxFull: () => false,
      submit: (command) => this.#submit(process, command),
      ...this.#topics.seenBy(process),
      sender: this.#receivers.reachedBy(process, () => process !== this.process || this.#worker === null),
      keyring: new Keyring(),
      access: OPEN_ACCESS,
      environment: process,
      logger: silentLogger,
    })
  }

  #submit(process: SimulatedProcess, command: WebhookCommand): Promise<WebhookReply | Refused> {
    if (process !== this.process || this.#worker === null) return Promise.resolve({ refused: 'not-leader' })
    this.notedCount++
    if (this.refusal !== null) return Promise.resolve({ refused: this.refusal })
    return new Promise((resolve) => {
      this.#decide(command, resolve)
      process.setTimer(COMMIT_TIMEOUT_MS, () => resolve({ refused: 'unavailable' }))
      const end = this.#committedCount + this.#decided.length
      process.setTimer(1 + this.#chance.below(this.#commitMsMax), () => this.#commitTo(process, end))
    })
  }

  #commitTo(process: SimulatedProcess, end: number): void {
    if (process !== this.process || this.#worker === null) return
    if (this.isStalled) process.setTimer(100, () => this.#commitTo(process, end))
    else this.#commit(Math.max(0, end - this.#committedCount))
  }

  #decide(command: WebhookCommand, answer: Entry['answer']): WebhookReply {
    const { events, effects = [], replies = [] } = this.machine.decide(command, 1, this.#now())
    for (const event of events) this.machine.apply(event)
    const packed = events.map((event) => codec.encode(event).value!)
    const written = effects.flatMap(({ records }) => records).map(({ value }) => value?.length ?? 0)
    const byteLength = [...packed.map(({ length }) => length), ...written].reduce((sum, one) => sum + one, 0)
    this.decisionBytesMax = Math.max(this.decisionBytesMax, byteLength)
    const { reply } = replies[0]!
    this.#decided.push({ events: packed, effects, reply, answer })
    return reply
  }

  #commit(count: number): void {
    for (const { events, effects, reply, answer } of this.#decided.splice(0, count)) {
      this.#committedCount++
      this.#committed.push(...events)
      this.#observer.committed(effects)
      answer(reply)
    }
  }

  #now(): SystemNow {
    return {
      wallMs: this.process.wallMs(),
      monotonicMs: this.process.monotonicMs(),
      uniqueId: () => String(this.#chance.next()),
      random: this.#chance.next,
      routeOf: (topic, record) => this.#routeOf(topic, record),
      principal: null,
      denialOf: () => null,
      sourceOwner: () => undefined,
      isKept: () => false,
      isBlocked: () => false,
      isOutboxFull: () => false,
      positionOf: () => null,
      positionsOf: () => null,
    }
  }

  #routeOf(topic: string, _record: EffectRecord): EffectRoute {
    return this.#topics.logsOf(topic)[0]?.id ?? 'no-topic'
  }
}
