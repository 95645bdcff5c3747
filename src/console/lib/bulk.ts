import { errorMessage, isTemporary } from './api.ts'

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
  const headers = new Map<number, IdempotencyHeader>()
  /** The items whose request may have been applied although it failed. */
  const uncertain = new Set<number>()
  const results = new Map<number, unknown>()
  return async (items, send, nameOf = String) => {
    let failure: string | undefined
    for (const [index, item] of items.entries()) {
      if (results.has(index)) continue
      if (!headers.has(index))
        headers.set(index, { 'Idempotency-Key': crypto.getRandomValues(new Uint32Array(4)).join('-') })
      try {
        results.set(index, await send(item, headers.get(index)!))
      } catch (error) {
        if (isTemporary(error)) uncertain.add(index)
        // The broker stores a rejection under the key, so another attempt needs a new one.
        if (!uncertain.has(index)) headers.delete(index)
        if (items.length === 1) throw error
        failure ??= `The first failure was for ${nameOf(item)}: ${errorMessage(error)}`
      }
    }
    if (failure !== undefined) throw new Error(`${results.size} of ${items.length} succeeded. ${failure}`)
    return items.map((_, index) => results.get(index) as never)
  }
}

const firstResults = new WeakMap<IdempotencyHeader, unknown>()

/**
 * Calls `load` for the first attempt at a change, and returns the same result to its retries. A relative change
 * can thus resolve its target once. Call it at most once per attempt.
 */
export async function once<Result>(header: IdempotencyHeader, load: () => Promise<Result>): Promise<Result> {
  if (!firstResults.has(header)) firstResults.set(header, await load())
  return firstResults.get(header) as Result
}

/**
 * Stops the retry of a request that has created a credential. The broker does not store the secret, so it cannot
 * repeat the response.
 * @param existing the existing credentials that look like the requested one
 */
export async function requireNoneCreated(
  header: IdempotencyHeader,
  noun: string,
  existing: readonly { readonly id: string }[],
): Promise<void> {
  const before = await once(header, async () => new Set(existing.map(({ id }) => id)))
  const id = existing.find(({ id }) => !before.has(id))?.id
  if (id !== undefined)
    throw new Error(
      `The ${noun} ${id} was created, but the response with its secret was lost. Revoke it, and create another.`,
    )
}
