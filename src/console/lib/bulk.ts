import { errorMessage, hasStatus } from './api.ts'

/**
 * The HTTP error statuses that the broker stores under the request's idempotency key. A retry after one of
 * them needs a new key.
 */
const REJECTIONS = [400, 404, 409, 412, 422]

export type IdempotencyHeader = { readonly 'Idempotency-Key': string }

/**
 * Sends one request per item, in order, each with its own idempotency key. It continues after a failure, and
 * then throws. If it is called again with the same items, it repeats only the requests that failed.
 */
export type SendEach = <Item, Result>(
  items: readonly Item[],
  send: (item: Item, header: IdempotencyHeader) => Promise<Result>,
  nameOf?: (item: Item) => string,
) => Promise<Result[]>

/**
 * Creates a function that sends one request per item of a bulk change. It keeps results and idempotency keys,
 * so calling it again retries only the failed items.
 */
export function createSendEach(): SendEach {
  const keys = new Map<number, string>()
  const results = new Map<number, unknown>()
  return async (items, send, nameOf = String) => {
    let failure: string | undefined
    for (const [index, item] of items.entries()) {
      if (results.has(index)) continue
      if (!keys.has(index)) keys.set(index, crypto.getRandomValues(new Uint32Array(4)).join('-'))
      try {
        results.set(index, await send(item, { 'Idempotency-Key': keys.get(index)! }))
      } catch (error) {
        if (REJECTIONS.some((status) => hasStatus(error, status))) keys.delete(index)
        if (items.length === 1) throw error
        failure ??= `The first failure was for ${nameOf(item)}: ${errorMessage(error)}`
      }
    }
    if (failure !== undefined) throw new Error(`${results.size} of ${items.length} succeeded. ${failure}`)
    return items.map((_, index) => results.get(index) as never)
  }
}
