import { ManualEnvironment } from '../../src/base/environment.ts'
import {
  type LimiterCommand,
  type LimiterEvent,
  LimiterMachine,
  type LimiterReply,
} from '../../src/extensions/rate-limiter/machine.ts'
import { readRule } from '../../src/extensions/rate-limiter/rule.ts'
import type { Refused } from '../../src/machine/answers.ts'
import { SystemPort } from '../../src/machine/system/system.ts'
import { systemNow } from './system-now.ts'

/** The machine of the rate limiter without a log, and brokers that ask it over a network. */
export class LimiterRig {
  readonly environment = new ManualEnvironment()
  /** False: nobody can ask the machine. */
  isThere = true
  #machine = new LimiterMachine()
  readonly #log: LimiterEvent[] = []
  readonly #parked = new Map<number, (reply: LimiterReply) => void>()
  #ticket = 0

  /** Makes limits of the domain `default`, or changes them. */
  set(rules: Readonly<Record<string, object>>, domain = 'default'): void {
    for (const [name, body] of Object.entries(rules)) {
      const rule = readRule(name, body)
      if (typeof rule === 'string') throw new Error(rule)
      void this.ask({ kind: 'set', domain, rule })
    }
  }

  /** Has another leader go on from the log: use that was not written down is forgotten. */
  replaceLeader(): void {
    this.#machine = new LimiterMachine()
    for (const event of this.#log) this.#machine.apply(event)
  }

  /** Replaces the log with a checkpoint of the machine. */
  compactLog(): void {
    const events = [...this.#machine.checkpoint()].filter((event) => event !== null)
    this.#log.splice(0, this.#log.length, ...events)
  }

  /** Has a command decided at once. */
  ask(command: LimiterCommand): Promise<LimiterReply> {
    const ticket = this.#ticket++
    return new Promise((resolve) => {
      this.#parked.set(ticket, resolve)
      this.#decide(command, ticket)
    })
  }

  #decide(command: LimiterCommand, ticket: number): void {
    const { environment } = this
    const now = {
      ...systemNow(environment.wallMs()),
      monotonicMs: environment.monotonicMs(),
      random: () => environment.random(),
    }
    const { events, replies = [], timers = [] } = this.#machine.decide(command, ticket, now)
    for (const event of events) this.#machine.apply(event)
    this.#log.push(...events)
    for (const { ticket, reply } of replies) {
      this.#parked.get(ticket)!(reply)
      this.#parked.delete(ticket)
    }
    for (const timer of timers)
      if ('command' in timer) environment.setTimer(timer.delayMs, () => this.#decide(timer.command, -1))
  }

  /** A broker's way to the machine, which is led elsewhere: each message takes so long. `isCut` says whether none arrives. */
  port(latencyMs = 0, isCut: () => boolean = () => false): SystemPort<LimiterCommand, LimiterReply> {
    const port = new SystemPort<LimiterCommand, LimiterReply>()
    const { environment } = this
    const travelled = async () => {
      if (latencyMs > 0)
        await new Promise<void>((resolve) => void environment.setTimer(latencyMs, () => resolve()))
    }
    const submit = async (_key: string, command: LimiterCommand): Promise<LimiterReply | Refused> => {
      await travelled()
      if (!this.isThere || isCut()) return { refused: 'not-leader' }
      const reply = await this.ask(command)
      await travelled()
      return isCut() ? { refused: 'unavailable' } : reply
    }
    port.attach({
      isUnused: async () => false,
      environment,
      leads: () => false,
      submit,
      query: async () => ({ refused: 'not-leader' }),
    })
    return port
  }
}
