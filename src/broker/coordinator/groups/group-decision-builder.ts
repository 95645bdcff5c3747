import type { ProducerIdentity } from '../../../state-machine/event-batcher.ts'
import type { HostedDecision } from '../../../state-machine/machine-runtime.ts'
import type { DecisionContext, RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import type { GroupConfig } from './group-config.ts'
import type { GroupCommand, GroupEvent, GroupReply } from './group-types.ts'

/**
 * One command of the group state machine in progress: the config and clock readings that it is decided with,
 * and the events, replies and timer changes that it has produced.
 */
export class GroupDecisionBuilder {
  readonly config: GroupConfig
  readonly context: DecisionContext
  readonly events: GroupEvent[] = []
  /** If set, the events are written as part of this producer's transaction. */
  producer: ProducerIdentity | null = null
  readonly #replies: RequestReply<GroupReply>[] = []
  readonly #timers: TimerChange<GroupCommand>[] = []

  constructor(config: GroupConfig, context: DecisionContext) {
    this.config = config
    this.context = context
  }

  write(event: GroupEvent): void {
    this.events.push(event)
  }

  reply(requestId: number, reply: GroupReply): void {
    this.#replies.push({ requestId, reply })
  }

  setTimer(key: string, delayMs: number, command: GroupCommand): void {
    this.#timers.push({ key, delayMs: Math.max(0, delayMs), command })
  }

  clearTimer(key: string): void {
    this.#timers.push({ key, delayMs: null })
  }

  build(): HostedDecision<GroupCommand, GroupEvent, GroupReply> {
    const decision = { events: this.events, replies: this.#replies, timers: this.#timers }
    return this.producer === null ? decision : { ...decision, producer: this.producer }
  }
}
