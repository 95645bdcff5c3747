import type { ServerResponse } from 'node:http'
import type { ByteBudget } from '../../base/byte-budget.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'

/** The parts of an `HttpExchange` that a reservation uses. */
interface Exchange {
  readonly connection: { readonly slot: ClientSlot }
  readonly response: ServerResponse
  largeReservation?: Promise<boolean>
  handling?: Promise<unknown>
}

/** The size of a request body without its large values. A larger body needs `reserveLargeBody`. */
export const SMALL_BODY_BYTES_MAX = 1024 * 1024
/** A request must arrive within 20 s by default, and its wait counts toward that. */
const WAIT_MS_MAX = 10_000
/** A client that stops reading its response must not keep the memory from the user's other clients. */
const HOLD_MS_MAX = 60_000

/**
 * Waits for the memory of a large request or response, and holds it until the response has closed and the route has
 * ended. Resolves to false if the wait is too long or the client disconnects.
 *
 * Large bodies have their own budgets, so they leave the request memory to small requests such as lease renewals.
 * An exchange reserves only once, because two that each waited for more would block each other.
 */
export function reserveLargeBody(exchange: Exchange, bytes: number): Promise<boolean> {
  exchange.largeReservation ??= reserve(exchange, bytes)
  return exchange.largeReservation
}

async function reserve(exchange: Exchange, bytes: number): Promise<boolean> {
  const { response } = exchange
  const { slot } = exchange.connection
  const { account, endpoint } = slot
  const { environment } = endpoint.admission
  const acquire = (budget: ByteBudget) =>
    new Promise<boolean>((resolve) => {
      if (response.destroyed) return resolve(false)
      const onGranted = () => {
        timer.cancel()
        timer = environment.setTimer(HOLD_MS_MAX, () => response.destroy())
        resolve(true)
      }
      const end = () => {
        timer.cancel()
        response.off('close', end)
        const release = () => budget.release(bytes)
        if (!budget.cancel(onGranted)) void Promise.allSettled([exchange.handling]).then(release)
        resolve(false)
      }
      let timer = environment.setTimer(WAIT_MS_MAX, end)
      response.on('close', end)
      if (budget.acquire(bytes, onGranted)) onGranted()
    })
  const isReserved = (await acquire(account.largeBodies)) && (await acquire(endpoint.largeBodies))
  if (!isReserved && !response.destroyed) slot.recordRejection(MEMORY_LIMIT_NAME)
  return isReserved
}
