import { setImmediate } from 'node:timers/promises'
import { ManualEnvironment, type Timer } from '../../../src/base/environment.ts'
import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import { Scripting } from '../../../src/extensions/keyspace/lua/scripting.ts'
import { keyspaceManifest } from '../../../src/extensions/keyspace/manifest.ts'
import { KeyspaceRouter } from '../../../src/extensions/keyspace/router/keyspace-router.ts'
import type {
  KeyspaceCommand,
  KeyspacePort,
  KeyspaceQuery,
  KeyspaceReply,
} from '../../../src/extensions/keyspace/state/keyspace-command.ts'
import { type KeyspaceEvent, keyspaceCodec } from '../../../src/extensions/keyspace/state/keyspace-event.ts'
import { BrokerState, KeyspaceMachine } from '../../../src/extensions/keyspace/state/keyspace-machine.ts'
import { COMPACT_BATCHES } from '../../../src/extensions/keyspace/state/packed-batch.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import type { AdapterCommand } from '../../../src/state-machine/service/adapter/adapter-command.ts'
import { type AdapterEvent, adapterCodec } from '../../../src/state-machine/service/adapter/adapter-event.ts'
import { PoisonPills } from '../../../src/state-machine/service/adapter/poison-pills.ts'
import { ServiceAdapter } from '../../../src/state-machine/service/adapter/service-adapter.ts'
import { unlimitedMemory } from '../../../src/state-machine/service/memory-budget.ts'
import { type DenialOf, UNRESTRICTED_ACCESS } from '../../../src/state-machine/service/service-access.ts'
import { fakeServicePort } from './fake-service-port.ts'

type Adapter = ServiceAdapter<KeyspaceCommand, KeyspaceEvent, KeyspaceReply, KeyspaceQuery>

const CODEC = adapterCodec(keyspaceCodec)

/** A keyspace leader, its log and the router of another broker, on a manual clock. */
export class FakeKeyspaceCluster {
  readonly environment = new ManualEnvironment()
  log: AdapterEvent<KeyspaceEvent>[] = []
  adapter!: Adapter
  machine!: KeyspaceMachine
  wallStepMs = 0
  featureLevel: number = RELEASE_LEVEL_MAX
  /** The lowest value of `service.value.bytes.max`, so that tests reach the limits quickly. */
  valueBytesMax = 1024 * 1024
  isUnused = true
  /** If true, the polls of blocked clients are lost. */
  holdsPolls = false
  /** The clock that the leader reads during a decision. */
  readClockMs = () => 0
  denialOf: DenialOf = () => null
  /** Each entry replaces the delivery of one attempt, other than a poll. */
  readonly faults: ((command: KeyspaceCommand) => KeyspaceReply | Promise<KeyspaceReply>)[] = []
  readonly port = this.createPort()
  readonly #router = new KeyspaceRouter(this.port)
  readonly #memory: typeof unlimitedMemory
  readonly #timers = new Map<string, Timer>()
  /** The polls that have no reply yet, by request ID. */
  readonly #polls = new Map<number, (reply: KeyspaceReply) => void>()
  #pollCount = 0

  constructor(memory = unlimitedMemory) {
    this.#memory = memory
    this.failOver()
  }

  /** Returns the port of a further broker. */
  createPort(): KeyspacePort {
    return fakeServicePort<KeyspaceCommand, KeyspaceReply, KeyspaceQuery>(
      {
        environment: this.environment,
        batching: keyspaceManifest.batching,
        featureLevel: () => this.featureLevel,
        valueBytesMax: () => this.valueBytesMax,
      },
      {
        isUnused: async () => this.isUnused,
        query: async () => ({ rejected: 'unavailable' }),
        submit: async (_key, command) =>
          command.kind === 'lease-poll' ? this.#poll(command) : this.#forward(command),
      },
    )
  }

  /** Builds a new leader from the log, after `downtimeMs` without one. */
  failOver(downtimeMs = 0, broker = new BrokerState()): void {
    for (const respond of this.#polls.values()) respond({ rejected: 'not-leader' })
    const memory = this.#memory()
    this.machine = new KeyspaceMachine(memory, new Scripting(this.environment), broker, () =>
      this.readClockMs(),
    )
    const denialOf: DenialOf = (...args) => this.denialOf(...args)
    const pills = new PoisonPills(silentLogger, 0)
    this.adapter = new ServiceAdapter(
      this.machine,
      () => 'no-topic',
      pills,
      Number.POSITIVE_INFINITY,
      undefined,
      memory,
      { ...UNRESTRICTED_ACCESS, denialOf },
    )
    this.environment.advance(downtimeMs)
    for (const event of this.log) this.adapter.apply(copyOf(event))
    this.#commit(this.adapter.resume(this.#context()))
  }

  /** Replaces the log with a checkpoint. */
  checkpoint(): void {
    this.log = []
    for (const event of this.adapter.checkpoint()) if (event !== null) this.log.push(copyOf(event))
  }

  deliver(command: KeyspaceCommand, requestId = 0): KeyspaceReply {
    return this.#decide({ kind: 'command', command }, requestId)
  }

  /** Passes a command and its reply through their compact form, as the runtime does. */
  async #forward(plain: KeyspaceCommand): Promise<KeyspaceReply> {
    const { packCommand, unpackCommand, packReply, unpackReply } = COMPACT_BATCHES
    const command = unpackCommand(packCommand(plain, this.featureLevel))
    const reply = await (this.faults.shift()?.(command) ?? this.deliver(command))
    return unpackReply(packReply(reply, this.featureLevel))
  }

  #decide(command: AdapterCommand<KeyspaceCommand>, requestId: number): KeyspaceReply {
    this.isUnused = false
    return this.#commit(this.adapter.decide(command, requestId, this.#context()))!
  }

  /** Advances the clock in steps until `work` resolves. */
  async until<Result>(work: Promise<Result>, stepMs = 10): Promise<Result> {
    while (await Promise.race([work.then(() => false), setImmediate(true)])) this.environment.advance(stepMs)
    return work
  }

  /** Returns a client. Its replies are RESP with spaces in place of line breaks. */
  connect(principal = ANONYMOUS, router = this.#router, isResp3 = false) {
    const login = { principal, clientHost: '127.0.0.1' }
    const peer = {
      login,
      protocol: isResp3 ? 3 : 2,
      database: 0,
      chargeTime: (_ms: number): number => 0,
    } as const
    const connection = router.connect(peer)
    const reply = async (submit: (respond: (encoded: string) => void) => void) =>
      (await new Promise(submit)).replaceAll('\r\n', ' ').trim()
    return {
      peer,
      connection,
      send: (line: string, ...args: string[]) =>
        reply((respond) => connection.command([...line.split(' '), ...args], respond)),
      exec: (...lines: string[]) =>
        reply((respond) =>
          connection.exec(
            lines.map((line) => line.split(' ')),
            respond,
          ),
        ),
      block(line: string) {
        let interrupt!: (isGone: boolean) => void
        const replied = reply((respond) => {
          interrupt = connection.block(line.split(' '), respond)
        })
        return { reply: replied, interrupt }
      },
      watch: (...keys: string[]) => reply((respond) => connection.watch(keys, respond)),
    }
  }

  #poll(command: KeyspaceCommand): Promise<KeyspaceReply> {
    return new Promise((resolve) => {
      if (this.holdsPolls) return
      this.#polls.set(++this.#pollCount, resolve)
      this.deliver(command, this.#pollCount)
    })
  }

  #commit({ events, replies, timers }: ReturnType<Adapter['decide']>): KeyspaceReply | undefined {
    const { machine } = this
    for (const event of events) {
      this.adapter.apply(event)
      this.log.push(copyOf(event))
    }
    for (const timer of timers) {
      this.#timers.get(timer.key)?.cancel()
      if (timer.delayMs === null) continue
      const fire = () => machine === this.machine && this.#decide(timer.command, -1)
      this.#timers.set(timer.key, this.environment.setTimer(timer.delayMs, fire))
    }
    for (const { requestId, reply } of replies) this.#polls.get(requestId)?.(reply as KeyspaceReply)
    return replies.find(({ requestId }) => requestId === 0)?.reply as KeyspaceReply | undefined
  }

  #context() {
    const { environment } = this
    return {
      wallMs: environment.wallMs() + this.wallStepMs,
      monotonicMs: environment.monotonicMs(),
      featureLevel: this.featureLevel,
      uniqueId: () => environment.randomBytes(16).toString('base64url'),
      random: () => environment.random(),
    }
  }
}

function copyOf(event: AdapterEvent<KeyspaceEvent>): AdapterEvent<KeyspaceEvent> {
  const { key, value, headers } = CODEC.encode(event)
  return CODEC.decode(key, Buffer.from(value!), headers)!
}
