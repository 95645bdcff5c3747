import type { HostedDecision, HostedMachine } from '../../../src/state-machine/hosted-machine.ts'
import type { DecisionContext, EventCodec } from '../../../src/state-machine/state-machine.ts'

/** A command for `Tally`, a minimal state machine that keeps a sum. */
export type Command =
  | { kind: 'add'; by: number; times?: number }
  | { kind: 'read' }
  /** Reads the sum, including uncommitted additions. */
  | { kind: 'peek' }
  | { kind: 'wait'; sum: number }
  | { kind: 'later'; by: number; delayMs: number | null }
  | { kind: 'transaction'; by: number; producer: number }
  | { kind: 'gone'; ticket: number }
  | { kind: 'broken' }
export type Event = { by: number }
export type Reply = { sum: number }
type Outcome = HostedDecision<Command, Event, Reply>

export class Tally implements HostedMachine<Command, Event, Reply> {
  sum = 0
  resumed = 0
  readonly undecided = new Map<number, number>()
  readonly waiting: { sum: number; ticket: number }[] = []

  decide(command: Command, requestId: number, _context: DecisionContext): Outcome {
    const none = { events: [], replies: [], timers: [] }
    switch (command.kind) {
      case 'add': {
        const events = Array.from({ length: command.times ?? 1 }, () => ({ by: command.by }))
        const sum = this.sum + command.by * events.length
        const due = this.waiting.filter((waiter) => waiter.sum <= sum)
        for (const waiter of due) this.waiting.splice(this.waiting.indexOf(waiter), 1)
        const recipients = requestId < 0 ? due : [...due, { ticket: requestId }]
        return {
          ...none,
          events,
          replies: recipients.map((waiter) => ({ requestId: waiter.ticket, reply: { sum } })),
        }
      }
      case 'read':
        return { ...none, replies: [{ requestId, reply: { sum: this.sum } }] }
      case 'peek':
        return { ...none, replies: [{ requestId, reply: { sum: this.sum }, isVolatile: true }] }
      case 'wait':
        this.waiting.push({ sum: command.sum, ticket: requestId })
        return none
      case 'later': {
        const change =
          command.delayMs === null
            ? { key: 'later', delayMs: null }
            : {
                key: 'later',
                delayMs: command.delayMs,
                command: { kind: 'add', by: command.by } as const,
              }
        return { ...none, replies: [{ requestId, reply: { sum: this.sum } }], timers: [change] }
      }
      case 'broken':
        throw new TypeError('no such thing')
      case 'gone': {
        const at = this.waiting.findIndex((waiter) => waiter.ticket === command.ticket)
        if (at >= 0) this.waiting.splice(at, 1)
        return { ...none, replies: [{ requestId: command.ticket, reply: { sum: -1 } }] }
      }
      case 'transaction':
        return {
          ...none,
          events: [{ by: command.by }],
          replies: [{ requestId, reply: { sum: this.sum } }],
          producer: { id: command.producer, epoch: 0 },
        }
    }
  }

  apply(event: Event): void {
    this.sum += event.by
  }

  applyInTransaction(event: Event, producerId: number): void {
    this.undecided.set(producerId, (this.undecided.get(producerId) ?? 0) + event.by)
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    if (isCommit) this.sum += this.undecided.get(producerId) ?? 0
    this.undecided.delete(producerId)
  }

  resume(): Outcome {
    this.resumed++
    return { events: [], replies: [], timers: [] }
  }
}

export const tallyCodec: EventCodec<Event> = {
  encode: ({ by }) => ({ key: null, value: Buffer.from(String(by)) }),
  decode: (_key, value) => (value === null ? null : { by: Number(value.toString()) }),
}
