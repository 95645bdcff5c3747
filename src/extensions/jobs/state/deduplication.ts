import { keyHash } from '../../../base/rate/key-hash.ts'
import { QUEUE_DEFAULTS, type QueueSettings } from '../queue-settings.ts'
import { type DeduplicationHash, isFinished, type Job } from './job-row.ts'

/**
 * Returns the function that hashes a queue's deduplication IDs. `hashKey` is 24 random bytes in base64url. A
 * client cannot construct a collision without it, and 96 bits rule out an accidental one.
 */
export function deduplicationHasher(hashKey: string): (id: string) => DeduplicationHash {
  const key = Buffer.alloc(24, hashKey, 'base64url')
  const word = (id: string, at: number) =>
    keyHash(id, { low: key.readInt32BE(at), high: key.readInt32BE(at + 4) })
  return (id) => [word(id, 0) || 1, word(id, 8), word(id, 16)]
}

/** Returns when a job's deduplication window ends, in Unix milliseconds. */
export function windowEndMs({ enqueuedMs }: Job, settings: QueueSettings): number {
  return enqueuedMs + (settings.deduplication_window_ms ?? QUEUE_DEFAULTS.deduplication_window_ms)
}

/** Returns whether a new job with this job's deduplication ID is a duplicate. */
export function holdsDeduplicationId(job: Job, settings: QueueSettings, wallMs: number): boolean {
  return job.hash !== null && (!isFinished(job) || wallMs < windowEndMs(job, settings))
}
