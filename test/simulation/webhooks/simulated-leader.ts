import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import type { Uuid } from '../../../src/base/uuid.ts'
import type {
  WebhookCommand,
  WebhookEvent,
  WebhookReply,
} from '../../../src/extensions/webhooks/state/commands.ts'
import { WebhookMachine } from '../../../src/extensions/webhooks/state/webhook-machine.ts'
import { WebhookCipher } from '../../../src/extensions/webhooks/webhook-cipher.ts'
import { WebhookWorker } from '../../../src/extensions/webhooks/worker/webhook-worker.ts'
import { Keyring } from '../../../src/model/security/keyring.ts'
import type { Rejected } from '../../../src/state-machine/pending-requests.ts'
import { unlimitedMemory } from '../../../src/state-machine/service/memory-budget.ts'
import { messagePackCodec } from '../../../src/state-machine/service/message-pack-codec.ts'
import { UNRESTRICTED_ACCESS } from '../../../src/state-machine/service/service-access.ts'
import type {
  Effect,
  EffectRecord,
  EffectRoute,
  ServiceContext,
} from '../../../src/state-machine/service/service-machine.ts'
import { NO_VALUES } from '../../../src/state-machine/service/service-machine.ts'
import type { Rejection } from '../../../src/state-machine/state-machine.ts'
import type { Random } from '../../fuzz/random.ts'
import { type SimulatedClock, SimulatedProcess } from '../cluster/clock.ts'
import type { Receivers } from './receivers.ts'
import type { Topics } from './topics.ts'

const KEYRING = new Keyring([Buffer.alloc(32)])

/** Returns a signing secret that a simulated leader can decrypt. */
export function storedSecret(webhookId: string): string {
  return new WebhookCipher(KEYRING).encryptSecret(webhookId, 'secret')
}

/** The webhook state machine's output for one command, as a log entry that may be uncommitted. */
interface Entry {
  readonly events: readonly Buffer[]
  readonly effects: readonly Effect[]
  respond(reply: WebhookReply | Rejected): void
  readonly reply: WebhookReply
}

/** Is notified of commits and failovers. */
interface Observer {
  /** Called with the output records (effects) of each committed command of the webhook state machine. */
  committed(effects: readonly Effect[]): void
  /** Called when the leader changes and uncommitted decisions are lost. */
  onFailover(): void
}

/** How long a command waits for its commit before it is rejected as unavailable. */
const COMMIT_TIMEOUT_MS = 5_000
const codec = messagePackCodec<WebhookEvent>()

/**
 * Runs the real webhook state machine and worker on a simulated log that loses uncommitted entries at a
 * failover.
 */
export class SimulatedLeader {
  machine = new WebhookMachine()
  /** Creates the memory pools of the next leader. */
  openMemory = unlimitedMemory
  featureLevel = RELEASE_LEVEL_MAX
  readonly access = { ...UNRESTRICTED_ACCESS }
  process: SimulatedProcess
  /** If set, every command from the worker is rejected with this reason. */
  rejection: Rejection | null = null
  /** The topics that are reported to the webhook worker as having too many pending writes in the output buffer. */
  readonly saturatedTopics = new Set<Uuid>()
  /** While true, the worker's commands are decided but not committed. */
  isStalled = false
  /** The number of commands that the worker has submitted. */
  submitCount = 0
  /** The size of the largest decision so far, including its effects. */
  decisionBytesMax = 0
  #worker: WebhookWorker | null = null
  #committed: Buffer[] = []
  #decided: Entry[] = []
  #committedCount = 0
  readonly #clock: SimulatedClock
  readonly #random: Random
  readonly #topics: Topics
  readonly #receivers: Pick<Receivers, 'senderFor'>
  readonly #observer: Observer
  readonly #commitMsMax: number

  constructor(
    clock: SimulatedClock,
    random: Random,
    topics: Topics,
    receivers: Pick<Receivers, 'senderFor'>,
    observer: Observer,
    commitMsMax: number,
  ) {
    this.#clock = clock
    this.#random = random
    this.#topics = topics
    this.#receivers = receivers
    this.#observer = observer
    this.#commitMsMax = commitMsMax
    this.process = new SimulatedProcess(clock, 1)
    this.#start()
  }

  get hasLeader(): boolean {
    return this.#worker !== null
  }

  /** Decides and commits a client command synchronously. */
  command(command: WebhookCommand): WebhookReply {
    const reply = this.#decide(command, () => {})
    this.#commit(this.#decided.length)
    return reply
  }

  /** Crashes or deposes the leader, then starts a new one from the committed log. */
  async failOver(): Promise<void> {
    const isCrash = this.#random.chance(0.5)
    if (isCrash) this.process.isAlive = false
    else {
      for (const { respond } of this.#decided) respond({ rejected: 'not-leader' })
      this.#worker!.close()
    }
    this.#worker = null
    // Some uncommitted entries may already have been replicated.
    this.#commit(this.#random.below(this.#decided.length + 1))
    this.#decided = []
    this.#observer.onFailover()
    this.machine = new WebhookMachine(this.openMemory())
    const process = new SimulatedProcess(this.#clock, this.#random.below(2 ** 31))
    await process.sleep(this.#random.below(1_000))
    if (this.#worker !== null) return
    this.process = process
    this.#start()
  }

  #start(): void {
    this.machine = new WebhookMachine(this.openMemory())
    for (const value of this.#committed) this.machine.apply(codec.decode(null, value)!)
    if (this.#random.chance(0.5))
      this.#committed = [...this.machine.store.checkpoint()].map((event) => codec.encode(event).value!)
    const { process } = this
    this.#worker = new WebhookWorker(this.machine.store, {
      saturatedTopics: () => this.saturatedTopics,
      isOutputFull: () => false,
      submit: (command) => this.#submit(process, command),
      ...this.#topics.portsFor(process),
      sender: this.#receivers.senderFor(process, () => process !== this.process || this.#worker === null),
      keyring: KEYRING,
      access: this.access,
      environment: process,
      logger: silentLogger,
    })
  }

  #submit(process: SimulatedProcess, command: WebhookCommand) {
    const rejected = { decided: undefined, committed: Promise.resolve() }
    if (process !== this.process || this.#worker === null) return rejected
    this.submitCount++
    if (this.rejection !== null) return rejected
    let decided: WebhookReply | undefined
    const committed = new Promise((resolve) => {
      decided = this.#decide(command, resolve)
      process.setTimer(COMMIT_TIMEOUT_MS, () => resolve({ rejected: 'unavailable' }))
      const end = this.#committedCount + this.#decided.length
      process.setTimer(1 + this.#random.below(this.#commitMsMax), () => this.#commitTo(process, end))
    })
    return { decided, committed }
  }

  #commitTo(process: SimulatedProcess, end: number): void {
    if (process !== this.process || this.#worker === null) return
    if (this.isStalled) process.setTimer(100, () => this.#commitTo(process, end))
    else this.#commit(Math.max(0, end - this.#committedCount))
  }

  #decide(command: WebhookCommand, respond: Entry['respond']): WebhookReply {
    const { events, effects = [], replies = [] } = this.machine.decide(command, 1, this.#context())
    for (const event of events) this.machine.apply(event)
    const encoded = events.map((event) => codec.encode(event).value!)
    const written = effects.flatMap(({ records }) => records).map(({ value }) => value?.length ?? 0)
    const byteLength = [...encoded.map(({ length }) => length), ...written].reduce((sum, one) => sum + one, 0)
    this.decisionBytesMax = Math.max(this.decisionBytesMax, byteLength)
    const { reply } = replies[0]!
    this.#decided.push({ events: encoded, effects, reply, respond })
    return reply
  }

  #commit(count: number): void {
    for (const { events, effects, reply, respond } of this.#decided.splice(0, count)) {
      this.#committedCount++
      this.#committed.push(...events)
      this.#observer.committed(effects)
      respond(reply)
    }
  }

  #context(): ServiceContext {
    return {
      wallMs: this.process.wallMs(),
      monotonicMs: this.process.monotonicMs(),
      featureLevel: this.featureLevel,
      uniqueId: () => String(this.#random.next()),
      random: this.#random.next,
      routeOf: (topic, record) => this.#routeOf(topic, record),
      principal: null,
      denialOf: () => null,
      sourceOwner: () => undefined,
      ...NO_VALUES,
      storesReply: () => false,
      itemReplyOf: () => undefined,
      isBlocked: () => false,
      isOutputFull: () => false,
      positionOf: () => null,
      hasPendingEffects: () => false,
      topicIdOf: () => null,
    }
  }

  #routeOf(topic: string, _record: EffectRecord): EffectRoute {
    return this.#topics.logsOf(topic)[0]?.id ?? 'no-topic'
  }
}
