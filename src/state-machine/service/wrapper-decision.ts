import type { HostedDecision } from '../machine-runtime.ts'
import { END_OF_ITERATION, type RequestReply, type TimerChange } from '../state-machine.ts'
import type { PartitionId } from './service-machine.ts'
import type { WrapperCommand, WrapperReply } from './wrapper-command.ts'
import type { InternalEvent, WrapperEvent } from './wrapper-event.ts'

/**
 * Notifies the outbox sender that the records for `target` up to and including `lastSequence` are committed
 * and may be sent.
 */
export interface OutgoingEffects {
  readonly target: PartitionId
  readonly lastSequence: number
}

/**
 * The result of a command to a `ServiceWrapper`. It combines the service's events and replies with the wrapper's
 * bookkeeping.
 */
export type WrapperDecision<Command, Event, Reply> = HostedDecision<
  WrapperCommand<Command>,
  WrapperEvent<Event>,
  Reply | WrapperReply,
  OutgoingEffects
>

/** Returns a decision that only writes the given bookkeeping events. */
export function internalDecision<Command, Event, Reply>(
  events: readonly InternalEvent[],
): WrapperDecision<Command, Event, Reply> {
  const replies: readonly RequestReply<Reply | WrapperReply>[] = []
  return { events: events.map((internal) => ({ internal, event: null })), replies, timers: [] }
}

/** Returns a decision that only writes the given events of the service's state machine. */
export function serviceDecision<Command, Event, Reply>(
  events: readonly Event[],
): WrapperDecision<Command, Event, Reply> {
  return { ...internalDecision([]), events: events.map((event) => ({ internal: null, event })) }
}

/** Wraps the command of a service's timer in a `WrapperCommand`. */
export function toWrapperTimer<Command>(change: TimerChange<Command>): TimerChange<WrapperCommand<Command>> {
  if (change.delayMs === null) return change
  const { key, command, delayMs } = change
  return {
    ...change,
    command: { kind: 'timer', key, command, isEndOfIteration: delayMs === END_OF_ITERATION },
  }
}
