/** The Idempotency-Key of an HTTP request, used to recognize retries. */
export interface IdempotencyKey {
  readonly key: string
  /** A hash of the method, path, query and body. Reusing the key for a different request is an error. */
  readonly requestHash: string
}

/** Matches `millrace-slot:ID:SEQUENCE`. The broker appends further lines to distinguish a request's commands. */
export const SLOT_KEY = /^millrace-slot:([\w-]+):(\d{1,15})(?:\n|$)/
