import type { ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import type { DispatchCommand, JobReply } from './job-commands.ts'
import type { QueueEvent } from './queue-store.ts'

/** One step of a decision about a queue. */
export type JobDecision = ServiceDecision<DispatchCommand, QueueEvent, JobReply>

/** The steps of one atomic decision. The events of each step are applied before the generator continues. */
export type Steps<Result = void> = Generator<JobDecision, Result, undefined>

/**
 * Returns the first of a generator's steps, with the others chained to it through `next`. A step that stores nothing
 * joins the next one, because each step costs a pass through the runtime.
 */
export function chainSteps<Command, Event, Reply>(
  steps: Iterator<ServiceDecision<Command, Event, Reply>, void, undefined>,
): ServiceDecision<Command, Event, Reply> {
  const replies: RequestReply<Reply>[] = []
  const timers: TimerChange<Command>[] = []
  for (let step = steps.next(); step.done !== true; step = steps.next()) {
    const { events, values = [], effects = [], itemReplies } = step.value
    if (step.value.replies) replies.push(...step.value.replies)
    if (step.value.timers) timers.push(...step.value.timers)
    if (events.length + effects.length > 0 || itemReplies)
      return { events, replies, timers, values, effects, itemReplies, next: () => chainSteps(steps) }
  }
  return { events: [], replies, timers }
}
