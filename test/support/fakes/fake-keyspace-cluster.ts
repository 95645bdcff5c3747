import { setImmediate } from 'node:timers/promises'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { Scripting } from '../../../src/extensions/keyspace/lua/scripting.ts'
import { KeyspaceRouter } from '../../../src/extensions/keyspace/router/keyspace-router.ts'
import type {
  KeyspaceCommand,
  KeyspacePort,
  KeyspaceReply,
} from '../../../src/extensions/keyspace/state/keyspace-command.ts'
import { type KeyspaceEvent, keyspaceCodec } from '../../../src/extensions/keyspace/state/keyspace-event.ts'
import { BrokerState, KeyspaceMachine } from '../../../src/extensions/keyspace/state/keyspace-machine.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { ServicePort } from '../../../src/state-machine/service/define-service.ts'
import { unlimitedMemory } from '../../../src/state-machine/service/memory-budget.ts'
import type { DenialOf } from '../../../src/state-machine/service/service-access.ts'

/** A keyspace leader, its log and the router of another broker, on a manual clock. */
export class FakeKeyspaceCluster {
  readonly environment = new ManualEnvironment()
  log: KeyspaceEvent[] = []
  machine!: KeyspaceMachine
  wallStepMs = 0
  isUnused = true
  denialOf: DenialOf = () => null
  /** Each entry replaces the delivery of one attempt. */
  readonly faults: ((command: KeyspaceCommand) => KeyspaceReply | Promise<KeyspaceReply>)[] = []
  readonly port: KeyspacePort = new ServicePort()
  readonly #router = new KeyspaceRouter(this.port)

  constructor() {
    this.port.attach({
      environment: this.environment,
      isUnused: async () => this.isUnused,
      isLeaderFor: () => false,
      query: async () => ({ rejected: 'unavailable' }),
      submit: async (_key, command) => this.faults.shift()?.(command) ?? this.deliver(command),
    })
    this.failOver()
  }

  /** Builds a new leader from the log, after `downtimeMs` without one. */
  failOver(downtimeMs = 0, broker = new BrokerState()): void {
    this.machine = new KeyspaceMachine(unlimitedMemory(), new Scripting(this.environment), broker)
    this.environment.advance(downtimeMs)
    for (const event of this.log) this.machine.apply(copyOf(event))
    this.#commit(this.machine.resume(this.#context()))
  }

  /** Replaces the log with a checkpoint. */
  checkpoint(): void {
    this.log = []
    for (const event of this.machine.checkpoint()) if (event !== null) this.log.push(copyOf(event))
  }

  deliver(command: KeyspaceCommand): KeyspaceReply {
    this.isUnused = false
    return this.#commit(this.machine.decide(command, 0, this.#context()))!
  }

  /** Advances the clock in steps until `work` resolves. */
  async until<Result>(work: Promise<Result>, stepMs = 10): Promise<Result> {
    while (await Promise.race([work.then(() => false), setImmediate(true)])) this.environment.advance(stepMs)
    return work
  }

  /** Returns a client. Its replies are RESP with spaces in place of line breaks. */
  connect(principal = ANONYMOUS) {
    const connection = this.#router.connect()
    connection.identify(principal, '127.0.0.1', false, 0)
    const reply = async (submit: (respond: (encoded: string) => void) => void) =>
      (await new Promise(submit)).replaceAll('\r\n', ' ').trim()
    return {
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
      watch: (...keys: string[]) => reply((respond) => connection.watch(keys, respond)),
    }
  }

  #commit({
    events,
    replies,
    timers = [],
  }: ReturnType<KeyspaceMachine['decide']>): KeyspaceReply | undefined {
    const { machine } = this
    for (const event of events) {
      machine.apply(event)
      this.log.push(copyOf(event))
    }
    for (const timer of timers)
      if (timer.delayMs !== null)
        this.environment.setTimer(
          timer.delayMs,
          () => machine === this.machine && this.deliver(timer.command),
        )
    return replies?.find(({ requestId }) => requestId === 0)?.reply
  }

  #context() {
    const { environment, denialOf } = this
    return {
      wallMs: environment.wallMs() + this.wallStepMs,
      monotonicMs: environment.monotonicMs(),
      uniqueId: () => environment.randomBytes(16).toString('base64url'),
      random: () => environment.random(),
      denialOf,
    }
  }
}

function copyOf(event: KeyspaceEvent): KeyspaceEvent {
  const { key, value } = keyspaceCodec.encode(event)
  return keyspaceCodec.decode(key, Buffer.from(value!))!
}
