import type { ProducerIdentity } from '../../../state-machine/event-batcher.ts'
import type { HostedDecision } from '../../../state-machine/hosted-machine.ts'
import type { DecisionContext, RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import type { TopicCatalog } from '../known-topics.ts'
import type { GroupConfig } from './group-config.ts'
import type { GroupCommand, GroupEvent, GroupReply } from './group-types.ts'

/**
 * One command of the group state machine in progress: the config and clock readings that it is decided with,
 * and the events, replies and timer changes that it has produced.
 */
export class GroupDecisionBuilder {
  readonly config: GroupConfig
  readonly context: DecisionContext
  readonly catalog: TopicCatalog
  /** True while the catalog may be older than the one that the previous coordinator used (ADR 36). */
  readonly mayHaveStaleCatalog: boolean
  readonly events: GroupEvent[] = []
  /** If set, the events are written as part of this producer's transaction. */
  producer: ProducerIdentity | null = null
  readonly #replies: RequestReply<GroupReply>[] = []
  readonly #timers: TimerChange<GroupCommand>[] = []

  constructor(
    config: GroupConfig,
    context: DecisionContext,
    catalog: TopicCatalog,
    mayHaveStaleCatalog: boolean,
  ) {
    this.catalog = catalog
    this.mayHaveStaleCatalog = mayHaveStaleCatalog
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

  /**
   * Runs `step` in a later decision, under the timer key `name/groupId`. Steps that are
   * due together share a time slice.
   */
  schedule(
    name: string,
    groupId: string,
    delayMs: number,
    step: (decision: GroupDecisionBuilder) => void,
  ): void {
    const operation = (_group: unknown, decision: GroupDecisionBuilder) => step(decision)
    const command = { kind: 'operation', groupId, operation } as const
    this.#timers.push({ key: `${name}/${groupId}`, delayMs: Math.max(0, delayMs), command, queue: groupId })
  }

  clearTimer(key: string): void {
    this.#timers.push({ key, delayMs: null })
  }

  build(): HostedDecision<GroupCommand, GroupEvent, GroupReply> {
    const decision = { events: this.events, replies: this.#replies, timers: this.#timers }
    return this.producer === null ? decision : { ...decision, producer: this.producer }
  }
}
