import { type RequestOf, resourceAccess } from '../../../endpoint/define-route.ts'
import { string } from '../../../endpoint/json-schemas.ts'

/** The name has no pattern, so that a misspelled one gets `queue-not-found`. */
export const OF_QUEUE = { queue: string('The name of the queue.', { maxLength: 200 }) }

/** Returns the common fields of a route for the jobs of a queue. */
export const queueAccess = resourceAccess('queue', 'queue', {
  parameters: OF_QUEUE,
  rawJsonFields: ['payload', 'result'],
})

export type QueueRequest = RequestOf<typeof OF_QUEUE>
