import { NO_CHANGE, type ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { DispatchCommand, JobReply } from './job-commands.ts'
import type { QueueEvent } from './queue-store.ts'

/** One step of a decision about a queue. */
export type JobDecision = ServiceDecision<DispatchCommand, QueueEvent, JobReply>

/** The steps of one atomic decision. The events of each step are applied before the generator continues. */
export type Steps<Result = void> = Generator<JobDecision, Result, undefined>

/** Returns the first of a generator's steps, with the others chained to it through `next`. */
export function chainSteps<Command, Event, Reply>(
  steps: Iterator<ServiceDecision<Command, Event, Reply>, void, undefined>,
): ServiceDecision<Command, Event, Reply> {
  const step = steps.next()
  // V8 builds this object many times faster if the spread comes last.
  return step.done === true ? NO_CHANGE : { next: () => chainSteps(steps), ...step.value }
}
